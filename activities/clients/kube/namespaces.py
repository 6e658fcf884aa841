"""Reads namespaces: the uid for owner references, and the deletion state."""

import re

from activities.api.kubernetes.kinds import NAMESPACE, Kind
from activities.api.orders.identity import OrderRef
from activities.api.orders.origin import NamespaceIdentity
from activities.api.text.times import parse_rfc3339
from activities.clients.errors import ClusterError
from activities.clients.kube.cluster import ClusterReader, Object

_MOST = 10_000
_UID = re.compile("[-0-9A-Za-z]{1,64}")


async def read(cluster: ClusterReader, name: str) -> Object | None:
    """The namespace, or None if it is absent or forbidden, as on a cluster registered with older RBAC rules."""
    try:
        return await cluster.get(NAMESPACE, None, name)
    except ClusterError as error:
        if error.status == 403:
            return None
        raise


async def identify(cluster: ClusterReader, name: str) -> NamespaceIdentity:
    """Reads the namespace's uid and age. A malformed uid counts as unreadable, because a tenant may have written it."""
    meta = (await read(cluster, name) or {}).get("metadata") or {}
    uid = meta.get("uid")
    if not isinstance(uid, str) or not _UID.fullmatch(uid):
        return NamespaceIdentity()
    return NamespaceIdentity(uid, parse_rfc3339(str(meta.get("creationTimestamp"))))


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
        self._uids: dict[tuple[str, str, str], str] = {}

    async def uid(self, cluster: ClusterReader, ref: OrderRef, order_uid: str) -> str:
        """Returns the uid of the order's namespace. It is empty if the namespace cannot be read."""
        # The order's uid alone is no key, because the administrator of a target cluster can copy it.
        key = (ref.cluster, ref.namespace, order_uid)
        if key not in self._uids:
            namespace = await identify(cluster, ref.namespace)
            if not namespace.uid:
                return ""
            if len(self._uids) >= _MOST:
                self._uids.clear()
            self._uids[key] = namespace.uid
        return self._uids[key]
