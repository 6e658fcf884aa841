"""When an order is reconciled next, and the state that a run passes to the next run."""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from enum import Enum
from typing import Any

from pydantic import Field

from activities.api.kubernetes.meta import Model
from activities.api.orders.verdict import FROZEN_SECONDS, UNREADY_REFRESH_SECONDS, Verdict
from activities.api.steps import poll_intervals
from activities.api.steps.payloads import AdmissionResult, InspectionState, StepInput
from activities.api.text.times import exponential_backoff

# -- schedule ----------------------------------------------------------------------------------------------------------
# When an order is reconciled next. Everything here is a pure function of the last result and a small state.
#
# A signal or a date begins the next reconciliation at once. Without either:
#
# - A Ready order on the management cluster waits, and costs nothing.
# - After a failed step, a reconciliation follows after a pause that grows (`Backoff`).
# - Any other order is polled by a read-only check, which ends the wait once a reconciliation would change something.
#
# `activities.api.steps.poll_intervals` has the intervals, and the reasons for them.


@dataclass(frozen=True, kw_only=True)
class ReconcileResult:
    """The result of a whole reconciliation, from which the next wait is planned.

    note           a message for `Ready` about a pause, an error or a teardown
    remaining      describes what a deletion waits for
    waits_in       the compensation that a deletion waits in
    due_at         the nearest date at which a verdict expires
    is_gated       a gate has rejected the order
    retried        a child is failing, and the order has its controller try again about once a minute
    step_verdicts  the verdicts of the steps, if an inspection has replaced them. A poll compares these
    """

    tearing_down: bool = False
    verdicts: tuple[Verdict, ...] = ()
    note: str = ""
    remaining: tuple[str, ...] = ()
    waits_in: str = ""
    due_at: datetime | None = None
    is_gated: bool = False
    retried: bool = False
    step_verdicts: tuple[Verdict, ...] = ()

    @property
    def ready(self) -> bool:
        return bool(self.verdicts) and not self.false_verdicts and not self.note

    @property
    def false_verdicts(self) -> tuple[Verdict, ...]:
        return tuple(verdict for verdict in self.verdicts if not verdict.status)

    @property
    def failed(self) -> bool:
        """True if a verdict reports a failed step."""
        return any(verdict.trouble for verdict in self.verdicts)

    @property
    def retry_at(self) -> datetime | None:
        """The date at which a False condition is tried again, if no poll would find that it is due."""
        dates = (verdict.until for verdict in self.false_verdicts if verdict.requeue_after is None)
        return min(filter(None, dates), default=None)

    @property
    def final(self) -> bool:
        """True if a condition is False and only a signal can change that, such as an invalid name."""
        return any(verdict.requeue_after is None for verdict in self.false_verdicts)


