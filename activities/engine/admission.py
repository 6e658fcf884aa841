"""Reads an order with its ControlPlane and revoke requests, and runs the gates that precede its steps."""

import logging
from datetime import UTC, datetime
from functools import partial
from typing import Any, NamedTuple

from temporalio.exceptions import ApplicationError

from activities.api.children.model import Child
from activities.api.children.removal import ChildLocation
from activities.api.kubernetes.kinds import CONTROL_PLANE, LEASE, SECRET, Kind
from activities.api.orders import gates
from activities.api.orders.declaration import DeclaredKinds, OrderKind
from activities.api.orders.identity import OrderRef, holder_of, plane_of
from activities.api.orders.inherited import InheritedMetadata
from activities.api.orders.requests import RESYNC_REQUESTED, ROTATE, ROTATE_NOW
from activities.api.orders.verdict import Verdict
from activities.api.planes import probed_login
from activities.api.planes.controlplane import (
    PAUSED,
    ControlPlane,
    ControlPlaneRef,
    is_paused,
    parse_plane_for_namespace,
    without_namespace_lists,
)
from activities.api.revoke.owners import order_labels
from activities.api.revoke.request import (
    NAMESPACE_LABEL,
    RevokePhase,
    RevokeRequest,
    lease_name,
    order_lease_name,
    spec_version,
)
from activities.api.specs.mariadbdatabase import REFRESH
from activities.api.steps.concurrency import run_concurrently
from activities.api.steps.decision import fingerprint, parse_child
from activities.api.steps.payloads import AdmissionResult, LifecycleState, ObservedOrder, StepInput
from activities.api.validation.order import ValidatedOrder, is_addressable, validate_order
from activities.clients.errors import ClusterError, NotServed
from activities.clients.kube import namespaces
from activities.clients.kube.cluster import Cluster, Object
from activities.clients.kube.clusters import BadKubeconfig, Clusters, UnregisteredCluster
from activities.engine.child_prefixes import ChildPrefix
from activities.engine.cluster_names import ClusterNames
from activities.engine.context import StepOptions
from activities.engine.errors import will_be_retried
from activities.engine.status import has_run_steps, used_status

_log = logging.getLogger(__name__)


# -- parsing -----------------------------------------------------------------------------------------------------------
# Parses an order into the `ObservedOrder` that workflows receive, and decides whether it is paused.

_LONGEST_REQUEST = 256
"""A longer value of an annotation is replaced by its digest, because it is part of every step's input."""


def parse_order(raw: Object, finalizer: str, check_every: float) -> ObservedOrder:
    """Parses a body that `validate_order` has returned."""
    meta = raw["metadata"]
    spec = raw.get("spec") or {}
    if raw.get("kind") == CONTROL_PLANE.kind:
        # Drop the namespace lists from the spec, because Temporal stores each step's input in the workflow history.
        spec = without_namespace_lists(spec)
    paused = is_paused(meta.get("annotations"))
    return ObservedOrder(
        uid=meta["uid"],
        generation=meta.get("generation") or 0,
        resource_version=meta["resourceVersion"],
        plane_key="/".join(plane_of(raw)),
        finalized=finalizer in (meta.get("finalizers") or []),
        paused=f"Reconciliation is paused by the annotation {PAUSED} on this order." if paused else "",
        deleted=meta.get("deletionTimestamp"),
        inherited=InheritedMetadata.of(meta),
        refresh=_annotation(raw, REFRESH),
        resync=_annotation(raw, RESYNC_REQUESTED),
        check_every=check_every,
        created=meta.get("creationTimestamp"),
        spec=spec,
        status=raw.get("status") or {},
    )


def _annotation(raw: Object, annotation: str) -> str:
    value: str = (raw["metadata"].get("annotations") or {}).get(annotation, "")
    return value if len(value) <= _LONGEST_REQUEST else fingerprint(value.encode())


def with_rotation(order: ObservedOrder, kind: OrderKind, raw: Object) -> ObservedOrder:
    """Adds the rotation that an annotation requests. It is ignored unless it names the live credential."""
    rotate = _annotation(raw, ROTATE)
    rotate_now = _annotation(raw, ROTATE_NOW)
    if kind.credential is None or not (rotate or rotate_now):
        return order
    live = kind.credential(order.spec, order.status)
    name = live.name(order.uid)
    if not live.generation or name not in (rotate, rotate_now):
        return order
    return order.model_copy(update={"replaces": name, "revokes": name == rotate_now})


