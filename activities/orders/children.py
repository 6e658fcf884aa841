"""Reads an order's children for its admission. A valid order with a ControlPlane never needs these requests."""

from __future__ import annotations

from activities.clients.errors import NotServed
from activities.clients.kube.cluster import ClusterReader
from workflows.api.child import Child
from workflows.api.kinds import SECRET, Kind
from workflows.children.declared import ChildLocation
from workflows.declaration.kind import OrderKind
from workflows.reconcile.concurrency import run_concurrently
from workflows.reconcile.observed import parse_child
from workflows.reconcile.order import OrderRef


async def read_children(management: ClusterReader, kind: OrderKind, ref: OrderRef, namespace: str) -> list[Child]:
    """Returns the order's children in a ControlPlane's namespace. Secrets are read without their data."""
    labels = kind.marks(ref, "").labels

    async def read(resource: Kind) -> list[Child]:
        try:
            listed = await management.list(resource, namespace, labels=labels, metadata_only=resource is SECRET)
        except NotServed:
            return []
        return [parse_child(resource, item) for item in listed["items"]]

    resources = dict.fromkeys(
        declaration.resource for declaration in kind.children if declaration.location is ChildLocation.PLANE
    )
    return [child for children in await run_concurrently(*map(read, resources)) for child in children]
