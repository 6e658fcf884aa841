"""Keeps a few digests of each object, and tells routine events from those that always need a signal."""

from __future__ import annotations

from collections.abc import Collection
from typing import NamedTuple

from activities.clients.kube import documents
from activities.clients.kube.cluster import Object
from watcher import changes
from workflows.keystone.provision.adoption import KEYSTONE_ID
from workflows.reconcile.order import OrderRef

Name = tuple[str, str]
"""Namespace and name of an object."""

_ENTRY_BYTES = 1024
_ORDER_BYTES = 4096


class Snapshot(NamedTuple):
    """What the watcher keeps of one object.

    facts             a digest of the fields that count as a change
    spec_digest       a digest of the fields that its author writes
    ids               its Keystone ids
    orders            the orders that it names
    our_marks         for an order that is not deleted, whether it has our finalizer, and whether it has conditions
    lacks_final_name  it is a K-ORC User or Service that has yet to get its real name
    size              its `estimate_size`
    """

    facts: bytes
    spec_digest: bytes
    ids: tuple[str, ...]
    orders: frozenset[OrderRef]
    our_marks: tuple[bool, ...] = ()
    lacks_final_name: bool = False
    size: int = 0

    @property
    def fingerprint_part(self) -> int:
        """A number that changes with the object. Their sum over an order's objects goes into the checkpoint."""
        return int.from_bytes(self.facts[:7]) + sum(self.our_marks)

    @property
    def is_live_order(self) -> bool:
        return bool(self.our_marks)

    def has_changed_since(self, before: Snapshot) -> bool:
        """True if the object has changed in a way that its orders have to reconcile."""
        return self.facts != before.facts or self.lost_our_marks(before)

    def lost_our_marks(self, before: Snapshot) -> bool:
        """True if the order has lost our finalizer, or all its conditions, since the snapshot `before`."""
        return any(had and not has for had, has in zip(before.our_marks, self.our_marks, strict=False))


def estimate_size(body: Object, orders: Collection[OrderRef], *, is_order: bool) -> int:
    """Estimates the memory in which the watcher remembers an object that names these orders."""
    if not is_order:
        return _ENTRY_BYTES * (1 + len(orders))
    reasons = list(changes.unmet_reasons(body))
    return _ORDER_BYTES + documents.size_of([body.get("spec"), reasons]) + _ENTRY_BYTES // 2 * len(reasons)


def is_routine(type_: str, body: Object, before: Snapshot | None, after: Snapshot | None) -> bool:
    """True if the event belongs to the normal life of an object, so that a Ready order may be able to ignore it.

    Routine events are a creation without status, a status update, our own write of the real name, and the start of a
    deletion. An edit by somebody else is not routine, and neither is a changed Keystone id or a change of order.
    """
    if before is None:
        return type_ == "ADDED" and changes.without_status(body)
    if after is None or after.orders != before.orders or after.lost_our_marks(before):
        return False
    # A changed Keystone ID is never routine. The recreated resource is healthy, but those that use
    # its old ID are broken.
    if any(former and former != current for former, current in zip(before.ids, after.ids, strict=True)):
        return False
    if after.spec_digest == before.spec_digest:
        return True
    # Two edits are still routine: the operator giving a child its final name, and the start of a deletion, which
    # `EventSource.irrelevant_when_ready` judges separately.
    named_by_us = before.lacks_final_name and KEYSTONE_ID in (body["metadata"].get("annotations") or {})
    return named_by_us or not changes.not_deleted(body)
