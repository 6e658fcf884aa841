"""Runs the stages of a deleted order's removal.

References from other orders hold the whole removal. After that, each stage waits for the one before. If the
ControlPlane is gone, K-ORC has no credentials left, so each stage runs once and none holds the finalizer.
"""

from __future__ import annotations

import logging
from collections.abc import Awaitable, Callable
from datetime import timedelta
from functools import partial

from activities.clients.errors import holding_nothing
from activities.delivery import stores
from activities.keystone import shared_users
from activities.projection import claims
from activities.projection.projection import Projection
from activities.step import declared, references
from activities.step.context import Functions, StepContext
from workflows.declaration.kind import Call, Delete, Registry
from workflows.delivery.secret import delivered_name
from workflows.keystone.child import Seen
from workflows.keystone.consumers import decide_consumers
from workflows.keystone.removal import Removing, decide_pushed, decide_removal, dependents_first, held_pushes
from workflows.reconcile import gates
from workflows.reconcile.payloads import STEP_DEADLINE, Removal

_log = logging.getLogger(__name__)


async def remove(ctx: StepContext, registry: Registry, functions: Functions) -> Removal:
    """Removes as much as possible now, and returns what remains. Without a write guard it only reads."""

    def run(stage: Delete | Call) -> Awaitable[Removing]:
        return _delete(ctx, stage) if isinstance(stage, Delete) else functions[stage.function](ctx)

    if held := await references.holds(ctx, registry):
        return Removal(held=held)
    if gates.cluster_name(ctx.inputs.ref) or gates.order_name(ctx.inputs.ref):
        return Removal()  # the name is too long for a label, so the order has no children
    for stage in ctx.kind.stages:
        if ctx.inputs.plane is not None:
            removing = await run(stage)
            if removing.held:
                return Removal(held=removing.held)
            if removing.left:
                return Removal(left=("a write is due",) if removing.do and ctx.guard is None else removing.left)
        elif ctx.guard is not None:
            with holding_nothing(ctx.log):
                await run(stage)
    return Removal()


async def await_consumers(ctx: StepContext) -> Removing:
    """The stage that waits for K-ORC objects that use the delivered Secret, unless the consent was withdrawn."""
    ref, order, plane = ctx.inputs.ref, ctx.inputs.order, ctx.inputs.plane
    if plane is None or order.deleted is None or ctx.kind.consent(ref, order.plane_key, plane) is not None:
        return Removing()
    secret = {"kind": "Secret", "metadata": {"name": delivered_name(ref), "namespace": ref.namespace}}
    async with await declared.projection_of(ctx) as projection:
        await projection.get(secret)
        return await projection.drive(
            partial(decide_consumers, ctx.kind.condition_types[-1], secret, ctx.marks, order.deleted)
        )


async def release_claims(ctx: StepContext) -> Removing:
    """The stage that deletes the order's claims."""
    if ctx.guard is not None:
        await ctx.guard.check()
        await claims.drop(ctx.management, ctx.inputs.order.plane_namespace, ctx.marks.labels)
    return Removing()


async def _delete(ctx: StepContext, stage: Delete) -> Removing:
    inputs, marks = ctx.inputs, ctx.marks
    kinds = [each.resource.kind for each in stage.children]
    async with await declared.projection_of(ctx, may_lack=() if inputs.plane else kinds) as projection:
        await declared.read(ctx, projection, lambda _inputs, _seen: stage.children)
        await shared_users.read(ctx, projection)
        lost = await stores.lost(ctx.management, held_pushes(marks, projection.seen))
        removing = await _in_order(
            ctx,
            projection,
            lambda seen: decide_removal(kinds, marks, inputs.plane, seen, stage.spares, inputs.order.deleted, lost),
        )
        if inputs.plane is None:
            # This is the last chance to release a PushSecret whose store is gone.
            lost = await stores.lost(ctx.management, held_pushes(marks, projection.seen, timedelta()), last=True)
            await projection.drive(lambda seen: decide_pushed(marks, seen, lost))
            _log.error(
                "the ControlPlane is gone: %d children deleted, not waited for", len(removing.left), extra=ctx.log
            )
    return removing


async def _in_order(ctx: StepContext, projection: Projection, decide: Callable[[Seen], Removing]) -> Removing:
    """Waits for dependents during the first half of the step. The other children are then deleted regardless."""

    def dependents(seen: Seen) -> Removing:
        early = ctx.guard is not None and ctx.guard.left > STEP_DEADLINE.total_seconds() / 2
        return dependents_first(decide(seen), seen) if early and ctx.inputs.plane else Removing()

    if (await projection.drive(dependents)).stays:  # K-ORC does not respond, so the step does not wait again
        return await projection.drive(lambda seen: decide(seen).model_copy(update={"stays": False}))
    return await projection.drive(decide)
