"""Response bodies in K-ORC's messages."""

import pytest

from activities.api.kubernetes.kinds import KORC_USER
from activities.api.steps.decision import parse_child
from activities.api.text.response_bodies import simplify_bodies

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
def test_http_body_in_a_korc_message_is_replaced_by_its_text(body, text):
    assert simplify_bodies(BEFORE + body) == BEFORE + text


@pytest.mark.parametrize("body", ["", "no such domain", '{"error": {"messa', '{"error": 5}', "[1]", "[" * 2000])
def test_unrecognized_body_is_left_unchanged(body):
    assert simplify_bodies(BEFORE + body) == BEFORE + body


def test_bodies_are_simplified_when_a_child_is_read_and_escape_codes_are_removed():
    message = f'{BEFORE}<html><title>Busy</title></html>\nTry later. {BEFORE}{{"error":{{"title":"\\u001b[2J"}}}}'
    status = {"conditions": [{"type": "Progressing", "status": "True", "message": message}]}
    (condition,) = parse_child(KORC_USER, {"metadata": {"name": "a"}, "status": status}).status.conditions
    assert condition.message == f"{BEFORE}Busy Try later. {BEFORE} [2J"
