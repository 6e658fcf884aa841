"""Computes the poll intervals and the backoff of an order that is waiting or failing.

The intervals are long because Temporal Cloud bills every attempt of an activity, including each poll.

The watcher signals an order when the cause of its wait changes, so a poll every three minutes is enough, and later
every ten. Polling starts faster only when a step is waiting, because some of its decisions depend on the time since its
last write.

Some checks need a full reconciliation: the retry after an error, or a repeated write such as a new probe for a name
that is taken. Their backoff grows with the age of the problem, so that a forgotten order stays below 500 billed actions
a day. It does not grow while the order wakes a failing controller (`activities.api.children.waking`).
"""

from activities.api.orders.verdict import FROZEN_SECONDS
from activities.api.text.times import exponential_backoff

POLL_SECONDS = 180.0
LONGEST_POLL_SECONDS = 600.0
FIRST_PAUSE = 10.0
STEADY_PAUSE = 60.0

RECENT_SECONDS = 300.0
"""The age up to which a problem is retried at the full rate."""
LONGEST_PAUSE = 1800.0
"""The maximum backoff after errors. It applies sooner if the watcher probes the failing dependency."""

LONGEST_TIMER = 24 * 3600.0
"""A distant date is checked daily, because a clock may have been wrong when its timer was set."""

GRACE_SECONDS = 28.0
"""How long a failing step is retried before a Ready order reports it. The report then arrives within 30 seconds."""
GRACE_PAUSE = 5.0

_EAGER_SECONDS = 160.0
"""How long a wait may poll faster than `POLL_SECONDS`. It exceeds the longest delay before a step repeats a write."""
_LONGEST_REPEAT = 2 * 3600.0


def first_interval(requested_seconds: float, *, watched: bool) -> float:
    """Returns the seconds until a wait's first poll. `watched` is True if only an event can end the wait."""
    if watched or requested_seconds >= FROZEN_SECONDS:
        # The watcher signals the order when the wait is over, so polling is only a fallback and can be slow.
        return max(requested_seconds, POLL_SECONDS)
    return requested_seconds


def interval(initial_seconds: float, waited_seconds: float) -> float:
    """Returns the seconds until the next poll. They grow with the time waited, up to `LONGEST_POLL_SECONDS`."""
    grown = min(waited_seconds / 3, LONGEST_POLL_SECONDS)
    if waited_seconds < _EAGER_SECONDS:
        return max(initial_seconds, grown)
    return max(initial_seconds, grown, POLL_SECONDS)


def failure_backoff(failures: int, elapsed: float, *, is_probed: bool) -> float:
    """Returns the backoff in seconds after `failures` consecutive failed reconciliations: 10, 20, 40, then longer.

    elapsed    the seconds since the first of them
    is_probed  the watcher probes the failing dependency, and signals the order when it is back
    """
    seconds = exponential_backoff(FIRST_PAUSE, failures - 1, STEADY_PAUSE)
    if seconds < STEADY_PAUSE:
        # Retry the first few failures quickly, whatever their cause.
        return seconds
    return LONGEST_PAUSE if is_probed else error_interval(elapsed)


def describe(seconds: float, *, is_probed: bool) -> str:
    """Describes the time until the next check, for the Temporal UI. `is_probed` is as for `failure_backoff`."""
    if is_probed and seconds > STEADY_PAUSE:
        return f"next check when the watcher's OpenBao probe triggers one, at the latest in {seconds:.0f} s"
    return f"next check in {seconds:.0f} s"


def error_interval(elapsed: float) -> float:
    """Returns the backoff for an error that has persisted for `elapsed` seconds: from one to 30 minutes."""
    return max(STEADY_PAUSE, min(repeat_interval(elapsed), LONGEST_PAUSE))


def repeat_interval(elapsed: float) -> float:
    """Returns the backoff in seconds for an order whose result has not changed for `elapsed` seconds.

    It is zero for the first five minutes, and then half of the time since, up to two hours. For example,
    `repeat_interval(900)` is 300.
    """
    return min(max(0, elapsed - RECENT_SECONDS) // 2, _LONGEST_REPEAT)
