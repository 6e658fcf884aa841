"""Keeps a running checksum of each order's objects, updated at every event.

The checksum is the sum of the objects' digests, so an event only subtracts the old digest and adds the new one.
`watcher.queue.checkpoint` uses it to detect which orders changed while no watcher was running.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import NamedTuple

from workflows.delivery.secret import delivered_name
from workflows.reconcile.order import OrderRef

Owner = OrderRef | tuple[str, str, str]
"""The key of a checksum: the order that an object belongs to, or else the object's cluster, namespace and name."""


class Checksum(NamedTuple):
    """The number of objects, the sum of their digests, and their highest resource version on the management cluster."""

    objects: int = 0
    digest: int = 0
    version: int = 0


class OrderChecksums:
    """Keeps a running `Checksum` of each order's objects. `edits` counts the updates."""

    def __init__(self) -> None:
        self.edits = 0
        self._totals: dict[Owner, Checksum] = {}

    def add(self, owners: Iterable[Owner], change: Checksum) -> None:
        """Adds one object's values to the totals of its owners. Negative values remove the object."""
        self.edits += 1
        for owner in owners:
            self._totals[owner] = total = _sum(self._totals.get(owner, Checksum()), change)
            if not total.objects:
                del self._totals[owner]

    def for_object(self, place: tuple[str, str, str]) -> Checksum:
        """Returns the total of the objects at this (cluster, namespace, name) that are no order's children.

        A Secret that a ControlPlane names is such an object.
        """
        return self._totals.get(place, Checksum())

    def for_order(self, ref: OrderRef) -> Checksum:
        """Returns the total of the order, its children, and its delivered Secret even if that has no labels."""
        delivered = ref.cluster, ref.namespace, delivered_name(ref)
        return _sum(self._totals.get(ref, Checksum()), self.for_object(delivered))


def _sum(first: Checksum, second: Checksum) -> Checksum:
    return Checksum(first.objects + second.objects, first.digest + second.digest, max(first.version, second.version))