def with_lifted_pause(admission: AdmissionResult, revoke_requests: list[RevokeRequest]) -> AdmissionResult:
    """Ignores an order's pause while a revoke request is undone, because the revoke request has ignored the pause too.

    This applies only to a spec that was fully provisioned before, because the pause may be holding back an edit.
    """
    version = spec_version(admission.order.uid, admission.order.generation)
    if not any(
        revoke_request.phase is RevokePhase.RESTORING and version in revoke_request.intact
        for revoke_request in revoke_requests
    ):
        return admission
    return admission.model_copy(update={"order": admission.order.model_copy(update={"paused": "", "restoring": True})})


def with_plane_pause(admission: AdmissionResult) -> AdmissionResult:
    """Marks the order as paused if its plane is."""
    if admission.plane is None or not admission.plane.paused or admission.order.paused:
        return admission
    paused = f"Reconciliation is paused by the annotation {PAUSED} on ControlPlane {admission.plane.key}."
    return admission.model_copy(update={"order": admission.order.model_copy(update={"paused": paused})})


# -- ControlPlanes -----------------------------------------------------------------------------------------------------
# Prepares a ControlPlane for the steps of one namespace's orders.


async def plane_of_tenant(
    management: Cluster, kinds: DeclaredKinds, raw: Object, namespace: str, cluster: str
) -> ControlPlane:
    """Parses the plane without the entries about other namespaces, because the history stores each step's input.

    A plane that we serve ourselves gets the login that was probed last, in place of the login in its spec.
    """
    plane = parse_plane_for_namespace(raw, namespace, cluster)
    is_served = CONTROL_PLANE.kind in kinds.resources and kinds.manages(CONTROL_PLANE.kind, raw)
    if not is_served or not plane.external:
        return plane
    # A shared read is safe although this Lease is not watched, because each update of it is followed by a change of the
    # ControlPlane's status, which signals the orders.
    lease = await management.reads.since_scheduled(LEASE, plane.namespace, probed_login.lease_name(plane))
    return probed_login.with_verified_credential(plane, probed_login.record_from_lease(lease))


# -- revoke requests ---------------------------------------------------------------------------------------------------
# Finds the revoke requests of an order.
#
# The requests are sent after the admission was scheduled, and the watcher signals the orders after a revoke request's
# change. So no order stays admitted on an outdated read, as it could with a cache.


class RevokeRequestReader:
    def __init__(self, clusters: Clusters, kinds: DeclaredKinds, cluster_names: ClusterNames) -> None:
        self._clusters = clusters
        self._kinds = kinds
        self._cluster_names = cluster_names

    async def read(self, ref: OrderRef, order: ObservedOrder, plane: ControlPlane | None) -> list[RevokeRequest]:
        """Returns the revoke requests of the order and its namespace. A target cluster has them under each name."""
        if plane is None or ref.kind == CONTROL_PLANE.kind:
            return []
        if ref.cluster:
            return [
                revoke_request.of_plane(plane.metadata.name)
                for revoke_request in await self._read_target_revoke_requests(ref, plane)
            ]
        names = [lease_name(plane.namespace, ref.namespace, "")]
        if self._kinds[ref.kind].cutoffs and not order.was_ready:
            # An order cannot be Ready once its access is revoked, so only the others need this request.
            names.append(order_lease_name(plane.namespace, ref))
        reads = self._clusters.management.reads
        leases = await run_concurrently(*(reads.since_scheduled(LEASE, plane.namespace, name) for name in names))
        revoke_requests = filter(None, map(RevokeRequest.parse, filter(None, leases)))
        return [revoke_request.of_plane(plane.metadata.name) for revoke_request in revoke_requests]

    async def _read_target_revoke_requests(self, ref: OrderRef, plane: ControlPlane) -> list[RevokeRequest]:
        listed = await self._clusters.management.list(LEASE, plane.namespace, labels={NAMESPACE_LABEL: ref.namespace})
        parsed = filter(None, map(RevokeRequest.parse, listed["items"]))
        revoke_requests = [
            revoke_request for revoke_request in parsed if revoke_request.cluster and revoke_request.includes(ref)
        ]
        if all(revoke_request.cluster == ref.cluster for revoke_request in revoke_requests):
            return revoke_requests
        names = await self._cluster_names.of_namespace(plane.namespace, ref.namespace, ref.cluster)
        return [revoke_request for revoke_request in revoke_requests if revoke_request.cluster in names]


# -- validation --------------------------------------------------------------------------------------------------------
# Validates and parses an order, and reads what `activities.api.validation` needs to know about its past.
#
# An order belongs to the ControlPlane that its children and claims record. A tenant can name another one by editing the
# order on its own cluster, or on any cluster by removing the finalizer and creating the order again.


