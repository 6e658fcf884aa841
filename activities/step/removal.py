"""Runs the stages of a deleted order's removal.

References from other orders hold the whole removal. After that, each stage waits for the one before. If the
ControlPlane is gone, the controllers have no credentials left, so each stage runs once and none holds the finalizer.
"""

from __future__ import annotations

import logging
from collections.abc import Awaitable

from activities.projection import claims
from activities.step import references
from activities.step.context import StepContext
from activities.step.errors import holding_nothing
from activities.step.functions import Functions, implements
from workflows.children.removal import Removing, decide_removal
from workflows.declaration.kind import Registry
from workflows.declaration.steps import RELEASE_CLAIMS, Delete, Stage
from workflows.reconcile import gates
from workflows.reconcile.concurrency import side_by_side
from workflows.reconcile.observed import Key
from workflows.reconcile.payloads import Remains

_log = logging.getLogger(__name__)


async def remove(ctx: StepContext, registry: Registry, functions: Functions) -> Remains:
    """Removes as much as possible now, and returns what remains. Without a write guard it only reads."""

    def run(stage: Delete | Stage) -> Awaitable[Removing]:
        return _delete(ctx, stage, functions) if isinstance(stage, Delete) else functions[stage](ctx)

    if held := await references.holds(ctx, registry):
        return Remains(held=held)
    if ctx.kind.removal is None or gates.cluster_name(ctx.inputs.ref) or gates.order_name(ctx.inputs.ref):
        return Remains()  # a name that is too long for a label has no children
    for stage in ctx.kind.removal.stages:
        if ctx.plane_is_gone:
            if ctx.guard is not None:
                with holding_nothing(ctx.log):
                    await run(stage)
            continue
        removing = await run(stage)
        if removing.held:
            return Remains(held=removing.held)
        if removing.left and (removing.writes or ctx.retries.due) and ctx.guard is None:
            return Remains(left=removing.left, due=True)
        if removing.left:
            return Remains(left=removing.left, retried=ctx.retries.going_on)
    return Remains()


@implements(RELEASE_CLAIMS)
async def release_claims(ctx: StepContext) -> Removing:
    if ctx.guard is not None:
        await ctx.guard.check()
        await claims.drop(ctx.management, ctx.inputs.order.plane_namespace, ctx.marks.labels)
    return Removing()


async def _delete(ctx: StepContext, stage: Delete, functions: Functions) -> Removing:
    inputs = ctx.inputs
    may_lack = [children.resource for children in stage.children] if ctx.plane_is_gone else []
    async with await ctx.projection(may_lack=may_lack) as projection:

        async def sweep() -> Removing:
            for controller in dict.fromkeys(children.controller for children in stage.children):
                if controller in functions:
                    await functions[controller](ctx, projection)
            return await projection.drive(
                lambda seen: decide_removal(stage.children, ctx.marks, inputs.plane, seen, since=inputs.order.deleted)
            )

        keys = {
            Key(children.resource, ctx.namespace_of(children), children.name(inputs.ref) if children.name else "")
            for children in stage.children
        }
        await side_by_side(*(projection.follow(*key) for key in keys))
        removing = await sweep()
        if ctx.plane_is_gone:
            await sweep()  # the last chance for a policy to release a child whose deletion cannot end
            text = "the ControlPlane is gone: %d children deleted, not waited for"
            _log.error(text, len(removing.left), extra=ctx.log)
    return removing
