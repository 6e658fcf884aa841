"""Checks whether the lockout of a single order may begin, and whether it is still needed.

The watcher requests such a lockout when an order's children have had no order for ten minutes
(`watcher.queue.orphans`). Its caches prove nothing, so the first pass begins only after the order's own cluster has
answered. From then on the Lease stops any order of that name, until its admission undoes the lockout.
"""

import logging

from activities.api.controlplane import is_paused
from activities.api.declaration import OrderKind
from activities.api.kinds import LEASE, NAMESPACE
from activities.api.lockout import NAMESPACE_LABEL, Lockout
from activities.api.meta import Meta
from activities.api.order import OrderRef
from activities.clients.errors import ClusterError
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
    for name in sorted(lockout.cluster_names):
        try:
            if not await _is_abandoned(await clusters.get(name), kind, lockout.order_ref, lockout):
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


async def _is_abandoned(cluster: ClusterReader, kind: OrderKind, ref: OrderRef, lockout: Lockout) -> bool:
    """True if the cluster reports that no order manages the children, or that only a pause blocks their teardown."""
    raw = await cluster.get(kind.resource, ref.namespace, ref.name)
    if raw is None:
        return True
    order = Meta.model_validate(raw["metadata"])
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