class OrderValidator:
    """Turns the body of an order into an `ObservedOrder` that has only valid values."""

    def __init__(
        self, clusters: Clusters, kinds: DeclaredKinds, cluster_names: ClusterNames, options: StepOptions
    ) -> None:
        self._clusters = clusters
        self._kinds = kinds
        self._cluster_names = cluster_names
        self._options = options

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
        order = with_rotation(parse_order(body, kind.finalizer, self._options.target_check), kind, body)
        return order.model_copy(update={"invalid": validated.message, "evicts": self._options.evict_pods})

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


# -- admission ---------------------------------------------------------------------------------------------------------


def _expired_at(ref: OrderRef, admission: AdmissionResult) -> datetime | None:
    """Returns the end date of the order's namespace if it has passed, and no pause delays its effect.

    A paused order waits for the revoke request, whose first pass records that the order was complete.
    """
    plane = admission.plane
    if plane is None or plane.paused or admission.order.paused or ref.kind == CONTROL_PLANE.kind:
        return None
    entry = plane.assignment(ref.namespace, ref.cluster)
    return entry.expires_at if entry and entry.has_expired(datetime.now(UTC)) else None


class OrderReadResult(NamedTuple):
    """An order as it was read, with its body and its cluster. Those two are None if the order counts as gone.

    raw              the body, for updating the order. Read its values from `admission.order`, which is validated
    revoke_requests  those that have revoked the access of only this order, while it was gone. `admission` ignores them
    """

    admission: AdmissionResult
    raw: Object | None = None
    order_cluster: Cluster | None = None
    revoke_requests: tuple[RevokeRequest, ...] = ()


