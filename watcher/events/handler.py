"""The event handler of a stream: keeps a snapshot of each object and enqueues the orders that a change affects.

Each list is compared with the snapshots, so an object that vanished between two watches counts as deleted. The first
list of orders is a cold start: all orders go to the work queue's rate-limited backlog, unconverged ones first.
"""

from __future__ import annotations

import logging
import sys
from collections.abc import Callable, Hashable, Iterable, Sequence
from typing import Any, NamedTuple, Protocol
from weakref import WeakValueDictionary

from activities.clients.kube.cluster import Object
from watcher import changes, metrics
from watcher.events.mapping import Source, keystone_of, references_of, wants_us
from watcher.index.orders import Dependency, Index, Place
from watcher.index.tally import Total
from workflows.api.kinds import CONTROL_PLANE
from workflows.declaration.kind import Keeps
from workflows.keystone.adoption import KEYSTONE_ID
from workflows.reconcile.order import OrderRef, plane_of

_log = logging.getLogger(__name__)

_SHARED: WeakValueDictionary[tuple[OrderRef, ...], frozenset[OrderRef]] = WeakValueDictionary()
"""One set for all objects that name the same orders. A copy would be twice as large as the rest of a snapshot."""


class Listener(Protocol):
    """Receives a stream's lists and events."""

    def listed(self, items: Sequence[Object], *, begins: bool = True, ends: bool = True) -> None:
        """One page of a list. `begins` marks the first page and `ends` the last. An interrupted list starts over."""

    def on_event(self, type_: str, found: Object) -> None:
        """One event: ADDED, MODIFIED or DELETED."""


class Enqueue(Protocol):
    """Enqueues orders. `WorkQueue.enqueue` describes the parameters."""

    def __call__(
        self, orders: Iterable[OrderRef], *, irrelevant_when_ready: bool = False, of: Hashable | None = None
    ) -> None: ...


class _Snapshot(NamedTuple):
    """The stored state of one object.

    facts    digest of the fields that count as a change
    written  digest of the fields that its author writes
    ids      its Keystone ids
    orders   the orders that it names
    ours     for an order, whether it has our finalizer and conditions
    unnamed  a User or Service that has yet to get its name
    """

    facts: bytes
    written: bytes
    ids: tuple[str, ...]
    orders: frozenset[OrderRef]
    ours: tuple[bool, ...] = ()
    unnamed: bool = False

    @property
    def number(self) -> int:
        """Its share of an order's fingerprint."""
        return int.from_bytes(self.facts[:7]) + sum(self.ours)

    def lost_ours(self, before: _Snapshot) -> bool:
        """True if our finalizer or the conditions were removed."""
        return any(had and not has for had, has in zip(before.ours, self.ours, strict=False))


