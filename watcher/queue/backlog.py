"""The orders that wait for their first signal after a cold start, and the turns that planes take."""

from __future__ import annotations

import asyncio
from collections import OrderedDict
from collections.abc import Mapping, Sequence

from watcher.index.orders import Plane
from workflows.reconcile.order import OrderRef


class Turns:
    """A set of orders. Planes take turns, and the orders of one plane leave in the sequence of their arrival."""

    def __init__(self) -> None:
        self._planes: dict[OrderRef, Plane | None] = {}
        self._lines: OrderedDict[Plane | None, OrderedDict[OrderRef, None]] = OrderedDict()

    def __len__(self) -> int:
        return len(self._planes)

    def __contains__(self, ref: OrderRef) -> bool:
        return ref in self._planes

    def add(self, ref: OrderRef, plane: Plane | None) -> None:
        self._lines.setdefault(self._planes.setdefault(ref, plane), OrderedDict())[ref] = None

    def discard(self, ref: OrderRef) -> None:
        if ref in self._planes:
            plane = self._planes.pop(ref)
            del self._lines[plane][ref]
            if not self._lines[plane]:
                del self._lines[plane]

    def pop(self) -> OrderRef | None:
        if not self._lines:
            return None
        plane, line = next(iter(self._lines.items()))
        self._lines.move_to_end(plane)
        ref = next(iter(line))
        self.discard(ref)
        return ref


class Backlog:
    """`urgent` has the unconverged orders, which go first. `filled` is set when orders are added."""

    def __init__(self) -> None:
        self.urgent = Turns()
        self.converged: OrderedDict[OrderRef, None] = OrderedDict()
        self.filled = asyncio.Event()

    def __len__(self) -> int:
        return len(self.urgent) + len(self.converged)

    def __contains__(self, ref: OrderRef) -> bool:
        return ref in self.converged or ref in self.urgent

    def add(self, unconverged: Mapping[OrderRef, Plane | None], converged: Sequence[OrderRef]) -> None:
        for ref, plane in unconverged.items():
            self.urgent.add(ref, plane)
            self.converged.pop(ref, None)
        self.converged.update((ref, None) for ref in converged if ref not in self.urgent)
        self.filled.set()

    def discard(self, ref: OrderRef) -> None:
        self.converged.pop(ref, None)
        self.urgent.discard(ref)

    def prefer(self, orders: Sequence[OrderRef]) -> None:
        """Moves these orders to the front of the converged ones."""
        for ref in reversed(orders):
            if ref in self.converged:
                self.converged.move_to_end(ref, last=False)
