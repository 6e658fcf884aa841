"""The activity that evicts the pods with a replaced credential. `decide` chooses them."""

import logging
import random
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager, suppress
from datetime import UTC, datetime, timedelta

from temporalio import activity

from activities.api.kubernetes.kinds import EVENT, LEASE, POD
from activities.api.kubernetes.secret import secret_name
from activities.api.orders.conditions import WORKLOADS_CURRENT, stored_condition
from activities.api.orders.rotation import whole_seconds
from activities.api.steps.concurrency import run_concurrently
from activities.api.steps.decision import fingerprint
from activities.api.steps.payloads import StepInput
from activities.clients.errors import ClusterError, Conflict
from activities.clients.kube.cluster import Object
from activities.engine import claims
from activities.engine.context import StepContext, record_event
from activities.engine.errors import as_application_errors
from activities.engine.runner import StepRunner
from activities.workloads import decide
from activities.workloads.consumers import EVICT, Owner, Pod, ReplacedSecret, pods_in
from activities.workloads.decide import Wait
from activities.workloads.replacements import CURRENT, EVICT_PODS, EvictionResult, Progress

# These limits let the activity end before its deadline.
_MOST_CONTROLLERS = 100
_MOST_EVICTIONS = 25
_ABANDONED = timedelta(minutes=1)
"""A lock of this age belongs to an activity that can no longer write."""

_log = logging.getLogger(__name__)


class PodEvictor:
    """Implements the activity for all kinds and clusters."""

    def __init__(self, runner: StepRunner) -> None:
        self._runner = runner

    @activity.defn(name=EVICT_PODS.name)
    async def evict_pods(self, inputs: StepInput) -> EvictionResult:
        """Evicts the pods whose turn it is. Without permission to list pods, it reports nothing."""
        with as_application_errors():
            ctx, now = await self._runner.writing(inputs), datetime.now(UTC)
            progress = Progress.read(inputs.order.status)
            assert progress is not None, "the workflow passes the record with the status"
            try:
                _, stale = await _list_pods(ctx, progress)
            except ClusterError as error:
                is_denied = error.status == 403
                return EvictionResult(progress=progress, is_off=True) if is_denied else progress.unchecked(error, now)
            if not stale:
                # An order that has never replaced a credential needs no condition.
                has_replaced = progress.stale_before > (inputs.order.created or now)
                is_reported = has_replaced or stored_condition(inputs.order.status, WORKLOADS_CURRENT)
                verdict = progress.verdict(CURRENT, "No running pod uses {}.") if is_reported else None
                return EvictionResult(progress=progress.finished(), verdict=verdict)
            if progress.evict_at and progress.evict_at > now:
                return EvictionResult(progress=progress.changed(stale_pods=len(stale)), again_at=progress.evict_at)
            try:
                async with _namespace_lock(ctx, now) as is_locked:
                    result = await _check(ctx, progress) if is_locked else None
            except ClusterError as error:
                return progress.unchecked(error, now)
            return result or EvictionResult(progress=progress, again_at=now + decide.SHORTEST_PAUSE)


async def _list_pods(ctx: StepContext, progress: Progress) -> tuple[list[Pod], list[Pod]]:
    """Returns the pods in the order's namespace, and the stale ones among them."""
    ref, replaced = ctx.inputs.ref, progress.stale_before
    secret = ReplacedSecret(secret_name(ref.name), ctx.inputs.order.status.get("secretKeys") or (), replaced)
    pods = await pods_in(ctx.order_cluster, ref.namespace)
    # Check the pod's creation too, or a node with a slow clock would have each replacement evicted again.
    return pods, [pod for pod in pods if pod.created <= replaced and secret.stale_consumer(pod)]


