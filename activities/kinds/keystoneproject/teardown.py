"""The compensation of a KeystoneProject."""

import logging
from functools import partial

from activities.api.children.removal import RemovalDecision
from activities.api.steps.concurrency import run_concurrently
from activities.engine.context import StepContext
from activities.engine.steps import compensation
from activities.keystone.steps.projects import prepare_project_deletion
from activities.kinds.keystoneproject import kind
from activities.kinds.keystoneproject.removal import CHILDREN, decide_deletion

_log = logging.getLogger(__name__)


@compensation(kind.KIND, "delete the project unless it has to stay")
async def remove_project(ctx: StepContext) -> RemovalDecision:
    """Deletes the order's children, and with them the project unless it has to stay."""
    resources = [declaration.resource for declaration in CHILDREN]
    # If the ControlPlane is gone, tolerate missing CRDs, because K-ORC may have been uninstalled with it.
    async with await ctx.projection(optional_kinds=resources if ctx.plane_is_gone else ()) as projection:
        await run_concurrently(
            *(projection.follow(resource, ctx.inputs.order.plane_namespace) for resource in resources)
        )
        await prepare_project_deletion(ctx, projection)
        decision = await projection.drive(partial(decide_deletion, ctx.inputs, ctx.marks))
    if ctx.plane_is_gone:
        _log.error(
            "the ControlPlane no longer exists: deleted %d of the order's objects without waiting for their removal",
            len(decision.remaining),
            extra=ctx.log,
        )
    return decision
