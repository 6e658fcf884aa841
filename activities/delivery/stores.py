"""Determines whether External Secrets can still delete the data that it has pushed.

The store is read from the API server, because External Secrets' message is unreliable. It also ends in "not found" if
the store only lacks its client certificate, and it remains after a store is restored.
"""

from __future__ import annotations

from collections.abc import Iterable

from activities.clients.kube import namespaces
from activities.clients.kube.cluster import Cluster
from workflows.api.child import KorcObject
from workflows.api.kinds import SECRET_STORE, STORE_KINDS
from workflows.api.meta import find


async def lost(cluster: Cluster, pushes: Iterable[KorcObject], *, last: bool = False) -> frozenset[str]:
    """The names of the PushSecrets whose data can no longer be deleted.

    last  this is the final check, so a store in a terminating namespace counts as gone
    """
    return frozenset({push.metadata.name for push in pushes if await _lost(cluster, push, last)})


async def _lost(cluster: Cluster, push: KorcObject, last: bool) -> bool:
    namespace = push.metadata.namespace
    for ref in push.spec.get("secretStoreRefs") or ():
        kind = STORE_KINDS.get(ref.get("kind") or SECRET_STORE.kind)
        if kind is None or not ref.get("name"):
            return False  # only External Secrets can resolve this reference
        if await cluster.get(kind, namespace if kind is SECRET_STORE else None, ref["name"]) is not None:
            # The store exists, but its missing credentials cannot be re-created in a terminating namespace.
            ready = find(push.status.conditions, "Ready")
            missing = ready is not None and ready.status != "True" and "not found" in ready.message
            return (last or missing) and await _terminating(cluster, namespace)
    return True


async def _terminating(cluster: Cluster, namespace: str) -> bool:
    """True if the namespace is being deleted, so that nothing can be created in it."""
    found = await namespaces.read(cluster, namespace)
    return found is not None and "deletionTimestamp" in found["metadata"]
