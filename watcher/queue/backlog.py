"""The backlog: orders that get a signal without an event, after a start or a loss of runs. Tenants take turns."""

from __future__ import annotations

import asyncio
from collections import OrderedDict
from collections.abc import Sequence

from watcher.index.orders import OrderIndex
from workflows.reconcile.order import OrderRef

_Line = OrderedDict[OrderRef, None]


class FairQueue:
    """A queue of orders in which tenants take turns.

    One tenant's orders leave in the sequence of their arrival, those that were added with `first` before the others.
    """

    def __init__(self) -> None:
        self._tenants: dict[OrderRef, str] = {}
        self._lines: OrderedDict[str, tuple[_Line, _Line]] = OrderedDict()

    def __len__(self) -> int:
        return len(self._tenants)

    def __contains__(self, ref: OrderRef) -> bool:
        return ref in self._tenants

    def add(self, ref: OrderRef, tenant: str, *, first: bool = False) -> None:
        """Adds an order. One that is queued already keeps its place, unless `first` moves it ahead."""
        tenant = self._tenants.setdefault(ref, tenant)
        ahead, behind = self._lines.setdefault(tenant, (_Line(), _Line()))
        if first:
            behind.pop(ref, None)
            ahead[ref] = None
        elif ref not in ahead:
            behind[ref] = None

    def discard(self, ref: OrderRef) -> None:
        if (tenant := self._tenants.pop(ref, None)) is None:
            return
        for line in self._lines[tenant]:
            line.pop(ref, None)
        if not any(self._lines[tenant]):
            del self._lines[tenant]

    def pop(self) -> OrderRef | None:
        if not self._lines:
            return None
        tenant, (ahead, behind) = next(iter(self._lines.items()))
        self._lines.move_to_end(tenant)
        ref = next(iter(ahead or behind))
        self.discard(ref)
        return ref


class Backlog:
    """Two queues of orders that await a signal.

    urgent     the orders that are not Ready, or have a rotation due
    converged  the Ready orders, which are signalled slowly
    filled     is set when orders are added
    """

    def __init__(self, index: OrderIndex) -> None:
        self.urgent = FairQueue()
        self.converged = FairQueue()
        self.filled = asyncio.Event()
        self._index = index

    def __len__(self) -> int:
        return len(self.urgent) + len(self.converged)

    def __contains__(self, ref: OrderRef) -> bool:
        return ref in self.converged or ref in self.urgent

    def add(self, unconverged_orders: Sequence[OrderRef], converged_orders: Sequence[OrderRef]) -> None:
        index = self._index
        due = [ref for ref in converged_orders if index.statistics.is_pressing(ref)]
        # Orders without a status for their current generation come first, because a user is waiting for that status.
        for ref in sorted((*due, *unconverged_orders), key=lambda ref: not index.is_unreported(ref)):
            self.urgent.add(ref, index.tenant(ref), first=index.statistics.is_pressing(ref))
            self.converged.discard(ref)
        for ref in converged_orders:
            if ref not in self.urgent:
                self.converged.add(ref, index.tenant(ref))
        self.filled.set()

    def discard(self, ref: OrderRef) -> None:
        self.converged.discard(ref)
        self.urgent.discard(ref)

    def prefer(self, orders: Sequence[OrderRef]) -> None:
        """Moves these Ready orders to the front of their tenant's queue. Orders that are not queued are ignored."""
        for ref in orders:
            if ref in self.converged:
                self.converged.add(ref, self._index.tenant(ref), first=True)
