"""Tracks the references between orders.

The source of a reference is signalled when its target's status changes. The target is signalled when a source appears
or goes, because sources hold its deletion.
"""

from __future__ import annotations

import zlib
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from activities.clients.kube.cluster import Object
from watcher import changes
from workflows.declaration.references import Reference
from workflows.reconcile.order import OrderRef


class _End(NamedTuple):
    """One end of a reference between two orders, such as a role assignment (source) and its user (target).

    Two orders are linked if they have ends that are equal except for `is_target`.
    """

    reference: Reference
    key: tuple[str, ...]
    is_target: bool


class References:
    """An index of both ends of every reference. `edits` counts its changes."""

    def __init__(self, references: Sequence[Reference]) -> None:
        self.edits = 0
        self._references = references
        self._ends: dict[OrderRef, frozenset[tuple[_End, bytes]]] = {}
        self._orders: dict[_End, set[OrderRef]] = {}

    def update(self, ref: OrderRef, body: Object | None) -> set[OrderRef]:
        """Records an order's references, or removes them for None. Returns the linked orders that need a signal."""
        after = frozenset(self._ends_of(ref, body) if body else ())
        before = self._ends.pop(ref, frozenset())
        if before != after:
            self.edits += 1
        for end, _ in before:
            self._orders[end].discard(ref)
            if not self._orders[end]:
                del self._orders[end]
        for end, _ in after:
            self._orders.setdefault(end, set()).add(ref)
        if after:
            self._ends[ref] = after
        opposite = (end._replace(is_target=not end.is_target) for end, _ in before ^ after)
        return {other for end in opposite for other in self._orders.get(end, ())} - {ref}

    def digest(self, ref: OrderRef) -> int:
        """Returns a number that changes when an order linked to this one appears or goes, or when a target changes."""
        total = 0
        for end, _ in self._ends.get(ref, ()):
            opposite = end._replace(is_target=not end.is_target)
            for other in self._orders.get(opposite, ()):
                states = (state for other_end, state in self._ends[other] if other_end == opposite)
                total += sum(zlib.crc32(other.workflow_id.encode() + state) for state in states)
        return total

    def _ends_of(self, ref: OrderRef, body: Object) -> Iterator[tuple[_End, bytes]]:
        spec = body.get("spec") or {}
        place = (ref.cluster, ref.namespace)
        for reference in self._references:
            if reference.source.kind == ref.kind:
                yield _End(reference, (*place, *reference.source_key(spec)), False), b""
            if reference.target.kind == ref.kind:
                state = changes.digest([changes.spec_only(body), body.get("status")])
                yield _End(reference, (*place, *reference.target_key(ref.name, spec)), True), state