@dataclass(frozen=True, kw_only=True)
class Backoff:
    """The state of the exponential backoff: how long an order has been failing or making no progress.

    failures       the failed reconciliations in a row
    failing_since  the time of the first of them, for the status
    stuck_since    since when reconciliations have failed, or have ended with the same reasons. It sets the pause
    grace_until    the time until which a Ready order does not report its failing step
    interruptions  the reconciliations in a row that a change of the order has interrupted
    reasons        the reasons of the last result without a failure
    """

    failures: int = 0
    failing_since: datetime | None = None
    stuck_since: datetime | None = None
    grace_until: datetime | None = None
    interruptions: int = 0
    reasons: frozenset[str] = frozenset()

    def lasting_fields(self) -> dict[str, Any]:
        """Returns the fields that `RunState` passes to the next run."""
        return {name: getattr(self, name) for name in ("failures", "failing_since", "stuck_since", "grace_until")}

    def stuck_for(self, now: datetime) -> float:
        """Returns the seconds without progress."""
        return (now - self.stuck_since).total_seconds() if self.stuck_since else 0

    def is_lasting(self, now: datetime) -> bool:
        """True if the order has been failing for so long that quick retries of a step would only add cost."""
        return self.failures > 0 and self.stuck_for(now) > poll_intervals.RECENT_SECONDS

    def after_failure(self, now: datetime, *, failure_counted: bool) -> Backoff:
        """Returns the back-off after a failed step.

        `failure_counted` is True if `failures` includes this reconciliation.
        """
        failures = self.failures if failure_counted else self.failures + 1
        stuck_since = self.stuck_since
        if failures == 1 or stuck_since is None:
            stuck_since = now
        return replace(self, failures=failures, failing_since=self.failing_since or now, stuck_since=stuck_since)

    def reset(self) -> Backoff:
        """Returns the back-off after a person's request, so that the next failure has the shortest pause."""
        return replace(self, failures=0, stuck_since=None)

    def after_success(self) -> Backoff:
        # Reset `stuck_since` only when recovering from an error, because an order that was waiting without an error may
        # still be stuck.
        stuck_since = None if self.failures else self.stuck_since
        return replace(self, failures=0, failing_since=None, stuck_since=stuck_since, grace_until=None)

    def with_grace(self, failing_from: datetime, verdicts: Sequence[Verdict]) -> Backoff:
        """Returns the back-off with `grace_until` set, the time until which a Ready order does not report a failure.

        That is `GRACE_SECONDS` after `failing_from`, or sooner if one of the verdicts expires. A grace period that has
        begun is not extended.
        """
        ends = [failing_from + timedelta(seconds=poll_intervals.GRACE_SECONDS)]
        ends += [verdict.until for verdict in verdicts if verdict.until]
        return replace(self, grace_until=self.grace_until or min(ends))

    def allows_retry(self, now: datetime, duration: timedelta) -> bool:
        """True if another attempt of this length would end within the grace period."""
        end = now + timedelta(seconds=poll_intervals.GRACE_PAUSE) + duration
        return self.grace_until is not None and end <= self.grace_until

    def pause(self, now: datetime, *, is_probed: bool = False) -> float:
        """Returns the pause after a failure.

        `is_probed` is True if the watcher signals the order when the cause ends.
        """
        return poll_intervals.failure_backoff(self.failures, self.stuck_for(now), is_probed=is_probed)

    @property
    def pause_after_interruption(self) -> float:
        """The pause after a change of the order. It grows, so that continuous edits do not cause continuous reads."""
        return exponential_backoff(0.2, self.interruptions, poll_intervals.FIRST_PAUSE)


@dataclass
class Attempt:
    """Records the progress and the failures of the current reconciliation.

    tries_once            its activities are not retried
    failed_step_duration  how long the last failed activity took
    failure_counted       the back-off has counted this reconciliation as failed
    in_grace              the failure is not reported yet, because the order is Ready and the next attempt may succeed
    has_run_step          a step has finished, so the later steps get priority in the task queue
    """

    tries_once: bool = False
    failed_step_duration: timedelta = timedelta()
    failure_counted: bool = False
    in_grace: bool = False
    has_run_step: bool = False


class WakeCause(Enum):
    """What has ended a wait."""

    EVENT = "a signal, a date, or the end of a pause"
    POLL = "a poll has found that a reconciliation is due"
    REFRESH = "the order has waited for hours"


@dataclass(frozen=True)
class NextWait:
    """The wait before the next reconciliation.

    poll_seconds     seconds between polls; None waits for a signal or a date
    is_backoff       the wait is the pause after an error. Nothing is polled, and a reconciliation follows after
                     `poll_seconds`
    refresh_seconds  seconds until an unconditional reconciliation
    """

    poll_seconds: float | None = None
    is_backoff: bool = False
    refresh_seconds: float | None = None


