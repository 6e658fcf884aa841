"""Reads the ControlPlane's secret store, keeps it usable, and determines whether pushed data can still be deleted.

The store and its credentials are read from the API server, because a PushSecret's message is unreliable. Its wording
differs between versions of External Secrets, and it remains after a store is restored.
"""

from contextlib import suppress
from datetime import timedelta

from activities.api.children.model import Child
from activities.api.children.removal import RemovalDecision
from activities.api.kubernetes.kinds import PUSH_SECRET, SECRET_STORE, STORE_KINDS
from activities.api.kubernetes.meta import find_condition, is_condition_true
from activities.api.orders import gates
from activities.api.planes.openbao import PLANE_NAME, PLANE_NAMESPACE
from activities.api.steps.decision import Observed, parse_child, reference
from activities.clients.errors import Conflict, NotServed
from activities.clients.kube import namespaces
from activities.clients.kube.cluster import ClusterReader, Object
from activities.delivery.external_secrets import (
    EXTERNAL_SECRETS,
    PUSHES,
    STORE_GRACE,
    credentials_of,
    describe_deleted,
    describe_recheck,
    overdue_pushes,
    unblock_store_deletion,
)
from activities.engine.context import StepContext
from activities.engine.projection import Projection
from activities.engine.steps import implements


async def store_fault(ctx: StepContext, namespace: str) -> str:
    """Returns why the ControlPlane's store cannot be used in this namespace, or an empty string if it is ready."""
    ref = ctx.plane.store_ref
    kind = STORE_KINDS.get(ref["kind"])
    if kind is None:
        return f"ControlPlane {ctx.plane.key} references a secret store of unknown kind {ref['kind']!r}."
    named = f"{kind.kind} {namespace}/{ref['name']}" if kind is SECRET_STORE else f"{kind.kind} {ref['name']}"
    try:
        store = await _read_store(ctx, namespace)
    except NotServed:
        return f"{named} does not exist, because External Secrets is not installed."
    if store is None:
        return f"{named} does not exist."
    # Check for deletion before readiness, because External Secrets stops updating the status of a terminating store.
    if store.deleting:
        return f"{named} {describe_deleted(store)}"
    if is_condition_true(store.status.conditions, "Ready"):
        return ""
    ready = find_condition(store.status.conditions, "Ready")
    if ready is None:
        return f"{named} is not ready (External Secrets has not reported on it yet)."
    fault = f"{named} is not ready (External Secrets: {ready.reason}: {ready.message})."
    return fault if _is_own_store(ctx, store) else f"{fault} {describe_recheck(store)}"


async def backup_fault(ctx: StepContext) -> str:
    """Returns why an optional backup cannot be made. It is empty if the store is ready, or backups are off."""
    if not ctx.options.backup:
        return ""
    fault = await store_fault(ctx, ctx.plane.namespace)
    if fault and await _is_missing(ctx, ctx.plane.namespace):
        fault += f" To run without OpenBao, the platform team must disable backups ({gates.NO_BACKUP})."
    return fault


async def _is_missing(ctx: StepContext, namespace: str) -> bool:
    try:
        return await _read_store(ctx, namespace) is None
    except NotServed:
        return True


async def is_being_deleted(ctx: StepContext, namespace: str) -> bool:
    store = await _read_store(ctx, namespace)
    return store is not None and store.deleting


async def help_store_recover(ctx: StepContext, namespace: str) -> None:
    """Helps the ControlPlane's secret store in this namespace to become usable again.

    If the store is being deleted, the order's PushSecret stops blocking that deletion. If it is failing, External
    Secrets is woken. A kind's first step calls this, because its delivery step is skipped while another condition is
    False.
    """
    try:
        store = await _read_store(ctx, namespace)
    except NotServed:
        return
    if store is None:
        return
    if store.deleting:
        await _unblock_store_deletion(ctx, namespace)
    elif _is_own_store(ctx, store):
        await _trigger_store_recheck(ctx, store)


async def _read_store(ctx: StepContext, namespace: str) -> Child | None:
    """Reads the ControlPlane's store. Steps that run at about the same time share the request."""
    ref = ctx.plane.store_ref
    kind = STORE_KINDS.get(ref["kind"])
    if kind is None:
        return None
    raw = await ctx.management.reads.since_scheduled(kind, namespace if kind is SECRET_STORE else None, ref["name"])
    return parse_child(kind, raw) if raw else None


