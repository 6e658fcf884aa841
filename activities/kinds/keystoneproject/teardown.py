"""The compensation of a KeystoneProject."""

from __future__ import annotations

import logging

from activities.api.child import Child
from activities.api.concurrency import run_concurrently
from activities.api.decision import Observed
from activities.api.kinds import CONTROL_PLANE
from activities.api.removal import RemovalDecision
from activities.engine.context import StepContext, record_event
from activities.engine.steps import compensation
from activities.keystone import adoption
from activities.keystone.steps.removal import read_importers
from activities.kinds.keystoneproject import kind
from activities.kinds.keystoneproject.decide import CHILDREN, decide_deletion, deleted_project

_log = logging.getLogger(__name__)


@compensation(kind.KIND, "delete the project unless it has to stay")
async def remove_project(ctx: StepContext) -> RemovalDecision:
    """Deletes the order's children, and with them the project unless it has to stay."""
    deleted: list[Child] = []

    def decide_removal(observed: Observed) -> RemovalDecision:
        decision = decide_deletion(ctx.inputs, ctx.marks, observed)
        if project := deleted_project(decision, observed):
            deleted.append(project)
        return decision

    resources = [declaration.resource for declaration in CHILDREN]
    # If the ControlPlane is gone, tolerate missing CRDs, because K-ORC may have been uninstalled with it.
    async with await ctx.projection(optional_kinds=resources if ctx.plane_is_gone else ()) as projection:
        await run_concurrently(
            *(projection.follow(resource, ctx.inputs.order.plane_namespace) for resource in resources)
        )
        await read_importers(ctx, projection)
        decision = await projection.drive(decide_removal)
    if deleted:
        await _announce_deletion(ctx, deleted[0])
    if ctx.plane_is_gone:
        _log.error(
            "the ControlPlane no longer exists: deleted %d of the order's objects without waiting for their removal",
            len(decision.remaining),
            extra=ctx.log,
        )
    return decision


async def _announce_deletion(ctx: StepContext, project: Child) -> None:
    """Creates an Event on the ControlPlane, because the order's namespace may be terminating or on another cluster."""
    namespace, _, name = ctx.inputs.order.plane_key.partition("/")
    about = {"apiVersion": CONTROL_PLANE.api_version, "kind": CONTROL_PLANE.kind, "namespace": namespace, "name": name}
    if ctx.inputs.plane is not None:
        about["uid"] = ctx.plane.metadata.uid
    message = (
        f"Deleting project {adoption.name_of(project)!r} ({project.status.id}) of {ctx.inputs.ref.workflow_id}. Any"
        " servers, volumes and networks in it remain in OpenStack."
    )
    await record_event(ctx, about, "DeletingProject", message)
