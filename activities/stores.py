"""Whether External Secrets can still take back what it has pushed.

The API server is asked for the store. External Secrets' own message is no proof: it ends in "not found" as well when
the store exists and lacks its client certificate, and it stays when a store comes back.
"""

from __future__ import annotations

from collections.abc import Iterable

from activities import namespaces
from activities.cluster import Cluster
from workflows.api.kinds import SECRET_STORE, STORE_KINDS
from workflows.api.korc import KorcObject
from workflows.api.meta import find


async def lost(cluster: Cluster, pushes: Iterable[KorcObject], *, last: bool = False) -> frozenset[str]:
    """The names of those PushSecrets that nobody can take back any more.

    last  nobody will ask again. So it counts that the namespace is being deleted, and will take the store along
    """
    return frozenset({push.metadata.name for push in pushes if await _lost(cluster, push, last)})


async def _lost(cluster: Cluster, push: KorcObject, last: bool) -> bool:
    namespace = push.metadata.namespace
    for ref in push.spec.get("secretStoreRefs") or ():
        kind = STORE_KINDS.get(ref.get("kind") or SECRET_STORE.kind)
        if kind is None or not ref.get("name"):
            return False  # only External Secrets can tell which stores these are
        if await cluster.get(kind, namespace if kind is SECRET_STORE else None, ref["name"]) is not None:
            # What the store logs in with is gone as well, and cannot be made anew there.
            ready = find(push.status.conditions, "Ready")
            missing = ready is not None and ready.status != "True" and "not found" in ready.message
            return (last or missing) and await _terminating(cluster, namespace)
    return True


async def _terminating(cluster: Cluster, namespace: str) -> bool:
    """Whether the namespace is being deleted: then nothing can be created there any more."""
    found = await namespaces.read(cluster, namespace)
    return found is not None and "deletionTimestamp" in found["metadata"]
