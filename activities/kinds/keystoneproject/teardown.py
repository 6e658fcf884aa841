"""The compensation of a KeystoneProject."""

import logging
import time
from collections.abc import Sequence
from functools import partial

from activities.api.child import Child
from activities.api.concurrency import run_concurrently
from activities.api.decision import Observed
from activities.api.removal import RemovalDecision
from activities.engine.context import StepContext, record_plane_event
from activities.engine.steps import compensation
from activities.keystone import adoption
from activities.keystone.steps.removal import read_importers
from activities.kinds.keystoneproject import kind
from activities.kinds.keystoneproject.removal import CHILDREN, ProjectRemoval, decide_deletion
from activities.kinds.keystoneproject.steps import OPENSTACK_SECONDS, read_quotas
from activities.kinds.keystoneproject.usage import ProjectUsage

_log = logging.getLogger(__name__)


@compensation(kind.KIND, "delete the project unless it has to stay")
async def remove_project(ctx: StepContext) -> RemovalDecision:
    """Deletes the order's children, and with them the project unless it has to stay."""
    decisions: list[ProjectRemoval] = []

    def decide(usage: ProjectUsage | None, observed: Observed) -> ProjectRemoval:
        decisions.append(decide_deletion(ctx.inputs, ctx.marks, observed, usage))
        return decisions[-1]

    resources = [declaration.resource for declaration in CHILDREN]
    # If the ControlPlane is gone, tolerate missing CRDs, because K-ORC may have been uninstalled with it.
    async with await ctx.projection(optional_kinds=resources if ctx.plane_is_gone else ()) as projection:
        await run_concurrently(
            *(projection.follow(resource, ctx.inputs.order.plane_namespace) for resource in resources)
        )
        await read_importers(ctx, projection)
        decision = await projection.drive(partial(decide, None))
        if decision.needs_usage_of and ctx.read_only:
            ctx.note_skipped_write()
        elif decision.needs_usage_of:
            decision = await projection.drive(partial(decide, await _read_usage(ctx, decision.needs_usage_of)))
    await _announce(ctx, decisions)
    if ctx.plane_is_gone:
        _log.error(
            "the ControlPlane no longer exists: deleted %d of the order's objects without waiting for their removal",
            len(decision.remaining),
            extra=ctx.log,
        )
    return decision


async def _read_usage(ctx: StepContext, project: Child) -> ProjectUsage:
    # Leave time for the write that follows.
    deadline = time.monotonic() + min(OPENSTACK_SECONDS, ctx.seconds_left - 2)
    return ProjectUsage(await read_quotas(ctx, project.status.id, ctx.plane.spec.quota_endpoints.by_service, deadline))


async def _announce(ctx: StepContext, decisions: Sequence[ProjectRemoval]) -> None:
    """Creates an Event on the ControlPlane, because the order's namespace may be terminating or on another cluster."""

    def title(project: Child) -> str:
        return f"project {adoption.name_of(project)!r} ({project.status.id}) of {ctx.inputs.ref.workflow_id}"

    if deleted := next((each.deletes for each in decisions if each.deletes), None):
        message = f"Deleting {title(deleted)}. Any servers, volumes and networks in it remain in OpenStack."
        await record_plane_event(ctx, "DeletingProject", message)
    if retained := next((each.retains for each in decisions if each.retains), None):
        project, cause = retained
        await record_plane_event(ctx, "RetainingProject", f"Retaining {title(project)}, because {cause}.")
