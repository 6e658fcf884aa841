"""Checks what the children of orders show, where an edited spec or status on a target cluster would hide it."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from os_service_types import ServiceTypes

from activities.clients.errors import ClusterError
from activities.clients.kube.cluster import Cluster, Object
from worker.cli.cluster.clients import is_forbidden
from worker.cli.cluster.orders import Order
from worker.cli.cluster.reads import in_batches
from worker.cli.doctor.check import Check, fail, warn
from worker.cli.explain.children import child_kinds_in
from worker.cli.output.names import qualified_namespace
from workflows.api.controlplane import PLANE_TYPES
from workflows.api.kinds import CONTROL_PLANE, KEYSTONE_CATALOG_ENTRY, KORC_SERVICE, Kind
from workflows.children.declared import ChildLocation
from workflows.declaration.kind import DeclaredKinds, OrderKind
from workflows.reconcile.order import OrderRef

AREA = "orders"


async def checks(management: Cluster, registry: DeclaredKinds, orders: Sequence[Order]) -> list[Check]:
    detached = await detached_orders(management, registry, {order.ref: order for order in orders})
    return [*detached, *await _reserved_types(management, registry)]


async def detached_orders(
    management: Cluster, registry: DeclaredKinds, orders: Mapping[OrderRef, Order]
) -> list[Check]:
    """Reports each order on a target cluster that names none of the ControlPlanes beside its children.

    orders  by the reference in their children's labels
    """
    on_targets = {order.kind for order in orders.values() if order.ref.cluster}
    if not on_targets:
        return []
    planes = (await management.list(CONTROL_PLANE, metadata_only=True))["items"]
    homes = {"{namespace}/{name}".format_map(plane["metadata"]): plane["metadata"]["namespace"] for plane in planes}
    lists = await in_batches(
        _labelled_children(management, registry[kind], resource, metadata_only=True)
        for kind in sorted(on_targets)
        for resource in child_kinds_in([registry[kind]], ChildLocation.PLANE)
    )
    findings = {}
    for ref, child in (labelled for listed in lists for labelled in listed):
        order = orders.get(ref)
        home = child["metadata"]["namespace"]
        # Trust labels only in a ControlPlane's namespace, because tenants can forge them elsewhere.
        if order and ref.cluster and home in homes.values() and homes.get(order.control_plane) != home:
            findings[order.ref] = _report_detached(order, home)
    return list(findings.values())


def _report_detached(order: Order, home: str) -> Check:
    text = (
        f"{order.ref.workflow_id} has left child objects in namespace {home}, because its spec.controlPlaneRef names no"
        " ControlPlane there. Its credentials may still be valid"
    )
    revoke = f"c5c3-orders revoke {qualified_namespace(order.namespace, order.cluster)}"
    remedy = f"restore the field or the ControlPlane. To revoke all credentials of the namespace instead: {revoke}"
    return fail(AREA, text, remedy)


async def _reserved_types(management: Cluster, registry: DeclaredKinds) -> list[Check]:
    """Warns about each catalog entry whose Service has a reserved type, whichever type the order declares now."""
    if KEYSTONE_CATALOG_ENTRY.kind not in registry.resources:
        return []
    types = ServiceTypes()
    warnings = []
    for ref, service in await _labelled_children(management, registry[KEYSTONE_CATALOG_ENTRY.kind], KORC_SERVICE):
        type_ = (service["spec"].get("resource") or {}).get("type")
        if type_ and types.get_all_types(type_)[0] in PLANE_TYPES:
            text = (
                f"{ref.workflow_id} has a service of the reserved type {type_!r}, and might receive other users' tokens"
            )
            warnings.append(warn(AREA, text, "if the order should not have this service type, delete the order"))
    return warnings


async def _labelled_children(
    management: Cluster, kind: OrderKind, resource: Kind, *, metadata_only: bool = False
) -> list[tuple[OrderRef, Object]]:
    """Returns the objects that have the labels of an order of this kind, each with that order."""
    selector = {f"c5c3.io/{kind.name.lower()}-name": None}
    children = []
    try:
        async for page in management.pages(resource, None, labels=selector, metadata_only=metadata_only):
            for item in page["items"]:
                if ref := kind.labelled_order(item["metadata"].get("labels") or {}):
                    # Drop managedFields to save memory, because it makes up most of the metadata.
                    children.append((ref, {**item, "metadata": {**item["metadata"], "managedFields": ()}}))
    except ClusterError as error:
        # The search for leftovers lists the same objects, and reports a kind that fails.
        if is_forbidden(error):
            raise
    return children
