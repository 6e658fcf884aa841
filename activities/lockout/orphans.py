"""Checks whether the lockout of a single order may begin, and whether it is still needed.

The watcher requests such a lockout when an order's children have had no order for ten minutes
(`watcher.queue.orphans`). Its caches prove nothing, so the first pass begins only after the order's own cluster has
answered. From then on the Lease stops any order of that name, until its admission undoes the lockout.

An order that is denied the children, as in a later namespace of the same name, does not count as their order. That
follows from their record (`activities.api.origin`), and never from a status.
"""

import logging

from activities.api.controlplane import is_paused
from activities.api.declaration import OrderKind
from activities.api.kinds import LEASE, NAMESPACE
from activities.api.lockout import NAMESPACE_LABEL, Lockout
from activities.api.meta import Meta
from activities.api.naming import prefix_claim_name
from activities.api.order import OrderRef, plane_of
from activities.api.origin import Origin
from activities.clients.errors import ClusterError
from activities.clients.kube import namespaces
from activities.clients.kube.cluster import ClusterReader
from activities.clients.kube.clusters import BadKubeconfig, ClusterReaders, UnregisteredCluster
from activities.lockout.owners import find_orders

_log = logging.getLogger(__name__)


async def is_needed(clusters: ClusterReaders, kind: OrderKind, lockout: Lockout) -> bool:
    """False if the order has no children left, or if the lockout has not begun and the order may exist."""
    found = await find_orders(clusters.management, kind, lockout, with_traces=True)
    if not (found.orders or found.unlisted):
        return False
    if lockout.report is not None:
        return True
    assert lockout.order_ref is not None, "only the lockout of a single order is checked"
    labelled = [lockout.order_ref.model_copy(update={"cluster": name}) for name in sorted(lockout.cluster_names)]
    records = [await read_record(clusters.management, kind, ref, lockout.plane_namespace) for ref in labelled]
    for name in sorted(lockout.cluster_names):
        try:
            if not await _is_abandoned(await clusters.get(name), kind, lockout, list(filter(None, records))):
                return False
        except UnregisteredCluster:
            # A previous name of the cluster need not be registered any more.
            if name == lockout.cluster:
                return False
        except (ClusterError, BadKubeconfig) as error:
            text = "the access is not revoked, because the order may still exist: %s"
            _log.warning(text, error, extra={"order": lockout.order_ref.workflow_id})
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


async def _is_abandoned(cluster: ClusterReader, kind: OrderKind, lockout: Lockout, records: list[Origin]) -> bool:
    """True if the cluster reports that no order manages the children, or that only a pause blocks their teardown."""
    ref = lockout.order_ref
    assert ref is not None, "only the lockout of a single order is checked"
    raw = await cluster.get(kind.resource, ref.namespace, ref.name)
    if raw is None:
        return True
    order = Meta.model_validate(raw["metadata"])
    names_plane = plane_of(raw)[0] == lockout.plane_namespace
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
    deleted_at = Meta.model_validate(namespace["metadata"]).deletion_timestamp if namespace else lockout.since
    return deleted_at is not None and deleted_at <= lockout.since


async def related_lockouts(management: ClusterReader, lockout: Lockout) -> list[Lockout]:
    """Returns the other lockouts that now revoke access in this namespace, under any name of its cluster."""
    listed = await management.list(LEASE, lockout.plane_namespace, labels={NAMESPACE_LABEL: lockout.namespace})
    others = (each for each in map(Lockout.parse, listed["items"]) if each and each.uid != lockout.uid)
    return [other for other in others if other.is_closed and other.cluster in lockout.cluster_names]
