"""The turns that tenants take, and the orders that wait for a signal after a start or a loss of runs."""

from __future__ import annotations

import asyncio
from collections import OrderedDict
from collections.abc import Sequence

from watcher.index.orders import Index, Tenant
from workflows.reconcile.order import OrderRef

_Line = OrderedDict[OrderRef, None]


class Turns:
    """A set of orders. Tenants take turns.

    One tenant's orders leave in the sequence of their arrival, those that were added with `first` before the others.
    """

    def __init__(self) -> None:
        self._tenants: dict[OrderRef, Tenant] = {}
        self._lines: OrderedDict[Tenant, tuple[_Line, _Line]] = OrderedDict()

    def __len__(self) -> int:
        return len(self._tenants)

    def __contains__(self, ref: OrderRef) -> bool:
        return ref in self._tenants

    def add(self, ref: OrderRef, tenant: Tenant, *, first: bool = False) -> None:
        """An order that is waiting already keeps its place, unless it moves ahead."""
        ahead, behind = self._lines.setdefault(self._tenants.setdefault(ref, tenant), (_Line(), _Line()))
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
    """`urgent` has the orders that are not Ready or have a rotation due. `filled` is set when orders are added."""

    def __init__(self, index: Index) -> None:
        self.urgent = Turns()
        self.converged = Turns()
        self.filled = asyncio.Event()
        self._index = index

    def __len__(self) -> int:
        return len(self.urgent) + len(self.converged)

    def __contains__(self, ref: OrderRef) -> bool:
        return ref in self.converged or ref in self.urgent

    def add(self, unconverged: Sequence[OrderRef], converged: Sequence[OrderRef]) -> None:
        index = self._index
        due = [ref for ref in converged if index.statistics.is_pressing(ref)]
        for ref in sorted((*due, *unconverged), key=lambda ref: not index.is_unreported(ref)):
            self.urgent.add(ref, index.tenant(ref), first=index.statistics.is_pressing(ref))
            self.converged.discard(ref)
        for ref in converged:
            if ref not in self.urgent:
                self.converged.add(ref, index.tenant(ref))
        self.filled.set()

    def discard(self, ref: OrderRef) -> None:
        self.converged.discard(ref)
        self.urgent.discard(ref)

    def prefer(self, orders: Sequence[OrderRef]) -> None:
        """Moves these orders ahead of their tenant's other converged ones."""
        for ref in orders:
            if ref in self.converged:
                self.converged.add(ref, self._index.tenant(ref), first=True)
