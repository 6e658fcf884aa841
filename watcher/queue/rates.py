"""The work queue's delays and rate limits, and the token bucket that enforces the overall rate."""

from __future__ import annotations

import asyncio
import time
from dataclasses import dataclass

from workflows.reconcile.order import TURN_SECONDS


@dataclass(frozen=True)
class RateLimits:
    """The work queue's limits. Times are in seconds.

    fold        minimum interval between two signals to an order
    fold_child  the same for events of children; longer, as a signal costs four history events and a workflow task
    hold        the longest time that events of children are held back while their order has no current status
    turn        the longest time that a signal is deferred for other orders. After it, the order reports its wait
    blocked     the same limit for `Deferral.BLOCKED`, and for `Deferral.EXPECTED` once no more orders arrive
    gone        the same limit for `Deferral.GONE`
    per_second  signals per second in total, with a burst of one second's worth
    cold        signals per second to converged orders at a cold start
    """

    fold: float = 0.2
    fold_child: float = 5.0
    hold: float = 20.0
    turn: float = TURN_SECONDS
    blocked: float = 2.0
    gone: float = 1.0
    per_second: float = 50.0
    concurrency: int = 10
    cold: float = 10.0
    first_pause: float = 0.5
    longest_pause: float = 30.0


class TokenBucket:
    """A token bucket that allows `per_second` signals a second, and a burst of that many."""

    def __init__(self, per_second: float) -> None:
        self._per_second = per_second
        self._tokens = per_second
        self._at = time.monotonic()

    async def take(self) -> None:
        now = time.monotonic()
        self._tokens = min(self._per_second, self._tokens + (now - self._at) * self._per_second) - 1
        self._at = now
        if self._tokens < 0:
            await asyncio.sleep(-self._tokens / self._per_second)
