"""The activity that evicts the pods with a replaced credential. `decide` chooses them."""

import logging
import random
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from datetime import UTC, datetime, timedelta

from temporalio import activity

from activities.api.concurrency import run_concurrently
from activities.api.decision import fingerprint
from activities.api.kinds import LEASE
from activities.api.payloads import StepInput
from activities.api.secret import secret_name
from activities.clients.errors import ClusterError, Conflict
from activities.engine import claims
from activities.engine.context import StepContext
from activities.engine.errors import as_application_errors
from activities.engine.runner import StepRunner
from activities.workloads import decide
from activities.workloads.consumers import ReplacedSecret, last_write, pods_in
from activities.workloads.decide import Wait, Workload
from activities.workloads.replacements import EVICT_PODS, EvictionResult, delivered_by, pending_replacement

_MOST_WORKLOADS = 25
"""One activity handles at most this many, so that it ends before its deadline."""
_ABANDONED = timedelta(minutes=1)
"""A lock of this age belongs to an activity that can no longer write."""

_log = logging.getLogger(__name__)


class PodEvictor:
    """Implements the activity for all kinds and clusters."""

    def __init__(self, runner: StepRunner) -> None:
        self._runner = runner

    @activity.defn(name=EVICT_PODS.name)
    async def evict_pods(self, inputs: StepInput) -> EvictionResult:
        """Evicts at most one pod of each workload. Without permission to list pods, it reports nothing."""
        with as_application_errors():
            ctx = await self._runner.writing(inputs)
            namespace, name = inputs.ref.namespace, secret_name(inputs.ref.name)
            now = datetime.now(UTC)
            replacement = pending_replacement(ctx.kind, inputs.order, now)
            if replacement is None:
                return EvictionResult()
            written = await last_write(ctx.order_cluster, namespace, name)
            if (due := replacement.due_at(written)) > now:
                return EvictionResult(again_at=due)
            status = inputs.order.status
            # A container that started between the replacement and its delivery has the previous credential too.
            replaced = delivered_by(replacement, status) if written else replacement.at
            secret = ReplacedSecret(name, status.get("secretKeys") or (), replaced, written)
            try:
                workloads = decide.stale_workloads(await pods_in(ctx.order_cluster, namespace), secret)
            except ClusterError as error:
                return EvictionResult(is_off=True) if error.status == 403 else replacement.unchecked(error, now)
            try:
                waits = await _evict(ctx, secret, workloads, now)
            except ClusterError as error:
                return replacement.unchecked(error, now)
            return decide.report(replacement, waits, replacement.began_at or due, now)


async def _evict(
    ctx: StepContext, secret: ReplacedSecret, workloads: list[Workload], now: datetime
) -> list[tuple[Workload, Wait]]:
    """Evicts the pods whose turn it is, and returns what each workload then waits for."""
    others = Wait("other pods go first", now)
    if all(workload.obstacle for workload in workloads):
        return [(workload, workload.obstacle or others) for workload in workloads]
    async with _namespace_lock(ctx, now) as is_locked:
        waits = {}
        if is_locked:
            # List the pods again, because another order may have evicted one of them.
            workloads = decide.stale_workloads(await pods_in(ctx.order_cluster, ctx.inputs.ref.namespace), secret)
            candidates = [workload for workload in workloads if not workload.obstacle]
            # Choose at random, so that workloads which cannot proceed do not keep the others waiting.
            chosen = random.sample(candidates, min(len(candidates), _MOST_WORKLOADS))
            results = await run_concurrently(*(_evict_next(ctx, workload, now) for workload in chosen))
            waits = {workload.owner: wait for workload, wait in zip(chosen, results, strict=True)}
    return [(workload, workload.obstacle or waits.get(workload.owner, others)) for workload in workloads]


async def _evict_next(ctx: StepContext, workload: Workload, now: datetime) -> Wait:
    namespace, kind, pod = ctx.inputs.ref.namespace, workload.controller_kind, workload.stale[0]
    assert kind is not None, "a workload without an obstacle has a controller"
    try:
        if wait := workload.wait(await ctx.order_cluster.get(kind, namespace, workload.owner.name), now):
            return wait
        await ctx.writer.on(ctx.order_cluster).evict(namespace, pod.name, pod.uid)
    except ClusterError as error:
        if not (error.absent or isinstance(error, Conflict)):
            return Wait(f"the request failed: {error}")
    else:
        _log.info("evicted pod %s, because it used a replaced credential", pod.name, extra=ctx.log)
    return Wait("its replacement is starting", now)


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
