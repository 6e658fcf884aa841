"""What the watcher keeps of each object, and which events are part of an object's ordinary life."""

from __future__ import annotations

from typing import NamedTuple

from activities.clients.kube.cluster import Object
from watcher import changes
from workflows.keystone.adoption import KEYSTONE_ID
from workflows.reconcile.order import OrderRef

Name = tuple[str, str]
"""Namespace and name of an object."""


class Snapshot(NamedTuple):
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

    def lost_ours(self, before: Snapshot) -> bool:
        """True if our finalizer or the conditions were removed."""
        return any(had and not has for had, has in zip(before.ours, self.ours, strict=False))


def is_routine(type_: str, found: Object, before: Snapshot | None, now: Snapshot | None) -> bool:
    """True for the creation of an object without status, and for a change that only its controller has made."""
    if before is None:
        return type_ == "ADDED" and changes.without_status(found)
    if now is None or now.orders != before.orders or now.lost_ours(before):
        return False
    # A resource that was created again is healthy, but its new id breaks the resources that refer to it.
    if any(former and former != current for former, current in zip(before.ids, now.ids, strict=True)):
        return False
    if now.written == before.written:
        return True
    # Our own write gives a child its real name. `EventSource.irrelevant_when_ready` decides on a deletion.
    named_by_us = before.unnamed and KEYSTONE_ID in (found["metadata"].get("annotations") or {})
    return named_by_us or not changes.not_deleted(found)
