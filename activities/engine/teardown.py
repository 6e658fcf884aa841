"""Runs the compensations of a deleted order.

`remove` is the body of every compensation's activity, such as `delete_user`, and of the activity that runs all of a
kind's compensations, such as `remove_user`.

Nothing is removed while another order needs this one. After that, the stages of the requested compensations run in
order. Each waits for the previous one, unless that one allows otherwise. If the ControlPlane is gone, the controllers
have no credentials left, so each stage runs once and none blocks the deletion.

If a compensation's last stage does not block, the first stage of the next compensation runs beside it, so that the
two controllers work at the same time. The next activity repeats that stage only if it has failed or left something.

The order keeps its child prefix until nothing is left, so that no other order starts to use the names that the stages
are still removing.

A teardown runs no gates, and a tenant can add our finalizer to any order. So an order in an unassigned namespace is
treated like one that has lost its prefix, unless it has children or a claim: only objects with its labels are removed.
An order in a later namespace of the same name removes nothing (`activities.engine.origins`).
"""

from __future__ import annotations

import logging
from contextlib import suppress
from dataclasses import replace
from http import HTTPStatus
from itertools import pairwise
from typing import Any

from activities.api import gates
from activities.api.concurrency import run_concurrently
from activities.api.conditions import READY, false_condition_types, is_reported_true
from activities.api.decision import ObjectKey
from activities.api.declaration import Registry
from activities.api.payloads import FINISHED, RemovalOutcome
from activities.api.removal import RemovalDecision, decide_removal
from activities.api.steps import RELEASE_CLAIMS, Delete, Stage
from activities.api.verdict import DELETING, Verdict, not_ready
from activities.clients.errors import ClusterError, StepError
from activities.engine import claims
from activities.engine.claims import PrefixOwner
from activities.engine.context import StepContext
from activities.engine.errors import StepExpired, best_effort_cleanup
from activities.engine.functions import StepFunctions, implements
from activities.engine.references import check_deletion_blockers

_log = logging.getLogger(__name__)

_Stages = dict[Delete | Stage, str]
"""Stages in their order, each with the name of its compensation."""


async def remove(ctx: StepContext, registry: Registry, functions: StepFunctions) -> RemovalOutcome:
    """Removes as much as possible now, and returns what remains. A read-only context only reads."""
    if ctx.kind.removal is None or ctx.inputs.order.owns_nothing:
        return FINISHED
    compensations = ctx.kind.compensations
    if ctx.runs(compensations[0]) and (blockers := await check_deletion_blockers(ctx, registry)):
        return _blocked_outcome(blockers, ctx, compensations[0].name)
    if gates.check_cluster_name(ctx.inputs.ref) or gates.check_order_name(ctx.inputs.ref):
        # An order whose name or cluster name is too long for a label has never had children.
        return FINISHED
    if ctx.plane_is_gone:
        await _run_each_stage_once(ctx, functions)
        return FINISHED
    try:
        owner = await _keep_prefix(ctx)
        stages = _stages_for(owner, ctx)
        outcome = await _run_in_order(ctx, stages, functions)
        if ctx.runs(compensations[-1]) and outcome.finished:
            await _release_prefix(owner, ctx, stages)
        return outcome
    except StepExpired:
        if not is_reported_true(ctx.inputs.order.status, READY):
            raise
        # Return instead of raising, so that the workflow updates the status. During Temporal's retries, the order would
        # stay Ready while its credential is being revoked.
        return RemovalOutcome(remaining=("its slow requests to finish",))


async def _keep_prefix(ctx: StepContext) -> PrefixOwner:
    """Returns the owner of the child prefix. Unless that is another order, it claims the prefix for the teardown."""
    if ctx.guard is None or not ctx.kind.identity.fixed_children:
        return await ctx.prefix.read_owner()
    if not _needs_prefix_owner(ctx):
        return PrefixOwner()
    # The stages are about to write, so the write guard's reads share the round trip.
    reads: list[Any] = await run_concurrently(ctx.prefix.read_owner(), ctx.guard.check_order())
    owner: PrefixOwner = reads[0]
    # An order without children needs no claim, unless its stages remove something by name.
    needs_claim = owner.is_own or _removes_by_name(ctx)
    if owner.claim_uid or not needs_claim or not _may_use_prefix(owner, ctx):
        return owner
    try:
        claimed = await ctx.prefix.claim(ctx.writer)
    except ClusterError as error:
        if error.transient:
            raise
        # No other order can create a Lease either, for example because the namespace is terminating.
        _log.info("the teardown continues without a claim on the child prefix: %s", error, extra=ctx.log)
        return owner
    # The order's own children take precedence over another order's Lease.
    return owner if owner.is_own and claimed.rival else claimed


