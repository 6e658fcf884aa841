"""Response bodies in K-ORC's messages."""

import pytest

from workflows.keystone.bodies import readable

BEFORE = "Expected HTTP response code [201] when accessing [POST https://keystone/v3/users], but got 400 instead: "


@pytest.mark.parametrize(
    ("body", "text"),
    [
        ('{"error":{"code":400,"message":"\\u0027x\\u0027 is short.","title":"Bad"}}\n', "Bad: 'x' is short."),
        ('{"error":{"code":409,"title":"Conflict"}}; and more', "Conflict; and more"),
        ("<html>\r\n<head><title>502 Bad Gateway</title></head><body><h1>502</h1></body></html>", "502 Bad Gateway"),
        ("<html><body><h1>503 Busy</h1>\nNo server &amp; no queue.\n</body></html>", "503 Busy No server & no queue."),
    ],
)
def test_a_body_is_replaced_by_its_text(body, text):
    assert readable(BEFORE + body) == BEFORE + text


@pytest.mark.parametrize("body", ["", "no such domain", '{"error": {"messa', '{"error": 5}', "[1]", "[" * 2000])
def test_a_body_of_another_form_stays(body):
    assert readable(BEFORE + body) == BEFORE + body
