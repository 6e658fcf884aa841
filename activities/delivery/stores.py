"""Determines whether External Secrets can still delete the data that it has pushed.

The store is read from the API server, because External Secrets' message is unreliable. It also ends in "not found" if
the store only lacks its client certificate, and it remains after a store is restored.
"""

from __future__ import annotations

from datetime import timedelta

from activities.clients.kube import namespaces
from activities.clients.kube.cluster import Cluster
from activities.projection.projection import Projection
from activities.step.context import StepContext
from activities.step.functions import implements
from workflows.api.child import Child
from workflows.api.kinds import SECRET_STORE, STORE_KINDS
from workflows.api.meta import find
from workflows.delivery.removal import PUSHES, STORE_GRACE, overdue_pushes


@implements(PUSHES)
async def find_stranded(ctx: StepContext, projection: Projection) -> None:
    """Marks the PushSecrets whose data can no longer be deleted. Without the plane there is no later check."""
    last = ctx.plane_is_gone
    for push in overdue_pushes(ctx.marks, projection.seen, timedelta() if last else STORE_GRACE):
        if await is_stranded(ctx.management, push, last=last):
            projection.mark_stranded(push)


async def is_stranded(cluster: Cluster, push: Child, *, last: bool = False) -> bool:
    """`last` is True for the final check, in which a store in a terminating namespace counts as gone."""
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
