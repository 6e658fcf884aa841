"""Signals the orders that are blocked by a deleted order which has no children left but does not disappear.

That happens in a force-deleted namespace, where the API server rejects the removal of a finalizer. No event then shows
that the teardown has finished, so a user or project would wait for its next poll, up to ten minutes per reference.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable

from watcher.index.orders import OrderIndex
from workflows.declaration.references import LINGERING
from workflows.reconcile.order import OrderRef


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
