"""Tracks the references between orders.

The source of a reference is signalled when its target changes. The target is signalled when a source goes, because
sources hold its deletion.

A team's orders are applied and deleted together, and each reports its wait once. Until it can go on, a reconciliation
would only reword that report, so `can_wait` lets the work queue put the signal off.
"""

from __future__ import annotations

import zlib
from collections.abc import Iterator, Sequence
from enum import Enum, auto
from typing import NamedTuple

from activities.clients.kube.cluster import Object
from watcher import changes
from workflows.declaration.references import Reference
from workflows.keystone.membership import WAITING_FOR_ORDER
from workflows.reconcile.order import OrderRef


class _State(Enum):
    """How far an order has come. It is WAITING while it has no status, or waits for the orders that it refers to."""

    WAITING = auto()
    USABLE = auto()
    FAILED = auto()
    DELETING = auto()


class _End(NamedTuple):
    """One end of a reference between two orders, such as a role assignment (source) and its user (target).

    Two orders are linked if they have ends that are equal except for `is_target`.
    """

    reference: Reference
    key: tuple[str, ...]
    is_target: bool

    @property
    def opposite(self) -> _End:
        return self._replace(is_target=not self.is_target)


class References:
    """An index of both ends of every reference. `edits` counts its changes."""

    def __init__(self, references: Sequence[Reference]) -> None:
        self.edits = 0
        self._references = references
        self._ends: dict[OrderRef, frozenset[tuple[_End, bytes]]] = {}
        self._orders: dict[_End, set[OrderRef]] = {}
        self._states: dict[OrderRef, _State] = {}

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
        self._states.pop(ref, None)
        if body and after:
            self._ends[ref] = after
            self._states[ref] = _state_of(body)

        linked: set[OrderRef] = set()
        for end, state in before ^ after:
            others = self._orders.get(end.opposite, set())
            is_new_source = not end.is_target and (end, state) in after
            # Only a deleted target reports its sources.
            linked.update(other for other in others if not is_new_source or self._states[other] is _State.DELETING)
        return linked - {ref}

    def can_wait(self, ref: OrderRef, changed: OrderRef) -> bool:
        """True if the order `ref` cannot go on yet, although the linked order `changed` has changed or is gone."""
        if self._states[ref] is _State.DELETING:
            # An order that is being deleted itself releases nothing before it is gone.
            return self._states.get(changed) is _State.DELETING or self._is_held(ref)
        if self._states[ref] is not _State.WAITING or changed not in self._states:
            return False
        targets = {self._states[target] for target in self._targets(ref)}
        return _State.WAITING in targets and targets <= {_State.WAITING, _State.USABLE}

    def _targets(self, ref: OrderRef) -> Iterator[OrderRef]:
        """Yields the orders that this one depends on. It refers to orders of its own kind only to find duplicates."""
        for end, _ in self._ends[ref]:
            if not end.is_target and end.reference.target != end.reference.source:
                yield from self._orders.get(end.opposite, ())

    def _is_held(self, ref: OrderRef) -> bool:
        """True if a source is sure to hold the order's deletion."""
        for end, _ in self._ends[ref]:
            if not (end.is_target and end.reference.hold and end.opposite in self._orders):
                continue
            # With `only`, another target may serve the sources instead.
            if end.reference.only is None or len(self._orders[end]) == 1:
                return True
        return False

    def digest(self, ref: OrderRef) -> int:
        """Returns a number that changes when an order linked to this one appears or goes, or when a target changes."""
        total = 0
        for end, _ in self._ends.get(ref, ()):
            for other in self._orders.get(end.opposite, ()):
                states = (state for other_end, state in self._ends[other] if other_end == end.opposite)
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


def _state_of(body: Object) -> _State:
    if not changes.not_deleted(body):
        return _State.DELETING
    conditions = changes.raw_conditions(body)
    # One True condition is enough: a user's delivery may wait for the very role that waits for the user.
    if any(condition.get("status") == "True" for condition in conditions):
        return _State.USABLE
    if not conditions or changes.unmet_reasons(body) & WAITING_FOR_ORDER:
        return _State.WAITING
    return _State.FAILED
