"""Order statistics for the metrics. They come from the streams' events and cost no requests.

Label values are closed sets, regardless of the content of a status. A deleted order counts from its deletion until it
loses our finalizer.
"""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Iterable
from datetime import UTC, datetime
from typing import Any, NamedTuple

from activities.clients.kube.cluster import Object
from watcher import changes, metrics
from workflows.declaration.kind import Registry
from workflows.delivery import backup
from workflows.keystone import consumers, findings, korc, membership
from workflows.logins import delivery
from workflows.reconcile import gates, payloads
from workflows.reconcile.conditions import ALL_READY, NOT_ALL_READY, PAUSED
from workflows.reconcile.order import OrderRef

DELETING = "Deleting"
NOT_OBSERVED = "NotObserved"
"""The reason for an order that has no status for its current generation."""
OTHER = "Other"


def reasons_of(registry: Registry) -> frozenset[str]:
    """Every value of the metrics' label `reason`, except `OTHER`."""
    modules = (gates, backup, consumers, delivery, findings, membership, *(kind.reasons for kind in registry))
    declared = (
        value for each in modules for name, value in vars(each).items() if name.isupper() and isinstance(value, str)
    )
    return frozenset(
        {
            *declared,
            *korc.CLASSES,
            payloads.TRANSPORT_RETRY_FAILED,
            ALL_READY,
            NOT_ALL_READY,
            PAUSED,
            DELETING,
            NOT_OBSERVED,
        }
    )


class OrderState(NamedTuple):
    """An order's state. `since` is when it became unready or was deleted, in epoch seconds."""

    ready: bool
    deleting: bool
    reason: str
    since: float


class OrderStatistics:
    """The state of every order, updated by the event handlers."""

    def __init__(self, registry: Registry) -> None:
        self._registry = registry
        self._reasons = reasons_of(registry)
        self._holds = {reference.hold for reference in registry.references}
        self._states: dict[OrderRef, OrderState] = {}
        self._begun: dict[OrderRef, float] = {}
        self._rotations: dict[OrderRef, float] = {}
        self._unfinished: set[OrderRef] = set()

    def put(self, ref: OrderRef, found: Object) -> None:
        before = self._states.get(ref)
        now = self._states[ref] = self.state_of(ref.kind, found, before)
        self._note_rotation(ref, found)
        if before is None and now.reason == NOT_OBSERVED and not _condition(found, "Ready"):
            # A new order. Creation timestamps have whole seconds, so up to one second of its age is ignored.
            age = time.time() - _seconds(found["metadata"].get("creationTimestamp"))
            self._begun[ref] = time.monotonic() - max(0.0, age - 1)
        elif now.deleting:
            self._begun.pop(ref, None)
        elif now.ready and (begun := self._begun.pop(ref, None)) is not None:
            metrics.TIME_TO_READY.record(time.monotonic() - begun, {"kind": ref.kind})

    def drop(self, ref: OrderRef) -> None:
        self._states.pop(ref, None)
        self._begun.pop(ref, None)
        self._rotations.pop(ref, None)
        self._unfinished.discard(ref)

    def is_pressing(self, ref: OrderRef) -> bool:
        """True if the order is being deleted, or its rotation is due."""
        deleting = ref in self._states and self._states[ref].deleting
        return deleting or (ref in self._rotations and self._rotations[ref] <= time.time())

    def counts(self) -> Counter[tuple[str, bool, str]]:
        """Counts orders by kind, readiness and reason. A kind without orders reports zero."""
        none = Counter({(kind, True, ALL_READY): 0 for kind in self._registry.resources})
        none.update((ref.kind, each.ready, each.reason) for ref, each in self._states.items())
        return none

    def oldest_unready(self) -> dict[tuple[str, str], float]:
        """The longest time that an order has been unready, in seconds, by kind and reason."""
        return _oldest((ref, each) for ref, each in self._states.items() if not each.ready and not each.deleting)

    def oldest_deletion(self) -> dict[tuple[str, str], float]:
        """The age of the oldest unfinished deletion, in seconds, by kind and reason."""
        return _oldest((ref, each) for ref, each in self._states.items() if each.deleting)

    def oldest_rotation(self) -> dict[tuple[str, str], float]:
        """The longest time that a rotation has been due, in seconds, by kind and the order's reason."""
        now = time.time()
        return _oldest(
            (ref, self._states[ref]._replace(since=due)) for ref, due in self._rotations.items() if due <= now
        )

    def unfinished_rotations(self) -> dict[str, int]:
        """Counts the orders whose clients still use a replaced credential, by kind."""
        return Counter(ref.kind for ref in self._unfinished)

    def _note_rotation(self, ref: OrderRef, found: Object) -> None:
        """Records when the next rotation is due. A raised generation is due from the first event that shows it."""
        before = self._rotations.pop(ref, None)
        if (rotation := self._registry[ref.kind].rotation) is None:
            return
        upcoming = rotation.upcoming(found.get("spec") or {}, found.get("status") or {})
        self._unfinished.discard(ref)
        if upcoming.unfinished:
            self._unfinished.add(ref)
        dates = [_seconds(date) for date in upcoming.dates if date]
        if upcoming.requested:
            dates += [time.time(), before or time.time()]
        if dates and changes.not_deleted(found):
            self._rotations[ref] = min(dates)

    def state_of(self, kind: str, found: Object, before: OrderState | None = None) -> OrderState:
        """The order's state according to its status. `before` is its state at the previous event."""
        meta = found["metadata"]
        unmet = [
            each
            for type_ in self._registry[kind].condition_types
            if (each := _condition(found, type_)).get("status", "True") != "True"
        ]
        reason = str(unmet[0].get("reason")) if unmet else NOT_ALL_READY
        reason = reason if reason in self._reasons else OTHER
        reason = PAUSED if _condition(found, "Ready").get("reason") == PAUSED else reason
        if meta.get("deletionTimestamp"):
            since = _seconds(meta["deletionTimestamp"])
            return OrderState(False, True, reason if reason in self._holds else DELETING, since)
        if changes.converged(found):
            return OrderState(True, False, ALL_READY, 0.0)
        ready = _condition(found, "Ready")
        if not ready:
            return OrderState(False, False, NOT_OBSERVED, _seconds(meta.get("creationTimestamp")))
        if ready.get("status") != "True":
            return OrderState(False, False, reason, _seconds(ready.get("lastTransitionTime")))
        # Ready at an earlier generation. The object does not record the time of the edit.
        return OrderState(False, False, NOT_OBSERVED, before.since if before and not before.ready else time.time())


def _oldest(orders: Iterable[tuple[OrderRef, OrderState]]) -> dict[tuple[str, str], float]:
    """The greatest age in seconds, by kind and reason."""
    now, oldest = time.time(), dict[tuple[str, str], float]()
    for ref, each in orders:
        key = (ref.kind, each.reason)
        oldest[key] = max(oldest.get(key, 0.0), now - each.since)
    return oldest


def _condition(found: Object, type_: str) -> dict[str, Any]:
    return next((each for each in changes.conditions_of(found) if each.get("type") == type_), {})


def _seconds(stamp: object) -> float:
    """A Kubernetes timestamp in epoch seconds, or the current time if it is invalid."""
    try:
        return datetime.strptime(str(stamp), "%Y-%m-%dT%H:%M:%SZ").replace(tzinfo=UTC).timestamp()
    except ValueError:
        return time.time()
