"""Wakes a controller that keeps failing on a child.

A controller doubles its pause after each failure: External Secrets up to seven minutes, the others up to 1,000
seconds. An outage would therefore be followed by a wait of the same length. Any change of the object ends the pause,
so the order writes an annotation on the child about once a minute, and at once on `resync`. That only brings forward
an attempt that the controller would make anyway. The policy of each controller names the children that must not be
woken.

Each wake-up costs a reconciliation. After about four hours the order counts as forgotten, and
`activities.api.steps.poll_intervals` slows it down.
"""

import re
from dataclasses import dataclass
from datetime import datetime, timedelta

from activities.api.children.model import Child
from activities.api.steps.decision import Observed, Write, WriteOperation, patch, reference_to
from activities.api.text.times import jitter_fraction, parse_rfc3339, rfc3339

PAUSE = timedelta(seconds=30)
"""The shortest pause. Each child adds up to as much again, so that the children of many orders are spread out."""

_FORGOTTEN_AFTER = timedelta(hours=4)
_FORGOTTEN_AFTER_ATTEMPTS = 250
"""That many attempts take about four hours too. Some controllers renew the failure's time, which hides its age."""
_NEW_PROBLEM_AFTER = timedelta(hours=3)
"""After this time without an attempt, the count starts again. A forgotten order is reconciled more often."""


@dataclass(frozen=True)
class RetryAttempts:
    """Records in two annotations of a child how often the order has made the controller try again.

    time_key   the annotation with the time of the last attempt, RFC 3339 in UTC
    count_key  the annotation with the number of attempts since the failure began
    """

    time_key: str
    count_key: str

    def last(self, child: Child, now: datetime) -> datetime | None:
        """Returns the time of the last attempt. A time in the future comes from a wrong clock, and is ignored."""
        time = parse_rfc3339(child.metadata.annotations.get(self.time_key, ""))
        if time is None or time > now:
            return None
        return time

    def is_due(self, child: Child, observed: Observed, failed_at: datetime | None = None) -> bool:
        """True if the next attempt is due: 30 to 60 seconds after the last one, or at once after a resync.

        failed_at  the time of an attempt that the controller has made by itself
        """
        last = self.last(child, observed.now)
        if observed.resync_at is not None and (last is None or last < observed.resync_at):
            # A manual resync was requested after the last attempt, so retry without waiting for the backoff.
            return True
        latest = max(filter(None, (last, failed_at)), default=None)
        return latest is None or observed.now - latest > PAUSE * (1 + jitter_fraction(child.metadata.uid))

    def with_another(self, child: Child, now: datetime) -> dict[str, str]:
        """Returns the annotations that record one more attempt."""
        return {self.time_key: rfc3339(now), self.count_key: str(self._count(child, now) + 1)}

    def should_continue(self, child: Child, now: datetime, failed_at: datetime | None) -> bool:
        """True if the attempts are to continue at the full rate, because the controller's failure is recent.

        It is False without a failure, and after about four hours of failing, or as many attempts as take that long.
        """
        if failed_at is None or now - failed_at > _FORGOTTEN_AFTER:
            return False
        return self._count(child, now) < _FORGOTTEN_AFTER_ATTEMPTS

    def _count(self, child: Child, now: datetime) -> int:
        last = self.last(child, now)
        if last is None or now - last > _NEW_PROBLEM_AFTER:
            return 0
        count = child.metadata.annotations.get(self.count_key, "")
        return int(count) if re.fullmatch("[0-9]{1,6}", count) else 1


WAKE_UPS = RetryAttempts("c5c3.io/woken-at", "c5c3.io/wake-ups")


def wake(child: Child, now: datetime) -> Write:
    annotations = WAKE_UPS.with_another(child, now)
    return patch(reference_to(child), {"metadata": {"annotations": annotations}}, operation=WriteOperation.WAKE)


def wake_if_due(child: Child, observed: Observed, failed_at: datetime | None) -> tuple[Write, ...]:
    """Returns the patch that makes a failing controller try the child again, or nothing if that is not due yet.

    failed_at  when the controller has failed on the child; None if it is not failing
    """
    if failed_at is None or not WAKE_UPS.is_due(child, observed, failed_at):
        return ()
    return (wake(child, observed.now),)