class AdmissionReader:
    """Reads orders of all kinds and clusters for the shared activities."""

    def __init__(
        self, clusters: Clusters, kinds: DeclaredKinds, cluster_names: ClusterNames, options: StepOptions
    ) -> None:
        self._clusters = clusters
        self._kinds = kinds
        self._cluster_names = cluster_names
        self._validator = OrderValidator(clusters, kinds, cluster_names, options)
        self._revoke_requests = RevokeRequestReader(clusters, kinds, cluster_names)
        self._namespaces = namespaces.NamespaceUidCache()

    async def _read_order(self, ref: OrderRef) -> OrderReadResult:
        """Reads the order without its plane.

        The order counts as gone if this installation does not manage it, or manages it under another cluster name.
        """
        not_served = OrderReadResult(AdmissionResult(state=LifecycleState.GONE, unknown=True))
        if not is_addressable(ref.namespace, ref.name):
            _log.warning("skipped: no order can have this namespace and name", extra={"order": ref.workflow_id})
            return not_served
        try:
            order_cluster = await self.order_cluster(ref)
        except UnregisteredCluster as error:
            _log.info("skipped: %s", error, extra={"order": ref.workflow_id, "cluster": ref.cluster})
            return not_served
        kind = self._kinds[ref.kind]
        raw = await order_cluster.get(kind.resource, ref.namespace, ref.name)
        if raw is None:
            return OrderReadResult(AdmissionResult(state=LifecycleState.GONE))
        if not self._kinds.manages(ref.kind, raw):
            _log.info("skipped: not managed by this installation", extra={"order": ref.workflow_id})
            return not_served

        order = await self._validator.parse(ref, raw)
        oldest_name = (await self._cluster_names.names(ref, order.uid))[0]
        if oldest_name != ref.cluster:
            text = "skipped: cluster %s was first registered as %s, and the order is reconciled under that name"
            _log.info(text, ref.cluster, oldest_name, extra={"order": ref.workflow_id, "cluster": ref.cluster})
            return not_served
        state = LifecycleState.DELETING if order.deleted else LifecycleState.PRESENT
        return OrderReadResult(AdmissionResult(state=state, order=order), raw, order_cluster)

    async def read_without_gates(self, ref: OrderRef) -> AdmissionResult:
        """Reads the order and its plane."""
        admission = (await self._read_order(ref)).admission
        return admission if admission.state is LifecycleState.GONE else await self.with_plane(ref, admission)

    async def with_plane(self, ref: OrderRef, admission: AdmissionResult) -> AdmissionResult:
        try:
            plane = await self._read_plane(ref, admission.order)
        except ClusterError as error:
            if will_be_retried(error):
                raise
            return admission.model_copy(update={"trouble": str(error)})
        return with_plane_pause(admission.model_copy(update={"plane": plane}))

    async def read_with_gates(self, ref: OrderRef) -> OrderReadResult:
        """Reads the order. Unless it is deleted, also reads its plane and revoke requests, and runs the gates."""
        admission, raw, order_cluster, _ = await self._read_order(ref)
        if raw is None or order_cluster is None or admission.state is LifecycleState.DELETING:
            return OrderReadResult(admission, raw, order_cluster)
        kind = self._kinds[ref.kind]
        order = admission.order
        if gate := gates.check_cluster_name(ref) or gates.check_order_name(ref):
            return OrderReadResult(self._rejected(ref, admission, gate), raw, order_cluster)
        try:
            admission = admission.model_copy(update={"plane": await self._read_plane(ref, order)})
            # Skip these reads if the namespace is not assigned. Such an order is frozen, and must
            # not cause more requests.
            revoke_requests: list[RevokeRequest] = []
            plane = admission.plane
            if kind.check_assignment(ref, order.plane_key, plane) is None:
                reads: list[Any] = await run_concurrently(
                    self._revoke_requests.read(ref, order, plane),
                    self._namespace_uid(ref, order, order_cluster),
                    self._validator.confirm_plane(ref, raw, order, plane),
                )
                revoke_requests, namespace_uid, order = reads
                if order.plane_key != admission.order.plane_key:
                    # The platform steps run for an invalid order too, and must apply its own ControlPlane's rules.
                    plane = await self._read_plane(ref, order)
                order = order.model_copy(update={"namespace_uid": namespace_uid})
                plane = await self._validator.plane_for(ref, order, plane)
                admission = admission.model_copy(update={"order": order, "plane": plane})
        except ClusterError as error:
            if will_be_retried(error):
                raise
            return OrderReadResult(admission.model_copy(update={"trouble": str(error)}), raw, order_cluster)
        admission = self._apply_gates(
            ref, admission, [revoke_request for revoke_request in revoke_requests if not revoke_request.order]
        )
        own = tuple(
            revoke_request for revoke_request in revoke_requests if revoke_request.order and revoke_request.is_closed
        )
        return OrderReadResult(admission, raw, order_cluster, own)

    async def _namespace_uid(self, ref: OrderRef, order: ObservedOrder, order_cluster: Cluster) -> str:
        """Returns the uid for the owner reference of a delivered Secret, and for the record of a new order."""
        kind = self._kinds[ref.kind]
        if not kind.delivers_secret and (order.was_ready or not kind.identity.fixed_children):
            return ""
        return await self._namespaces.uid(order_cluster, ref, order.uid)

    def _apply_gates(
        self, ref: OrderRef, admission: AdmissionResult, revoke_requests: list[RevokeRequest]
    ) -> AdmissionResult:
        """Runs the gates, and sets `refused` for the first that fails."""
        kind = self._kinds[ref.kind]
        closed = next((revoke_request for revoke_request in revoke_requests if revoke_request.is_closed), None)
        if revoked := gates.check_not_revoked(ref, closed, _expired_at(ref, admission)):
            return self._rejected(ref, admission, revoked)
        gate = gates.check_spec(admission.order.invalid) or kind.check_assignment(
            ref, admission.order.plane_key, admission.plane
        )
        if gate is None and admission.plane is not None:
            # Apply the ControlPlane's gates and pause only to an assigned namespace, because they would reveal to other
            # namespaces that the ControlPlane exists.
            gate = kind.check_gates(admission.plane)
            admission = with_plane_pause(with_lifted_pause(admission, revoke_requests))
        return admission if gate is None else self._rejected(ref, admission, gate)

    def _rejected(self, ref: OrderRef, admission: AdmissionResult, gate: gates.GateFailure) -> AdmissionResult:
        kind = self._kinds[ref.kind]
        return with_refusal(kind, ref, admission, gate, kind.rejection_verdicts(admission.order.spec, gate))

    async def order_cluster(self, ref: OrderRef) -> Cluster:
        try:
            return await self._clusters.get(ref.cluster)
        except BadKubeconfig as error:
            raise ApplicationError(str(error), type="BadKubeconfig", non_retryable=True) from None

    async def _read_plane(self, ref: OrderRef, order: ObservedOrder) -> ControlPlane | None:
        namespace, _, name = order.plane_key.partition("/")
        if not is_addressable(namespace, name):
            # The CRDs accept any text as the name, and it must not change the path of the request.
            return None
        management = self._clusters.management
        raw = await management.reads.since_scheduled(CONTROL_PLANE, namespace, name)
        if not raw:
            return None
        if ref.kind == CONTROL_PLANE.kind:
            return parse_plane_for_namespace(raw, ref.namespace, ref.cluster)
        return await plane_of_tenant(management, self._kinds, raw, ref.namespace, ref.cluster)


def with_refusal(
    kind: OrderKind, ref: OrderRef, admission: AdmissionResult, gate: gates.GateFailure, verdicts: tuple[Verdict, ...]
) -> AdmissionResult:
    """Sets `refused` to the verdicts of a failed gate, and to those of the conditions that wait for it."""
    waiting = kind.waiting_verdicts(StepInput(ref=ref, order=admission.order, plane=admission.plane), gate)
    return admission.model_copy(update={"refused": verdicts + waiting})
