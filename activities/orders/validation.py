"""Validates and parses an order, and reads what `workflows.api.validation` needs to know about its past.

An order belongs to the ControlPlane that its children and claims record. A tenant can name another one by editing the
order on its own cluster, or on any cluster by removing the finalizer and creating the order again.
"""

from __future__ import annotations

from functools import partial

from activities.clients.errors import NotServed
from activities.clients.kube.cluster import Object
from activities.clients.kube.clusters import Clusters
from activities.orders.cluster_names import ClusterNames
from activities.orders.parsing import parse_order, with_rotation
from activities.orders.status import has_run_steps, used_status
from activities.projection.prefix import ChildPrefix
from workflows.api.child import Child
from workflows.api.controlplane import ControlPlane, ControlPlaneRef, parse_plane_for_namespace
from workflows.api.kinds import CONTROL_PLANE, LEASE, SECRET, Kind
from workflows.api.validation.order import ValidatedOrder, is_addressable, validate_order
from workflows.children.declared import ChildLocation
from workflows.declaration.kind import DeclaredKinds
from workflows.declaration.owners import order_labels
from workflows.reconcile import gates
from workflows.reconcile.concurrency import run_concurrently
from workflows.reconcile.observed import parse_child
from workflows.reconcile.order import OrderRef, holder_of
from workflows.reconcile.payloads import ObservedOrder, StepInput


