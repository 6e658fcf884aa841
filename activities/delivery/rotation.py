"""Records a rotation request as an annotation on a child."""

from __future__ import annotations

import logging

from temporalio.exceptions import ApplicationError

from activities.step.context import StepContext
from workflows.api.kinds import Kind
from workflows.children.manifests import REQUESTED, REVOKED
from workflows.children.manifests import parse_generation as number_in
from workflows.reconcile.observed import parse_child

_log = logging.getLogger(__name__)


async def request_generation(
    ctx: StepContext, kind: Kind, suffix: str, generation: int, revoked_generation: int = 0
) -> None:
    """Annotates the child with this `kind` and `suffix` with the wanted generation. A repeated request changes nothing.

    revoked_generation  the generations up to this one get no grace period
    """
    namespace = ctx.plane.namespace
    name = ctx.children.name(suffix)
    raw = await ctx.management.get(kind, namespace, name)
    live = parse_child(kind, raw) if raw else None
    if live is None or not ctx.marks.owns(live.metadata):
        raise ApplicationError(f"the order has no {kind.kind} {namespace}/{name}", type="NoChild", non_retryable=True)
    # The annotations only increase, so a late retry cannot undo a newer request.
    raised = {
        key: str(number)
        for key, number in ((REQUESTED, generation), (REVOKED, revoked_generation))
        if number_in(live.metadata.annotations.get(key, "")) < number
    }
    if not ctx.read_only and raised:
        metadata = {"uid": live.metadata.uid, "annotations": raised}
        await ctx.writer.patch(kind, namespace, name, {"metadata": metadata})
        _log.info("generation %d requested", generation, extra={**ctx.log, "revokedGeneration": revoked_generation})
