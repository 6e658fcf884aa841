"""Signals an order whose rotation or grace period is overdue, because Temporal can lose a timer.

Temporal moves a task to its dead-letter queue after about an hour of database errors. Without this signal, the order
would stay Ready while its credential expires, or while a replaced credential stays valid.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Iterable

from watcher.index.statistics import OrderStatistics
from workflows.reconcile.order import OrderRef

_SCAN_SECONDS = 5
_LATE_SECONDS = 15
"""A healthy order has acted on a date by then, and removed it from its status."""


async def signal_overdue(statistics: OrderStatistics, enqueue: Callable[[Iterable[OrderRef]], None]) -> None:
    """Runs until it is cancelled. Each date of an order causes at most one signal."""
    signaled: set[tuple[OrderRef, float]] = set()
    while True:
        await asyncio.sleep(_SCAN_SECONDS)
        overdue = statistics.dates_before(time.time() - _LATE_SECONDS)
        if orders := {ref for ref, _ in overdue - signaled}:
            enqueue(orders)
        signaled = overdue