class EventHandler:
    """The listener for one kind on one cluster.

    enqueue  called with the orders that an event affects
    cold     called once, after the first list of orders, with the unconverged and the converged orders
    """

    def __init__(
        self,
        source: Source,
        cluster: str,
        index: Index,
        enqueue: Enqueue,
        cold: Callable[[Sequence[OrderRef], Sequence[OrderRef]], None],
    ) -> None:
        self._source = source
        self._cluster = cluster
        self._index = index
        self._enqueue = enqueue
        self._cold = cold
        self._known: dict[tuple[str, str], _Snapshot] = {}
        self._first = True
        self._present: set[tuple[str, str]] = set()
        self._changed: set[OrderRef] = set()
        self._unfinished: set[OrderRef] = set()

    @property
    def remembered(self) -> int:
        """The number of snapshots."""
        return len(self._known)

    def orphans(self, listed: Callable[[OrderRef], bool]) -> int:
        """Counts the objects whose orders are all gone. An order counts as gone only if `listed` is true for it."""
        suspects = (
            (key, each) for key, each in self._known.items() if any(ref not in self._index for ref in each.orders)
        )
        named = (self._concerned(key, each.orders) for key, each in suspects)
        return sum(bool(orders) and all(listed(ref) and ref not in self._index for ref in orders) for orders in named)

    def listed(self, items: Sequence[Object], *, begins: bool = True, ends: bool = True) -> None:
        """Collects changes until a list completes, because a restarted list would not detect them again."""
        if begins:
            self._present = set()
        for item in items:
            if key := _key(item):
                self._present.add(key)
            self._changed |= self._seen(item)
            if self._first and self._source.is_order and not changes.converged(item):
                self._unfinished |= self._named(item)
        if not ends:
            return
        for key in self._known.keys() - self._present:
            self._changed |= self._gone(key)
        first, changed, unfinished = self._first, self._changed, self._unfinished
        self._first, self._changed, self._unfinished, self._present = False, set(), set(), set()
        if not first:
            self._enqueue(changed)
        elif self._source.is_order:
            self._cold(_sorted(unfinished & changed), _sorted(changed - unfinished))

    def on_event(self, type_: str, found: Object) -> None:
        key = _key(found)
        if key is None:
            self._unreadable(found)
        elif type_ == "DELETED":
            self._enqueue(
                self._gone(key, found), irrelevant_when_ready=self._source.irrelevant_when_ready(_finally_gone(found))
            )
        else:
            before = self._known.get(key)
            orders = self._seen(found)
            untouched = self._created(type_, found) if before is None else self._untouched(before, key, found)
            routine = untouched and not self._undeclared(found)
            of = (self._source.kind.kind, self._cluster, *key) if routine else None
            self._enqueue(orders, irrelevant_when_ready=routine and self._source.irrelevant_when_ready(found), of=of)
            if waiting := self._safely(found, lambda: self._source.awaited_by(self._cluster, found, self._index)):
                self._enqueue(waiting)

    def close(self) -> None:
        """Takes the snapshots out of the index's tally when the stream ends."""
        for key in list(self._known):
            self._forget(key)

    def _remember(self, key: tuple[str, str], now: _Snapshot, version: int) -> None:
        before = self._known.get(key)
        if before is None or (before.number, before.orders) != (now.number, now.orders):
            self._forget(key)
            self._index.tally.add(now.orders or [(self._cluster, *key)], Total(1, now.number, version))
        self._known[key] = now

    def _forget(self, key: tuple[str, str]) -> _Snapshot | None:
        if before := self._known.pop(key, None):
            self._index.tally.add(before.orders or [(self._cluster, *key)], Total(-1, -before.number))
        return before

    def _created(self, type_: str, found: Object) -> bool:
        """True for the creation of an object without status, which cannot harm a Ready order."""
        return type_ == "ADDED" and changes.without_status(found)

    def _untouched(self, before: _Snapshot, key: tuple[str, str], found: Object) -> bool:
        """True if only the object's controller has changed it since the last event, and its ids are the same.

        A resource re-created in Keystone is healthy, but its new id breaks the resources that refer to it. A deletion
        raises the generation but does not count here, because `Source.irrelevant_when_ready` handles it.
        """
        now = self._known.get(key)
        if now is None or now.orders != before.orders or now.lost_ours(before):
            return False
        if any(was and was != is_ for was, is_ in zip(before.ids, now.ids, strict=True)):
            return False
        named_by_us = before.unnamed and KEYSTONE_ID in (found["metadata"].get("annotations") or {})
        return now.written == before.written or named_by_us or not changes.not_deleted(found)

    def _seen(self, found: Object) -> set[OrderRef]:
        """Records the object and returns the affected orders. An unreadable object is logged and skipped."""
        key = _key(found)
        try:
            return self._record(key, found) if key else self._unreadable(found)
        except (AttributeError, KeyError, TypeError, ValueError, RecursionError):
            return self._unreadable(found)

    def _record(self, key: tuple[str, str], found: Object) -> set[OrderRef]:
        """Updates the snapshot. If the object moved between orders, the result includes the previous ones."""
        before = self._known.get(key)
        named = self._named(found)
        if self._source.kind is CONTROL_PLANE:
            self._index.place(key, self._place(found))
            self._index.refer(key, self._references(found))
        if not named and not self._source.kept(key[1]) and not self._looked_up(found):
            self._forget(key)
            return self._count("news" if before else "foreign", self._concerned(key, before.orders) if before else ())
        facts, written = self._source.facts(found), changes.written(found)
        ours = changes.ours(found) if self._source.is_order and changes.not_deleted(found) else ()
        now = _Snapshot(
            changes.digest(facts), changes.digest(written), changes.ids(found), named, ours, changes.unnamed(found)
        )
        self._remember(key, now, changes.version(found))
        if self._source.is_order:
            self._update_index(found, named)
        if before is not None and before.facts == now.facts and not now.lost_ours(before):
            return self._count("unchanged")
        if self._source.kind is CONTROL_PLANE:
            return self._count("news", self._index.edit(key, found))
        if (
            before is None
            and self._source.ignores_creation
            and changes.without_status(found)
            and not self._undeclared(found)
        ):
            orders = self._looked_up(found) - named  # the order that created it needs no signal
            return self._count("news" if orders else "unspoken", orders)
        orders = self._concerned(key, named | (before.orders if before else frozenset())) | self._looked_up(found)
        return self._count("news" if orders else "foreign", orders)

    def _undeclared(self, found: Object) -> bool:
        """True for a live child that its order does not declare. A reconciliation must remove it."""
        if not self._source.is_child or not changes.not_deleted(found):
            return False
        name = str(found["metadata"]["name"])
        return not all(self._index.declares(ref, name) for ref in self._named(found))

    def _gone(self, key: tuple[str, str], found: Object | None = None) -> set[OrderRef]:
        found = found or {"metadata": {"namespace": key[0], "name": key[1]}}
        before = self._forget(key)
        if self._source.kind is CONTROL_PLANE:
            self._index.planes.pop(key, None)
            self._index.place(key, None)
            self._index.refer(key, frozenset())
        orders = self._concerned(key, self._named(found) | (before.orders if before else frozenset()))
        orders |= self._looked_up(found)
        if self._source.is_order:
            for ref in orders:
                self._link(ref, None)
                self._drop(ref)
        return self._count("deleted" if orders else "foreign", orders)

    def _update_index(self, found: Object, orders: Iterable[OrderRef]) -> None:
        for ref in orders:
            if wants_us(self._source.kind, found):
                ready, keeps = changes.converged(found), self._keeps(ref, found)
                uid, unreported = str(found["metadata"].get("uid") or ""), changes.unreported(found)
                self._index.put(
                    ref,
                    plane_of(found),
                    uid=uid,
                    ready=ready,
                    unreported=unreported,
                    keeps=keeps,
                    unmet=changes.unmet(found),
                )
                self._index.statistics.put(ref, found)
                self._link(ref, found)
            else:
                self._drop(ref)
                self._link(ref, found)  # it holds its targets until it is gone

    def _drop(self, ref: OrderRef) -> None:
        """Also enqueues the plane's orders whose name is taken, because this order has released its claims."""
        plane, colliding = self._index.plane(ref), self._index.waiting(_is_collision)
        self._index.drop(ref)
        if others := [each for each in colliding - {ref} if self._index.plane(each) == plane]:
            self._enqueue(others)

    def _link(self, ref: OrderRef, found: Object | None) -> None:
        """Enqueues the orders at the other end of this order's references. A first list enqueues all orders anyway."""
        if (others := self._index.links.update(ref, found)) and not self._first:
            self._enqueue(others)

    def _keeps(self, ref: OrderRef, found: Object) -> Keeps | None:
        try:
            return self._source.keeps(ref, found)
        except (AttributeError, KeyError, TypeError, ValueError):
            return None

    def _place(self, found: Object) -> Place | None:
        try:
            return keystone_of(found)
        except (AttributeError, KeyError, TypeError, ValueError):
            return None

    def _references(self, found: Object) -> frozenset[Dependency]:
        try:
            return references_of(found)
        except (AttributeError, KeyError, TypeError, ValueError):
            return frozenset()

    def _named(self, found: Object) -> frozenset[OrderRef]:
        named = self._safely(found, lambda: self._source.names(self._cluster, found))
        return _SHARED.setdefault(tuple(named), named)

    def _concerned(self, key: tuple[str, str], named: Iterable[OrderRef]) -> frozenset[OrderRef]:
        """The named orders that can have children in the object's namespace, according to the index."""
        place = self._cluster, key[0]
        return frozenset(ref for ref in named if self._source.near(ref, place, self._index))

    def _looked_up(self, found: Object) -> frozenset[OrderRef]:
        return self._safely(found, lambda: self._source.looked_up(self._cluster, found, self._index))

    def _safely(self, found: Object, ask: Callable[[], Iterable[OrderRef]]) -> frozenset[OrderRef]:
        """Evaluates a mapping. Foreign objects can be malformed; those are logged and affect no order."""
        try:
            return frozenset(ask())
        except (AttributeError, KeyError, TypeError, ValueError):
            self._unreadable(found)
            return frozenset()

    def _unreadable(self, found: Any) -> set[OrderRef]:
        _log.warning("an object of kind %s cannot be read: %s", self._source.kind.kind, _key(found))
        return self._count("unreadable")

    def _count(self, outcome: str, orders: Iterable[OrderRef] = ()) -> set[OrderRef]:
        metrics.EVENTS.add(1, {"kind": self._source.kind.kind, "outcome": outcome})
        return set(orders)


def _is_collision(reason: str) -> bool:
    """True for every kind's reason for a taken name."""
    return reason.endswith("Collision") and reason != "ProbingForCollision"


def _finally_gone(found: Object) -> Object:
    """The object marked as terminating, because the last event of a forced deletion lacks the timestamp."""
    return {**found, "metadata": {**found["metadata"], "deletionTimestamp": True}}


def _key(found: Any) -> tuple[str, str] | None:
    try:
        meta = found["metadata"]
        return sys.intern(str(meta.get("namespace") or "")), str(meta["name"])
    except (AttributeError, KeyError, TypeError):
        return None


def _sorted(orders: Iterable[OrderRef]) -> list[OrderRef]:
    return sorted(orders, key=lambda ref: ref.workflow_id)