def next_wait(
    result: ReconcileResult,
    backoff: Backoff,
    now: datetime,
    *,
    pause: float | None = None,
    wake_cause: WakeCause = WakeCause.EVENT,
    paused: bool = False,
    check_every: float | None = None,
) -> tuple[NextWait, Backoff]:
    """Returns the wait after a reconciliation, and the back-off with that reconciliation recorded.

    pause        the back-off in seconds if the reconciliation ended early
    wake_cause   what began the reconciliation
    paused       the order or its plane is paused
    check_every  the longest wait of an order on a target cluster
    """
    delays = [verdict.requeue_after for verdict in result.verdicts if verdict.requeue_after is not None]
    if result.remaining:
        # Poll an unfinished deletion explicitly, because it has no verdict that requests a poll.
        delays.append(poll_intervals.FIRST_PAUSE)
    if paused:
        # Poll a paused order too, in case the watcher misses the event that unpauses it.
        delays.append(FROZEN_SECONDS)
    # A waiting order is reconciled in full every few hours, because a poll does not run every part of a step.
    is_waiting = bool(result.false_verdicts) and not result.final and not result.tearing_down
    refresh = UNREADY_REFRESH_SECONDS if is_waiting else None

    # After an error, run a full reconciliation instead of a poll, because a read-only check cannot show that the error
    # is fixed.
    if pause is not None:
        return NextWait(pause, is_backoff=True, refresh_seconds=refresh), backoff
    if result.failed:
        return NextWait(min(delays), is_backoff=True, refresh_seconds=refresh), backoff

    if check_every is not None and not result.final:
        # Always poll an order on a target cluster, because events from that cluster can be lost.
        delays.append(check_every)
    backoff = _with_progress(result, backoff, now, wake_cause)
    if not delays and result.retry_at:
        # The timer alone would do, but the Temporal UI shows a cause and a next attempt only for a failing activity.
        # It ends after the timer, so that the two do not cause one reconciliation each.
        return NextWait(max(0.0, (result.retry_at - now).total_seconds()) + 5, is_backoff=True), backoff
    if not delays:
        # Nothing needs polling, so wait for a signal or a scheduled time.
        return NextWait(), backoff
    # The longer an order is stuck, the rarer its reconciliations become.
    requested_seconds = max(min(delays), poll_intervals.repeat_interval(backoff.stuck_for(now)))
    # Poll slowly if the order is rejected, is paused or has waited for hours, because only an outside change is likely
    # to help.
    only_events_help = result.is_gated or paused or wake_cause is WakeCause.REFRESH
    return NextWait(
        poll_intervals.first_interval(requested_seconds, watched=only_events_help), refresh_seconds=refresh
    ), backoff


def _with_progress(result: ReconcileResult, backoff: Backoff, now: datetime, wake_cause: WakeCause) -> Backoff:
    """Updates `stuck_since`. An order is stuck while frequent polls cause reconciliations with the same reasons."""
    reasons = frozenset(verdict.reason for verdict in result.verdicts)
    intervals = (verdict.requeue_after for verdict in result.verdicts if verdict.requeue_after)
    polls_often = bool(result.remaining) or any(interval < FROZEN_SECONDS for interval in intervals)
    if reasons != backoff.reasons or not polls_often:
        # Do not back off, because the order has made progress or is already polled rarely.
        return replace(backoff, reasons=reasons, stuck_since=None)
    if result.retried:
        # Do not back off while the order is prompting a controller to retry, because that would delay recovery from an
        # outage.
        return replace(backoff, stuck_since=None)
    if wake_cause is WakeCause.POLL:
        # The poll triggered a reconciliation that changed nothing, so count the order as stuck.
        return replace(backoff, stuck_since=backoff.stuck_since or now)
    return backoff


# -- state -------------------------------------------------------------------------------------------------------------
# The state that a run passes to the next run.


class RunState(Model):
    """The state that survives continue-as-new.

    `failures`, `failing_since`, `stuck_since` and `grace_until` are the fields of `Backoff`.

    verdicts    the result of the last reconciliation
    late_until  the time until which a timed-out or abandoned step might still write
    orphaned    the input for a teardown if the order vanishes. It is set when the finalizer is added, because a
                deletion that is already under way ignores the finalizer. A status write clears it. The cluster has no
                copy of this field, so its stored name must not change
    examined    the deleted order as `admit` has just read it, with which the teardown begins
    resynced    the last value of the annotation that has requested a reconciliation
    inspection  the state of the kind's inspection
    """

    verdicts: tuple[Verdict, ...] = ()
    failures: int = 0
    failing_since: datetime | None = None
    late_until: datetime | None = None
    grace_until: datetime | None = None
    stuck_since: datetime | None = None
    orphaned: StepInput | None = Field(None, alias="bereft")
    examined: AdmissionResult | None = None
    resynced: str = ""
    inspection: InspectionState = InspectionState()

    def backoff(self) -> Backoff:
        """Returns the back-off with which the next run begins."""
        return Backoff(
            failures=self.failures,
            failing_since=self.failing_since,
            stuck_since=self.stuck_since,
            grace_until=self.grace_until,
            reasons=frozenset(verdict.reason for verdict in self.verdicts),
        )
