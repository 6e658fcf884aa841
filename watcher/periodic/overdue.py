"""Signals the orders whose wait no event would end."""

import asyncio
import time
from collections.abc import Callable, Iterable

from activities.api.orders.identity import OrderRef
from activities.api.orders.references import LINGERING
from watcher.index.orders import OrderIndex
from watcher.index.statistics import OrderStatistics

# -- rotations ---------------------------------------------------------------------------------------------------------
# Signals an order whose rotation or grace period is overdue, because Temporal can lose a timer.
#
# Temporal moves a task to its dead-letter queue after about an hour of database errors. Without this signal, the order
# would stay Ready while its credential expires, or while a replaced credential stays valid.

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


# -- blocked deletions -------------------------------------------------------------------------------------------------
# Signals the orders that are blocked by a deleted order which has no children left but does not disappear.
#
# That happens in a force-deleted namespace, where the API server rejects the removal of a finalizer. No event then
# shows that the teardown has finished, so a user or project would wait for its next poll, up to ten minutes per
# reference.


async def signal_blocked(index: OrderIndex, enqueue: Callable[[Iterable[OrderRef]], None]) -> None:
    """Runs until it is cancelled. An order that two scans in a row find without children causes one signal."""
    previous: set[OrderRef] = set()
    handled: set[OrderRef] = set()
    while True:
        await asyncio.sleep(LINGERING.total_seconds())
        # The object count includes the order itself, so a count of one means that it has no children.
        childless = {ref for ref in index.links.deleted() if index.checksums.for_order(ref).objects <= 1}
        lingering = childless & previous
        if blocked := {target for ref in lingering - handled for target in index.links.blocked_by(ref)}:
            enqueue(blocked)
        previous = childless
        handled = lingering