class OrderValidator:
    """Turns the body of an order into an `ObservedOrder` that has only valid values."""

    def __init__(
        self, clusters: Clusters, kinds: DeclaredKinds, cluster_names: ClusterNames, check_every: float
    ) -> None:
        self._clusters = clusters
        self._kinds = kinds
        self._cluster_names = cluster_names
        self._check_every = check_every

    async def parse(self, ref: OrderRef, raw: Object, *, may_have_moved: bool = False) -> ObservedOrder:
        kind = self._kinds[ref.kind]
        validate = partial(validate_order, kind.spec, raw, on_target=bool(ref.cluster))
        validated = validate()
        order = self._observed(ref, validated)
        if gates.check_cluster_name(ref) or gates.check_order_name(ref):
            # Such an order has no children, and its name cannot be part of a label selector.
            return order

        may_have_moved = may_have_moved or _shows_signs_of_a_move(ref, order)
        if may_have_moved and (original := await self._original_plane(ref, order)):
            validate = partial(validate, original_plane=original)
            validated = validate()
            order = self._observed(ref, validated)
        if validated.has_legacy_value or (order.finalized and validated.has_invalid_immutable):
            order = self._observed(ref, validate(children=await self._children(ref, order)))
        return order

    async def plane_for(self, ref: OrderRef, order: ObservedOrder, plane: ControlPlane | None) -> ControlPlane | None:
        """Returns the plane, marked `for_new_order` if that rejects the order and the order has no children.

        A finalizer or a status proves nothing, because a tenant can write them. Nor does a claim, which a retained
        schema keeps after its order is gone.
        """
        if plane is None:
            return None
        check_assignment = partial(self._kinds[ref.kind].check_assignment, ref, order.plane_key)
        strict = plane.as_for_new_order()
        if check_assignment(strict) == check_assignment(plane) or await self._children(ref, order):
            return plane
        return strict

    async def confirm_plane(
        self, ref: OrderRef, raw: Object, order: ObservedOrder, plane: ControlPlane | None
    ) -> ObservedOrder:
        """Returns the order as invalid if its children belong to another ControlPlane beside the one that it names."""
        if plane is None or ref.kind == CONTROL_PLANE.kind or order.invalid or _is_plane_confirmed(ref, order):
            return order
        planes = await self._clusters.management.list(CONTROL_PLANE, plane.namespace, metadata_only=True)
        if len(planes["items"]) < 2:
            return order
        claims = {lease["metadata"]["name"] for lease in await self._held_leases(ref, order, plane.namespace)}
        if self._kinds[ref.kind].identity.claim(ref, order, plane) in claims:
            return order
        return await self.parse(ref, raw, may_have_moved=True)

    def _observed(self, ref: OrderRef, validated: ValidatedOrder) -> ObservedOrder:
        kind = self._kinds[ref.kind]
        body = {**validated.body, "kind": kind.name, "status": used_status(kind, validated.body.get("status") or {})}
        order = with_rotation(parse_order(body, kind.finalizer, self._check_every), kind, body)
        return order.model_copy(update={"invalid": validated.message})

    async def _original_plane(self, ref: OrderRef, order: ObservedOrder) -> ControlPlaneRef | None:
        """Returns the ControlPlane that has provisioned the order, if the spec names another one.

        The name of a claim is derived from its ControlPlane, and a child names something of that ControlPlane, such as
        its admin credential. So this reveals no ControlPlane that the order has not used.
        """
        kind = self._kinds[ref.kind]
        if kind.resource == CONTROL_PLANE or not is_addressable(order.plane_namespace, ref.name):
            return None
        management = self._clusters.management
        # On the management cluster, no edit can change the namespace, so the children elsewhere are another order's.
        leases = await self._held_leases(ref, order, None if ref.cluster else order.plane_namespace)
        claims = {(lease["metadata"]["namespace"], lease["metadata"]["name"]) for lease in leases}
        planes = [
            parse_plane_for_namespace(raw, ref.namespace, ref.cluster)
            for namespace in sorted({order.plane_namespace, *(namespace for namespace, _ in claims)})
            for raw in (await management.list(CONTROL_PLANE, namespace))["items"]
        ]
        if all(plane.key == order.plane_key for plane in planes):
            return None
        used = [
            plane for plane in planes if (plane.namespace, kind.identity.claim(ref, _on(plane, order), plane)) in claims
        ]
        # No claim matches if the resource's name was edited too, or if the order was taken over from CobaltCore.
        used = used or [plane for plane in planes if await self._has_children_of(plane, ref, order)]
        if not used or any(plane.key == order.plane_key for plane in used):
            return None
        original = used[-1]
        if original.namespace != order.plane_namespace:
            owner = await ChildPrefix(management, kind, StepInput(ref=ref, order=order)).read_owner()
            if owner.is_own:
                # The order has children here, so those in the other namespace are an earlier order's leftovers.
                return None
        return ControlPlaneRef(name=original.metadata.name, namespace=original.namespace)

    async def _has_children_of(self, plane: ControlPlane, ref: OrderRef, order: ObservedOrder) -> bool:
        records_plane = self._kinds[ref.kind].identity.records_plane
        return any(records_plane(child, plane) for child in await self._children(ref, _on(plane, order)))

    async def _children(self, ref: OrderRef, order: ObservedOrder) -> list[Child]:
        """Returns the order's children in its ControlPlane's namespace, under any name of its cluster."""
        kind = self._kinds[ref.kind]
        namespace = order.plane_namespace
        clusters = set(await self._own_names(ref, order))
        for lease in await self._held_leases(ref, order, namespace):
            if labelled_ref := kind.labelled_order(lease["metadata"]["labels"]):
                clusters.add(labelled_ref.cluster)

        async def read(resource: Kind) -> list[Child]:
            return [parse_child(resource, item) for item in await self._list(resource, namespace, ref)]

        resources = {each.resource for each in kind.children if each.location is not ChildLocation.ORDER}
        listed = await run_concurrently(*map(read, sorted(resources, key=str)))
        return [
            child
            for children in listed
            for child in children
            if (labelled_ref := kind.labelled_order(child.metadata.labels)) and labelled_ref.cluster in clusters
        ]

    async def _held_leases(self, ref: OrderRef, order: ObservedOrder, namespace: str | None) -> list[Object]:
        """Returns the order's claims. Those of an order with the same name on another cluster are left out."""
        own_names = await self._own_names(ref, order)
        leases = await self._list(LEASE, namespace, ref)
        return [lease for lease in leases if (holder := holder_of(lease)) and holder.cluster in own_names]

    async def _own_names(self, ref: OrderRef, order: ObservedOrder) -> frozenset[str]:
        return (await self._cluster_names.of_order(ref, order.uid)).own if ref.cluster else frozenset({""})

    async def _list(self, resource: Kind, namespace: str | None, ref: OrderRef) -> list[Object]:
        try:
            listed = await self._clusters.management.list(
                resource, namespace, labels=order_labels(ref), metadata_only=resource is SECRET
            )
        except NotServed:
            return []
        return list(listed["items"])


def _on(plane: ControlPlane, order: ObservedOrder) -> ObservedOrder:
    return order.model_copy(update={"plane_key": plane.key})


def _is_plane_confirmed(ref: OrderRef, order: ObservedOrder) -> bool:
    """True if a step has succeeded on the management cluster, where tenants can edit neither reference nor status."""
    return not ref.cluster and has_run_steps(order)


def _shows_signs_of_a_move(ref: OrderRef, order: ObservedOrder) -> bool:
    """True if the order is checked even if the ControlPlane that it names is missing, or does not allow it.

    A tenant can hide the signs of an edit. That only orphans the order's own children, like removing its finalizer.
    A deleted order is checked, because its teardown removes the children by which `revoke` finds the access.
    """
    if not order.finalized or _is_plane_confirmed(ref, order):
        return False
    return bool(order.deleted) or (bool(ref.cluster) and order.generation > 1 and not order.was_ready)