def _needs_prefix_owner(ctx: StepContext) -> bool:
    """False for a later compensation of a kind that finds everything by the order's labels, including the Lease."""
    first, last = ctx.kind.compensations[0], ctx.kind.compensations[-1]
    return ctx.runs(first) or _removes_by_name(ctx) or RELEASE_CLAIMS not in last.stages


def _removes_by_name(ctx: StepContext) -> bool:
    return any(compensation.after_collision is not None for compensation in ctx.kind.compensations)


def _may_use_prefix(owner: PrefixOwner, ctx: StepContext) -> bool:
    """True if the teardown may remove what is named after the child prefix, such as a role in OpenBao."""
    if not owner.is_free:
        return owner.is_own
    return ctx.kind.check_assignment(ctx.inputs.ref, ctx.inputs.order.plane_key, ctx.inputs.plane) is None


def _stages_for(owner: PrefixOwner, ctx: StepContext) -> _Stages:
    """Returns the stages that this activity runs. A stage that several compensations have runs only once."""
    stages: _Stages = {}
    for compensation in filter(ctx.runs, ctx.kind.compensations):
        for stage in compensation.stages_for(has_collided=not _may_use_prefix(owner, ctx)):
            stages.setdefault(stage, compensation.name)
    return stages


async def _release_prefix(owner: PrefixOwner, ctx: StepContext, finished_stages: _Stages) -> None:
    if not ctx.read_only and RELEASE_CLAIMS not in finished_stages:
        await ctx.prefix.release(ctx.writer, owner)


async def _run_in_order(ctx: StepContext, stages: _Stages, functions: StepFunctions) -> RemovalOutcome:
    """Runs the stages, and adds what they leave to the outcome of the earlier compensations."""
    earlier = ctx.inputs.earlier
    remaining = earlier.remaining
    waits_in = earlier.waits_in
    blocks_later_stages = False
    next_stage_is_done = False
    for stage, compensation in list(stages.items())[1 if earlier.next_stage_is_done else 0 :]:
        if stage is RELEASE_CLAIMS and remaining:
            break
        removal, next_stage_is_done = await _run_beside_next_compensation(ctx, stage, functions)
        if removal.blockers:
            return _blocked_outcome(removal.blockers, ctx, compensation)
        if not removal.remaining:
            continue
        remaining += removal.remaining
        waits_in = waits_in or compensation
        # This read-only check has found a pending write, so a reconciliation is due and the later
        # stages can be skipped.
        if ctx.read_only and (removal.writes or ctx.retries.due):
            return RemovalOutcome(remaining=remaining, due=True)
        if removal.blocks_later_stages:
            blocks_later_stages = True
            waits_in = compensation
            break
    journal = {} if ctx.runs(ctx.kind.compensations[-1]) else ctx.journal_results
    if not remaining:
        return RemovalOutcome(finished=True, journal=journal, next_stage_is_done=next_stage_is_done)
    retried = earlier.retried or ctx.retries.in_progress
    return RemovalOutcome(
        remaining=remaining,
        retried=retried,
        waits_in=waits_in,
        blocks_later_stages=blocks_later_stages,
        journal=journal,
        next_stage_is_done=next_stage_is_done,
    )


async def _run_beside_next_compensation(
    ctx: StepContext, stage: Delete | Stage, functions: StepFunctions
) -> tuple[RemovalDecision, bool]:
    """Runs the stage. Also returns True if the first stage of the next activity has run beside it, and has finished."""
    following = _overlapping_stage(ctx, stage)
    if following is None:
        return await _run_stage(ctx, stage, functions), False

    async def finishes() -> bool:
        # Leave an error to the compensation that has the stage, so that the Temporal UI shows it there.
        with suppress(StepError):
            return not (await _run_stage(ctx, following, functions)).remaining
        return False

    results: list[Any] = await run_concurrently(_run_stage(ctx, stage, functions), finishes())
    return results[0], results[1]


