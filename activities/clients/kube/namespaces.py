"""Reads namespaces: the uid for owner references, and the deletion state."""

from __future__ import annotations

from activities.clients.errors import ClusterError
from activities.clients.kube.cluster import ClusterReader, Object
from workflows.api.kinds import NAMESPACE, Kind

_MOST = 10_000


async def read(cluster: ClusterReader, name: str) -> Object | None:
    """The namespace, or None if it is absent or forbidden, as on a cluster registered with older RBAC rules."""
    try:
        return await cluster.get(NAMESPACE, None, name)
    except ClusterError as error:
        if error.status == 403:
            return None
        raise


async def is_gone(cluster: ClusterReader, name: str) -> bool:
    """True if the namespace does not exist. False if reading it is forbidden.

    Objects outlive a force-deleted namespace. They can still be read and deleted, but older versions of
    Kubernetes reject every update with 404.
    """
    try:
        return await cluster.get(NAMESPACE, None, name) is None
    except ClusterError as error:
        if error.status == 403:
            return False
        raise


async def has_outlived_namespace(cluster: ClusterReader, kind: Kind, namespace: str, name: str) -> bool:
    """True if the object still exists although its namespace is gone, as after the namespace was force-deleted."""
    if not await is_gone(cluster, namespace):
        return False
    # The object is read last, because a normal deletion removes it before the namespace.
    return await cluster.get(kind, namespace, name) is not None


class NamespaceUidCache:
    """Caches the uid of each order's namespace. An order never moves, so one read is enough."""

    def __init__(self) -> None:
        self._uids: dict[str, str] = {}

    async def uid(self, cluster: ClusterReader, name: str, order: str) -> str:
        """The namespace's uid, cached under the order's uid. Empty if the namespace cannot be read."""
        if order not in self._uids:
            namespace = await read(cluster, name)
            if namespace is None:
                return ""
            if len(self._uids) >= _MOST:
                self._uids.clear()
            self._uids[order] = str(namespace["metadata"]["uid"])
        return self._uids[order]