def _is_own_store(ctx: StepContext, store: Child) -> bool:
    """True if c5c3-orders has created this store for the ControlPlane. It never writes to any other store."""
    plane = ctx.plane.metadata
    labels = {PLANE_NAME: plane.name, PLANE_NAMESPACE: plane.namespace}
    return bool(ctx.options.openbao_url) and labels.items() <= store.metadata.labels.items()


async def _unblock_store_deletion(ctx: StepContext, namespace: str) -> None:
    if ctx.plane.metadata.deletion_timestamp or await _is_terminating(ctx.management, namespace):
        # Keep blocking the store's deletion. The store would not be recreated, and the orders' teardowns need it to
        # delete their backups.
        return
    body = reference(PUSH_SECRET, namespace, f"{ctx.marks.prefix}backup")

    def decide(observed: Observed) -> RemovalDecision:
        push_secret = observed.get(body)
        if push_secret is None or not ctx.marks.owns(push_secret.metadata):
            return RemovalDecision()
        return RemovalDecision(writes=unblock_store_deletion(push_secret))

    async with await ctx.projection() as projection:
        await projection.get(body)
        decision = await projection.drive(decide)
        if decision.writes:
            ctx.note_skipped_write()


async def _trigger_store_recheck(ctx: StepContext, store: Child) -> None:
    """Makes External Secrets check a failing store again. Of all orders that wait for it, the first one writes."""
    observed = (await ctx.projection()).observed
    if EXTERNAL_SECRETS.is_retried(store, observed.now):
        ctx.retries.in_progress = True
    for next_write in EXTERNAL_SECRETS.wake(store, observed, is_teardown=False):
        if ctx.read_only:
            ctx.note_skipped_write()
            continue
        meta = {**next_write.body["metadata"], "resourceVersion": store.metadata.resource_version}
        with suppress(Conflict):
            await ctx.writer.patch(*next_write.key, {"metadata": meta})


@implements(PUSHES)
async def mark_stranded_push_secrets(ctx: StepContext, projection: Projection) -> None:
    """Marks the order's deleted PushSecrets whose copy in OpenBao can no longer be deleted."""
    # Without the ControlPlane this check is not repeated, so skip the grace period in which the store could return.
    last = ctx.plane_is_gone
    for push_secret in overdue_pushes(ctx.marks, projection.observed, timedelta() if last else STORE_GRACE):
        if await is_stranded(ctx.management, push_secret, is_final_check=last):
            projection.mark_stranded(push_secret)


async def is_stranded(cluster: ClusterReader, push_secret: Child, *, is_final_check: bool = False) -> bool:
    """True if the PushSecret can never delete its copy, because its store is gone or can never work again.

    is_final_check  this is the final check, so any store in a terminating namespace counts as gone
    """
    namespace = push_secret.metadata.namespace
    for ref in push_secret.spec.get("secretStoreRefs") or ():
        kind = STORE_KINDS.get(ref.get("kind") or SECRET_STORE.kind)
        if kind is None or not ref.get("name"):
            # Only External Secrets can resolve this reference, so assume that the store still exists.
            return False
        if store := await cluster.get(kind, namespace if kind is SECRET_STORE else None, ref["name"]):
            if not await _is_terminating(cluster, namespace):
                return False
            # Missing credentials cannot be recreated in a terminating namespace.
            return is_final_check or await _lacks_credentials(cluster, store, namespace)
    return True


async def _lacks_credentials(cluster: ClusterReader, store: Object, namespace: str) -> bool:
    """True if the store needs a Secret or ServiceAccount in this namespace that does not exist."""
    for kind, name in credentials_of(store, namespace):
        if await cluster.get(kind, namespace, name) is None:
            return True
    return False


async def _is_terminating(cluster: ClusterReader, namespace: str) -> bool:
    """True if the namespace is being deleted, so that nothing can be created in it."""
    raw = await namespaces.read(cluster, namespace)
    return raw is not None and "deletionTimestamp" in raw["metadata"]
