"""Lists and rewrites the Leases that record a namespace (`workflows.reconcile.origin`)."""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from activities.clients.kube.cluster import Cluster
from workflows.api.kinds import CONTROL_PLANE, LEASE
from workflows.declaration.kind import DeclaredKinds
from workflows.reconcile.naming import CLAIMS, PREFIX
from workflows.reconcile.order import OrderRef, holder_of
from workflows.reconcile.origin import Origin


class Record(NamedTuple):
    """A Lease that records the namespace of an order's children, or else of a retained schema or vhost."""

    plane_namespace: str
    name: str
    uid: str
    order: OrderRef
    origin: Origin
    is_for_children: bool

    async def annotate(self, management: Cluster, annotations: Mapping[str, str | None]) -> None:
        body = {"metadata": {"uid": self.uid, "annotations": dict(annotations)}}
        await management.patch(LEASE, self.plane_namespace, self.name, body)


async def plane_namespaces(management: Cluster, plane: str = "") -> list[str]:
    """Returns the namespaces of the ControlPlanes that match `[NAMESPACE/]NAME`. Tenants can forge Leases elsewhere."""
    listed = await management.list(CONTROL_PLANE, plane.rpartition("/")[0] or None, metadata_only=True)
    name = plane.rpartition("/")[2]
    return sorted({raw["metadata"]["namespace"] for raw in listed["items"] if name in ("", raw["metadata"]["name"])})


async def read_records(management: Cluster, registry: DeclaredKinds, plane_namespace: str) -> list[Record]:
    """Includes the Leases of earlier releases, whose record is still empty."""
    kinds = {kind.name for kind in registry if kind.identity.fixed_children}
    records = []
    async for page in management.pages(LEASE, plane_namespace):
        for lease in page["items"]:
            meta = lease["metadata"]
            labels = meta.get("labels") or {}
            order = holder_of(lease)
            is_for_children = labels.get(CLAIMS) == PREFIX
            # A Lease without an order's labels has outlasted its order.
            if order and order.kind in kinds and (is_for_children or not registry.labelled_order(labels)):
                records.append(
                    Record(plane_namespace, meta["name"], meta["uid"], order, Origin.of(lease), is_for_children)
                )
    return records