async def _check(ctx: StepContext, progress: Progress) -> EvictionResult:
    # List the pods again, because another order may have evicted one of them before it released the lock.
    pods, stale = await _list_pods(ctx, progress)
    # Shuffle, so that pods which cannot proceed do not use up the limits in every check.
    random.shuffle(stale)
    controllers = await _read_controllers(ctx, [*decide.recorded_owners(progress), *_owners(stale)])
    parents = (Owner.of(controller["metadata"]) for controller in controllers.values() if controller)
    if any(parent and parent.kind != "Deployment" for parent in parents):
        # A custom resource may own other controllers too, whose pods belong to the same workload.
        controllers |= await _read_controllers(ctx, [owner for owner in _owners(pods) if owner not in controllers])
    check = decide.Check(progress, pods, controllers, whole_seconds(datetime.now(UTC)))
    waits = check.decide(stale)
    chosen = [pod for pod, wait in waits.items() if wait is None]
    waits |= dict.fromkeys(chosen[_MOST_EVICTIONS:], check.later())
    failures = await run_concurrently(*(_evict(ctx, pod) for pod in chosen[:_MOST_EVICTIONS]))
    return check.report(waits | dict(zip(chosen, failures, strict=False)))


def _owners(pods: Sequence[Pod]) -> list[Owner]:
    return [owner for pod in pods for owner in (pod.controller, pod.owner)]


async def _read_controllers(ctx: StepContext, owners: Sequence[Owner]) -> dict[Owner, Object | None]:
    kinds = {owner: kind for owner in owners if (kind := decide.KINDS.get((owner.api_version, owner.kind)))}
    read = list(kinds)[:_MOST_CONTROLLERS]
    namespace = ctx.inputs.ref.namespace
    found = await run_concurrently(*(ctx.order_cluster.get(kinds[owner], namespace, owner.name) for owner in read))
    return dict(zip(read, found, strict=True))


async def _evict(ctx: StepContext, pod: Pod) -> Wait | None:
    """Returns None if the pod is evicted or gone."""
    ref = ctx.inputs.ref
    try:
        await ctx.writer.on(ctx.order_cluster).evict(ref.namespace, pod.name, pod.uid)
    except ClusterError as error:
        return None if error.absent or isinstance(error, Conflict) else Wait(f"the request failed: {error}")
    _log.info("evicted pod %s, because it used a replaced credential", pod.name, extra=ctx.log)
    about = {"apiVersion": "v1", "kind": POD.kind, "namespace": ref.namespace, "name": pod.name, "uid": pod.uid}
    message = (
        f"Evicted by c5c3-orders, because {ref.kind} {ref.name} has replaced the credential in Secret"
        f' {secret_name(ref.name)}. To opt out, annotate the pod template with {EVICT}: "false".'
    )
    with suppress(ClusterError):
        # The chart for target clusters does not grant this permission.
        if not ref.cluster or await ctx.order_cluster.may(
            verb="create", resource=EVENT.plural, namespace=ref.namespace
        ):
            await record_event(ctx, about, "CredentialReplaced", message)
    return None


@asynccontextmanager
async def _namespace_lock(ctx: StepContext, now: datetime) -> AsyncIterator[bool]:
    """Yields True if no other order evicts pods in this namespace during the block.

    The Lease is in the operator's namespace, because one pod can use the orders of several ControlPlanes.
    """
    ref, home = ctx.inputs.ref, ctx.options.operator_namespace
    name = f"c5c3-eviction-{fingerprint(f'{ref.namespace}@{ref.cluster}'.encode())[:32]}"
    try:
        lease = await ctx.writer.create(LEASE, claims.manifest(home, name, ref.workflow_id, {}))
    except Conflict:
        other = await ctx.management.get(LEASE, home, name)
        if other and now - datetime.fromisoformat(other["metadata"]["creationTimestamp"]) > _ABANDONED:
            await ctx.writer.delete(LEASE, home, name, other["metadata"]["uid"])
        yield False
        return
    try:
        yield True
    finally:
        await ctx.writer.unguarded.delete(LEASE, home, name, lease["metadata"]["uid"])
