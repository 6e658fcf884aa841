"""When an order is reconciled next, without a Temporal server."""

from datetime import timedelta

import pytest

from activities.api.orders.verdict import Verdict, not_ready
from activities.api.steps import poll_intervals
from tests.support.things import NOW
from workflows.schedule import Backoff, NextWait, ReconcileResult, WakeCause, next_wait

READY = ReconcileResult(verdicts=(Verdict(type="A", status=True, reason="Done", message=""),))
HALF_A_DAY = 12 * 3600


def waiting(seconds=10, reason="Waiting", **more):
    return ReconcileResult(verdicts=(not_ready("A", reason, "", seconds),), **more)


def after(seconds):
    return NOW + timedelta(seconds=seconds)


@pytest.mark.parametrize(
    ("result", "circumstances", "wait"),
    [
        pytest.param(READY, {}, NextWait(), id="Ready waits for a signal"),
        pytest.param(READY, {"check_every": 600}, NextWait(600), id="Ready on a target cluster"),
        pytest.param(READY, {"paused": True}, NextWait(180), id="paused"),
        pytest.param(waiting(), {}, NextWait(10, refresh_seconds=HALF_A_DAY), id="waiting for a controller"),
        pytest.param(waiting(is_gated=True), {}, NextWait(180, refresh_seconds=HALF_A_DAY), id="waiting at a gate"),
        pytest.param(
            waiting(),
            {"wake_cause": WakeCause.REFRESH},
            NextWait(180, refresh_seconds=HALF_A_DAY),
            id="waiting for hours",
        ),
        pytest.param(waiting(None), {"check_every": 600}, NextWait(), id="refused for good"),
        pytest.param(
            ReconcileResult(tearing_down=True, remaining=("a child",)), {}, NextWait(10), id="a deletion waits"
        ),
        pytest.param(READY, {"pause": 5}, NextWait(5, is_backoff=True), id="a failure"),
    ],
)
def test_each_result_of_a_reconciliation_gives_the_expected_next_wait(result, circumstances, wait):
    assert next_wait(result, Backoff(), NOW, **circumstances)[0] == wait


def test_pauses_double_up_to_a_minute_and_then_grow_with_the_age_of_the_failure():
    backoff, pauses = Backoff(), []
    for second in (0, 10, 30, 70, 900, 7200):
        backoff = backoff.after_failure(after(second), failure_counted=False)
        pauses.append(backoff.pause(after(second)))
    assert pauses == [10, 20, 40, 60, 300, 1800]
    assert (backoff.is_lasting(after(300)), backoff.is_lasting(after(301))) == (False, True)
    assert backoff.after_success() == Backoff()


def test_two_steps_that_fail_in_one_reconciliation_raise_the_backoff_only_once():
    assert Backoff().after_failure(NOW, failure_counted=False).after_failure(NOW, failure_counted=True).pause(NOW) == 10


def test_polls_do_not_slow_down_while_a_controller_is_being_prompted_to_retry():
    _, backoff = next_wait(waiting(), Backoff(), NOW)
    _, backoff = next_wait(waiting(), backoff, NOW, wake_cause=WakeCause.POLL)
    assert next_wait(waiting(retried=True), backoff, after(1300), wake_cause=WakeCause.POLL)[0].poll_seconds == 10


def test_polls_without_progress_become_rarer_until_the_reason_changes():
    _, backoff = next_wait(waiting(), Backoff(), NOW)
    _, backoff = next_wait(waiting(), backoff, NOW, wake_cause=WakeCause.POLL)
    assert next_wait(waiting(), backoff, after(1300), wake_cause=WakeCause.POLL)[0].poll_seconds == 500
    assert next_wait(waiting(reason="Other"), backoff, after(1300), wake_cause=WakeCause.POLL)[0].poll_seconds == 10


def test_unreported_retry_of_an_error_is_allowed_only_if_it_ends_before_the_report_is_due():
    backoff = Backoff().with_grace(NOW, ()).with_grace(after(20), ())
    assert backoff.allows_retry(after(20), timedelta(seconds=3))
    assert not backoff.allows_retry(after(20), timedelta(seconds=4))
    expiring = READY.verdicts[0].model_copy(update={"until": after(4)})
    assert not Backoff().with_grace(NOW, (expiring,)).allows_retry(NOW, timedelta())


def test_long_pause_after_an_error_of_openbao_is_shown_as_the_latest_time():
    assert poll_intervals.describe(1800, is_probed=True).endswith("at the latest in 1800 s")
    assert poll_intervals.describe(1800, is_probed=False) == "next check in 1800 s"


@pytest.mark.parametrize(("waited", "seconds"), [(10, 10), (90, 30), (160, 180), (900, 300), (86400, 600)])
def test_polls_become_rarer_the_longer_an_order_waits(waited, seconds):
    assert poll_intervals.interval(10, waited) == seconds


def test_retry_at_a_date_waits_in_the_failing_activity_so_that_the_ui_shows_its_cause():
    failing = Verdict(type="A", status=False, reason="QuotasError", message="", until=after(40))
    assert next_wait(ReconcileResult(verdicts=(failing,)), Backoff(), NOW)[0] == NextWait(45, is_backoff=True)
