"""Reads an order with its ControlPlane and lockouts, and runs the gates that decide whether its steps may start."""

from __future__ import annotations

import logging
from typing import Any, NamedTuple

from temporalio.exceptions import ApplicationError

from activities.clients.errors import ClusterError
from activities.clients.kube import namespaces
from activities.clients.kube.cluster import Cluster, Object
from activities.clients.kube.clusters import BadKubeconfig, Clusters, UnregisteredCluster
from activities.orders.cluster_names import ClusterNames
from activities.orders.lockouts import LockoutReader
from activities.orders.parsing import with_lifted_pause, with_plane_pause
from activities.orders.planes import plane_of_tenant
from activities.orders.validation import OrderValidator
from activities.step.errors import will_be_retried
from activities.step.options import StepOptions
from workflows.api.controlplane import ControlPlane, parse_plane_for_namespace
from workflows.api.kinds import CONTROL_PLANE
from workflows.api.lockout import Lockout
from workflows.api.validation.order import is_addressable
from workflows.declaration.kind import OrderKind, Registry
from workflows.reconcile import gates
from workflows.reconcile.concurrency import run_concurrently
from workflows.reconcile.order import OrderRef
from workflows.reconcile.payloads import (
    AdmissionResult,
    LifecycleState,
    ObservedOrder,
    StepInput,
)
from workflows.reconcile.verdict import Verdict

_log = logging.getLogger(__name__)


class OrderReadResult(NamedTuple):
    """An order as it was read, with its body and its cluster. Those two are None if the order counts as gone.

    raw  the body, for updating the order. Read its values from `admission.order`, which is validated on any cluster
    """

    admission: AdmissionResult
    raw: Object | None = None
    order_cluster: Cluster | None = None


class AdmissionReader:
    """Reads orders of all kinds and clusters for the shared activities."""

    def __init__(self, clusters: Clusters, kinds: Registry, cluster_names: ClusterNames, options: StepOptions) -> None:
        self._clusters = clusters
        self._kinds = kinds
        self._cluster_names = cluster_names
        self._validator = OrderValidator(clusters, kinds, cluster_names, options.target_check)
        self._lockouts = LockoutReader(clusters, cluster_names)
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
        if admission.state is LifecycleState.GONE:
            return admission
        try:
            plane = await self._read_plane(ref, admission.order)
        except ClusterError as error:
            if will_be_retried(error):
                raise
            return admission.model_copy(update={"trouble": str(error)})
        return with_plane_pause(admission.model_copy(update={"plane": plane}))

    async def read_with_gates(self, ref: OrderRef) -> OrderReadResult:
        """Reads the order. Unless it is deleted, also reads its plane and lockouts, and runs the gates."""
        admission, raw, order_cluster = await self._read_order(ref)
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
            lockouts: list[Lockout] = []
            plane = admission.plane
            if kind.check_assignment(ref, order.plane_key, plane) is None:
                reads: list[Any] = await run_concurrently(
                    self._lockouts.read(ref, plane),
                    self._namespace_uid(ref, order, order_cluster),
                    self._validator.confirm_plane(ref, raw, order, plane),
                )
                lockouts, namespace_uid, order = reads
                order = order.model_copy(update={"namespace_uid": namespace_uid})
                plane = await self._validator.plane_for(ref, order, plane)
                admission = admission.model_copy(update={"order": order, "plane": plane})
        except ClusterError as error:
            if will_be_retried(error):
                raise
            return OrderReadResult(admission.model_copy(update={"trouble": str(error)}), raw, order_cluster)
        admission = self._apply_gates(ref, admission, lockouts)
        if order.invalid:
            # Withhold the ControlPlane, because an order gets its finalizer only if its ControlPlane allows it.
            admission = admission.model_copy(update={"plane": None})
        return OrderReadResult(admission, raw, order_cluster)

    async def _namespace_uid(self, ref: OrderRef, order: ObservedOrder, order_cluster: Cluster) -> str:
        """Returns the uid for the owner reference of a delivered Secret, and for the record of a new order."""
        kind = self._kinds[ref.kind]
        if not kind.delivers_secret and (order.was_ready or not kind.identity.fixed_children):
            return ""
        return await self._namespaces.uid(order_cluster, ref, order.uid)

    def _apply_gates(self, ref: OrderRef, admission: AdmissionResult, lockouts: list[Lockout]) -> AdmissionResult:
        """Runs the gates, and sets `refused` for the first that fails."""
        kind = self._kinds[ref.kind]
        if closed := next((lockout for lockout in lockouts if lockout.is_closed), None):
            return self._rejected(ref, admission, gates.access_revoked_failure(ref, closed))
        gate = gates.check_spec(admission.order.invalid) or kind.check_assignment(
            ref, admission.order.plane_key, admission.plane
        )
        if gate is None and admission.plane is not None:
            # Apply the ControlPlane's gates and pause only to an assigned namespace, because they would reveal to other
            # namespaces that the ControlPlane exists.
            gate = kind.check_gates(admission.plane)
            admission = with_plane_pause(with_lifted_pause(admission, lockouts))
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
