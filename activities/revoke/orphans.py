"""Checks whether the revoke request of a single order may begin, and whether it is still needed.

The watcher requests such a revoke request when an order's children have had no order for ten minutes
(`watcher.periodic.orphans`). Its caches prove nothing, so the first pass begins only after the order's own cluster has
answered. From then on the Lease stops any order of that name, until its admission undoes the revoke request.

An order that is denied the children, as in a later namespace of the same name, does not count as their order. That
follows from their record (`activities.api.orders.origin`), and never from a status.
"""

import logging

from activities.api.children.naming import prefix_claim_name
from activities.api.kubernetes.kinds import LEASE, NAMESPACE
from activities.api.kubernetes.meta import Meta
from activities.api.orders.declaration import OrderKind
from activities.api.orders.identity import OrderRef, plane_of
from activities.api.orders.origin import Origin
from activities.api.planes.controlplane import is_paused
from activities.api.revoke.request import NAMESPACE_LABEL, RevokeRequest
from activities.clients.errors import ClusterError
from activities.clients.kube import namespaces
from activities.clients.kube.cluster import ClusterReader
from activities.clients.kube.clusters import BadKubeconfig, ClusterReaders, UnregisteredCluster
from activities.revoke.orders import find_orders

_log = logging.getLogger(__name__)


async def is_needed(clusters: ClusterReaders, kind: OrderKind, revoke_request: RevokeRequest) -> bool:
    """False if the order has no children left, or if the revoke request has not begun and the order may exist."""
    found = await find_orders(clusters.management, kind, revoke_request, with_traces=True)
    if not (found.orders or found.unlisted):
        return False
    if revoke_request.report is not None:
        return True
    assert revoke_request.order_ref is not None, "only the request for a single order is checked"
    labelled = [
        revoke_request.order_ref.model_copy(update={"cluster": name}) for name in sorted(revoke_request.cluster_names)
    ]
    records = [await read_record(clusters.management, kind, ref, revoke_request.plane_namespace) for ref in labelled]
    for name in sorted(revoke_request.cluster_names):
        try:
            if not await _is_abandoned(await clusters.get(name), kind, revoke_request, list(filter(None, records))):
                return False
        except UnregisteredCluster:
            # A previous name of the cluster need not be registered any more.
            if name == revoke_request.cluster:
                return False
        except (ClusterError, BadKubeconfig) as error:
            text = "the access is not revoked, because the order may still exist: %s"
            _log.warning(text, error, extra={"order": revoke_request.order_ref.workflow_id})
            return False
    return True


async def read_record(management: ClusterReader, kind: OrderKind, ref: OrderRef, plane_namespace: str) -> Origin | None:
    """Returns the record of the children that have this order in their labels."""
    marks = kind.marks(ref, "")
    lease = await management.get(LEASE, plane_namespace, prefix_claim_name(marks.prefix))
    return Origin.of(lease) if lease and marks.owns(Meta.model_validate(lease["metadata"])) else None


async def is_denied(cluster: ClusterReader, record: Origin, namespace: str, uid: str, *, names_plane: bool) -> bool:
    """True if the order with this UID cannot take over the recorded children.

    names_plane  its ControlPlane is in the children's namespace
    """
    if record.order_uid == uid:
        return False
    if record.order_uid and not names_plane:
        return True
    found = (await namespaces.identify(cluster, namespace)).uid
    return bool(found) and (record.namespace_uid not in ("", found) or record.rejected_uid == found)


async def _is_abandoned(
    cluster: ClusterReader, kind: OrderKind, revoke_request: RevokeRequest, records: list[Origin]
) -> bool:
    """True if the cluster reports that no order manages the children, or that only a pause blocks their teardown."""
    ref = revoke_request.order_ref
    assert ref is not None, "only the request for a single order is checked"
    raw = await cluster.get(kind.resource, ref.namespace, ref.name)
    if raw is None:
        return True
    order = Meta.model_validate(raw["metadata"])
    names_plane = plane_of(raw)[0] == revoke_request.plane_namespace
    denials = [await is_denied(cluster, each, ref.namespace, order.uid, names_plane=names_plane) for each in records]
    if denials and all(denials):
        return True
    if order.deletion_timestamp is None:
        return False
    if kind.finalizer not in order.finalizers:
        return True
    if not is_paused(order.annotations):
        return False
    namespace = await cluster.get(NAMESPACE, None, ref.namespace)
    deleted_at = Meta.model_validate(namespace["metadata"]).deletion_timestamp if namespace else revoke_request.since
    return deleted_at is not None and deleted_at <= revoke_request.since


async def related_revoke_requests(management: ClusterReader, revoke_request: RevokeRequest) -> list[RevokeRequest]:
    """Returns the other revoke requests that now revoke access in this namespace, under any name of its cluster."""
    listed = await management.list(
        LEASE, revoke_request.plane_namespace, labels={NAMESPACE_LABEL: revoke_request.namespace}
    )
    others = (each for each in map(RevokeRequest.parse, listed["items"]) if each and each.uid != revoke_request.uid)
    return [other for other in others if other.is_closed and other.cluster in revoke_request.cluster_names]
