"""Checks that the product and K-ORC are stopped, and makes the product check every order at its next start."""

from __future__ import annotations

from activities.clients.errors import ClusterError
from activities.clients.kube.cluster import Cluster, Object
from worker.checks import observe_lease_renewal
from worker.cli.cluster import workloads
from workflows.api.kinds import LEASE
from workflows.reconcile.naming import CHECKPOINT_LEASE, WATCHER_LEASE


async def find_running_operator(cluster: Cluster, namespace: str) -> str:
    """Names the product or a K-ORC that is still running. Empty if neither is seen."""
    for lease in await _leases(cluster, namespace, WATCHER_LEASE):
        its_namespace = lease["metadata"]["namespace"]
        holder, is_renewed = await observe_lease_renewal(cluster, its_namespace, WATCHER_LEASE)
        if is_renewed:
            return f"c5c3-orders is running: {holder} is renewing the Lease {its_namespace}/{WATCHER_LEASE}"
    for workload in await workloads.read(cluster):
        if workload.image == workloads.KORC_IMAGE and (workload.replicas or workload.pods):
            return f"K-ORC is running: {workload.title} has replicas"
    return ""


async def delete_checkpoints(cluster: Cluster, namespace: str) -> None:
    """A snapshot has a checkpoint that matches its orders, so the watcher would take them all for checked."""
    for lease in await _leases(cluster, namespace, CHECKPOINT_LEASE):
        meta = lease["metadata"]
        await cluster.delete(LEASE, meta["namespace"], meta["name"], meta["uid"])


async def _leases(cluster: Cluster, namespace: str, name: str) -> list[Object]:
    """Returns the Leases of this name in all namespaces, or without that right the one in `namespace`."""
    try:
        return list((await cluster.list(LEASE, name=name))["items"])
    except ClusterError as error:
        if error.status != 403:
            raise
    lease = await cluster.get(LEASE, namespace, name)
    return [lease] if lease else []