def _overlapping_stage(ctx: StepContext, stage: Delete | Stage) -> Delete | None:
    """Returns the stage of the next activity that need not wait for this stage, if any."""
    if not isinstance(stage, Delete) or stage.blocks or _removes_by_name(ctx):
        return None
    for compensation, following in pairwise(ctx.kind.compensations):
        first = following.stages[0]
        if compensation.stages[-1] == stage and not ctx.runs(following) and isinstance(first, Delete):
            return first
    return None


def _blocked_outcome(blockers: tuple[Verdict, ...], ctx: StepContext, compensation: str) -> RemovalOutcome:
    """Reports what blocks the deletion. Other False conditions get that message too, because their own is stale."""
    blocked_types = {blocker.type for blocker in blockers}
    replacements = [
        not_ready(type_, DELETING, blockers[0].message, blockers[0].requeue_after)
        for type_ in false_condition_types(ctx.inputs.order.status, ctx.kind.condition_types)
        if type_ not in blocked_types
    ]
    return RemovalOutcome(blockers=(*blockers, *replacements), waits_in=compensation)


async def _run_each_stage_once(ctx: StepContext, functions: StepFunctions) -> None:
    """Runs every stage once, whatever the stages before it have left."""
    if ctx.read_only:
        return
    # If the owner of the prefix cannot be read, remove only what has the order's labels.
    owner = PrefixOwner(rival="unknown")
    with best_effort_cleanup(ctx.log):
        owner = await _keep_prefix(ctx)
    stages = _stages_for(owner, ctx)
    for stage in stages:
        with best_effort_cleanup(ctx.log):
            await _run_stage(ctx, stage, functions)
    with best_effort_cleanup(ctx.log):
        await _release_prefix(owner, ctx, stages)


async def _run_stage(ctx: StepContext, stage: Delete | Stage, functions: StepFunctions) -> RemovalDecision:
    if not isinstance(stage, Delete):
        return await functions[stage](ctx)
    try:
        removal = await _delete(ctx, stage, functions)
    except ClusterError as error:
        others = tuple(child for child in stage.children if not child.is_secret_beside_order)
        if not (error.status == HTTPStatus.FORBIDDEN or error.denied) or others == stage.children:
            raise
        # A tenant can deny access to its Secret, and that must not block the revocation or the rest of the teardown.
        removal = await _delete(ctx, replace(stage, children=others), functions)
        _log.warning("the teardown leaves the delivered Secret in place: %s", error, extra=ctx.log)
    return replace(removal, blocks_later_stages=stage.blocks)


@implements(RELEASE_CLAIMS)
async def release_claims(ctx: StepContext) -> RemovalDecision:
    if not ctx.read_only:
        await claims.drop(ctx.writer, ctx.inputs.order.plane_namespace, ctx.marks.labels)
    return RemovalDecision()


async def _delete(ctx: StepContext, stage: Delete, functions: StepFunctions) -> RemovalDecision:
    inputs = ctx.inputs
    # If the ControlPlane is gone, tolerate missing CRDs, because the controllers may have been uninstalled with it.
    optional_kinds = [declaration.resource for declaration in stage.children] if ctx.plane_is_gone else []
    async with await ctx.projection(optional_kinds=optional_kinds) as projection:

        async def sweep() -> RemovalDecision:
            # For some controllers, read additional objects first, which show whether their children
            # can be deleted safely.
            for controller in dict.fromkeys(declaration.controller for declaration in stage.children):
                if controller in functions:
                    await functions[controller](ctx, projection)
            return await projection.drive(
                lambda observed: decide_removal(
                    stage.children, ctx.marks, inputs.plane, observed, since=inputs.order.deleted
                )
            )

        keys = dict.fromkeys(
            ObjectKey(
                declaration.resource,
                ctx.namespace_of(declaration),
                declaration.name(inputs.ref) if declaration.name else "",
            )
            for declaration in stage.children
        )
        await run_concurrently(*(projection.follow(*key) for key in keys))
        removal = await sweep()
        if ctx.plane_is_gone:
            # No later reconciliation follows, so run once more to release any child whose deletion cannot finish.
            await sweep()
            text = (
                "the ControlPlane no longer exists: requested deletion of %d of the order's objects without waiting"
                " for their removal"
            )
            _log.error(text, len(removal.remaining), extra=ctx.log)
    return removal
