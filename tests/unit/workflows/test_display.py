"""The details and the summaries that a run shows in the Temporal UI."""

import pytest

from activities.api.steps import payloads
from activities.kinds.keystoneproject.kind import KIND
from workflows import display
from workflows.schedule import NextWait, ReconcileResult


@pytest.mark.parametrize(
    ("wait", "line"),
    [
        (NextWait(10), "- checking every 10 s at first, slowing to every 600 s, and immediately after a change"),
        (NextWait(180), "- checking every 180 s at first, slowing to every 600 s, and immediately after a change"),
        (NextWait(600), "- next check in 600 s, or immediately after a change"),
        (NextWait(10, is_backoff=True), "- next check in 10 s, or immediately after a change"),
    ],
)
def test_details_say_when_the_interval_grows(wait, line):
    assert display.details("Waiting", ReconcileResult(), wait, in_grace=False).endswith(line)


@pytest.mark.parametrize(
    ("note", "summary"),
    [
        ("remove_project: Project a/b is being deleted", "remove_project: Project a/b is being deleted"),
        ("Deletion waits: OpenBao is sealed. Unseal https://bao:8200 first", "Deletion waits: OpenBao is sealed"),
        ("Deletion waits: _Ready_", "Deletion waits"),
        ("[Renew](//127.0.0.1:9/)", "see the current details"),
    ],
)
def test_summary_has_no_markup_because_the_timeline_shows_it_verbatim(note, summary):
    assert display.activity_summary(KIND, payloads.REPORT.name, ReconcileResult(note=note)) == summary
