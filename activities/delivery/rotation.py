"""Records the request of `rotate` on a child."""

from __future__ import annotations

import logging

from temporalio.exceptions import ApplicationError

from activities.step.context import StepContext
from workflows.api.kinds import Kind
from workflows.children.manifests import REQUESTED, requested
from workflows.reconcile.observed import child_of

_log = logging.getLogger(__name__)


async def request_generation(ctx: StepContext, kind: Kind, suffix: str, generation: int) -> None:
    """Records on a child that this generation is wanted. A repeated request changes nothing."""
    namespace, name = ctx.plane.namespace, ctx.children.name(suffix)
    raw = await ctx.management.get(kind, namespace, name)
    live = child_of(kind, raw) if raw else None
    if live is None or not ctx.marks.own(live.metadata):
        raise ApplicationError(f"the order has no {kind.kind} {namespace}/{name}", type="NoChild", non_retryable=True)
    if ctx.guard is not None and requested(live) < generation:
        await ctx.guard.check()
        mark = {"uid": live.metadata.uid, "annotations": {REQUESTED: str(generation)}}
        await ctx.management.patch(kind, namespace, name, {"metadata": mark})
        _log.info("generation %d requested", generation, extra=ctx.log)
