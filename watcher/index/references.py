"""Which orders refer to which. A target's status concerns its sources, and a source's existence holds its target."""

from __future__ import annotations

import zlib
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from activities.clients.kube.cluster import Object
from watcher import changes
from workflows.declaration.references import Reference
from workflows.reconcile.order import OrderRef


class _End(NamedTuple):
    """One end of a reference. Two orders are linked if their ends differ only in `is_target`."""

    reference: Reference
    key: tuple[str, ...]
    is_target: bool


class References:
    """The ends that each known order has. `edits` counts their changes."""

    def __init__(self, references: Sequence[Reference]) -> None:
        self.edits = 0
        self._references = references
        self._ends: dict[OrderRef, frozenset[tuple[_End, bytes]]] = {}
        self._orders: dict[_End, set[OrderRef]] = {}

    def update(self, ref: OrderRef, found: Object | None) -> set[OrderRef]:
        """Records an order, or with None its deletion. Returns the orders at the other end of what changed."""
        now = frozenset(self._ends_of(ref, found) if found else ())
        before = self._ends.pop(ref, frozenset())
        self.edits += before != now
        for end, _ in before:
            self._orders[end].discard(ref)
            if not self._orders[end]:
                del self._orders[end]
        for end, _ in now:
            self._orders.setdefault(end, set()).add(ref)
        if now:
            self._ends[ref] = now
        opposite = (end._replace(is_target=not end.is_target) for end, _ in before ^ now)
        return {other for end in opposite for other in self._orders.get(end, ())} - {ref}

    def digest(self, ref: OrderRef) -> int:
        """Changes whenever `update` would return the order for another one."""
        total = 0
        for end, _ in self._ends.get(ref, ()):
            opposite = end._replace(is_target=not end.is_target)
            for other in self._orders.get(opposite, ()):
                states = (state for each, state in self._ends[other] if each == opposite)
                total += sum(zlib.crc32(other.workflow_id.encode() + state) for state in states)
        return total

    def _ends_of(self, ref: OrderRef, found: Object) -> Iterator[tuple[_End, bytes]]:
        spec, place = found.get("spec") or {}, (ref.cluster, ref.namespace)
        for reference in self._references:
            if reference.source.kind == ref.kind:
                yield _End(reference, (*place, *reference.source_key(spec)), False), b""
            if reference.target.kind == ref.kind:
                state = changes.digest([changes.declared(found), found.get("status")])
                yield _End(reference, (*place, *reference.target_key(ref.name, spec)), True), state
