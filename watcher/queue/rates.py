"""The work queue's delays and rate limits, and the token bucket that enforces the overall rate."""

from __future__ import annotations

import asyncio
import time
from dataclasses import dataclass

from workflows.reconcile.order import TURN_SECONDS


@dataclass(frozen=True)
class RateLimits:
    """The work queue's limits. Times are in seconds.

    min_interval           minimum interval between two signals to an order
    child_min_interval     the same for events of children; longer, as a signal costs four history events and a workflow
                           task
    max_child_delay        the longest time that events of children are held back while their order has no current
                           status
    max_deferral           the longest time that a signal is deferred for other orders. After it, the order reports its
                           wait
    max_blocked_deferral   the same limit for `Deferral.BLOCKED`, and for `Deferral.EXPECTED` once no more orders arrive
    max_gone_deferral      the same limit for `Deferral.GONE`
    per_second             signals per second in total, with a burst of one second's worth
    cold_start_per_second  signals per second to converged orders at a cold start
    """

    min_interval: float = 0.2
    child_min_interval: float = 5.0
    max_child_delay: float = 20.0
    max_deferral: float = TURN_SECONDS
    max_blocked_deferral: float = 2.0
    max_gone_deferral: float = 1.0
    per_second: float = 50.0
    concurrency: int = 10
    cold_start_per_second: float = 10.0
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
