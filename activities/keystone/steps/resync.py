"""Asks Keystone about an order's resources. `activities.keystone.resync` makes the decisions."""

from functools import partial

from temporalio import activity

from activities.api.kinds import LEASE
from activities.api.payloads import InspectionInput, InspectionResult
from activities.engine.context import StepContext
from activities.engine.steps import implements
from activities.keystone import resync
from activities.keystone.declared import KEYSTONE
from activities.keystone.lookup import proof_kind
from activities.keystone.resync import InspectionProgress


@implements(KEYSTONE)
async def ask_keystone(ctx: StepContext, request: InspectionInput) -> InspectionResult:
    """Asks Keystone, if that is due, whether the order's resources were changed by hand, and reports such changes."""
    assert ctx.kind.inspection is not None, "only a kind that declares it is inspected"
    inquiry = resync.DriftCheck(request, ctx.kind.inspection, ctx.children)
    kinds = {declaration.resource for declaration in ctx.kind.children}.intersection(resync.KINDS)
    async with await ctx.projection() as projection:
        await projection.list(ctx.plane.namespace, {*kinds, proof_kind(ctx.plane)})
        # Use the scheduled time as the inspection's ID, so that a retry of this activity continues
        # with the same probes.
        state = inquiry.start_if_due(activity.info().scheduled_time.isoformat(), projection.observed)
        progress = InspectionProgress()
        if state.id:
            progress = await projection.drive(partial(inquiry.progress, state))
        if not progress.linger:
            if progress.findings and inquiry.inspection.claims:
                await projection.list(ctx.plane.namespace, {LEASE})
            await projection.drive(partial(inquiry.final_writes, progress))
            if state.id:
                state = resync.finish_inspection(state, progress, projection.observed.now)
        return InspectionResult(verdicts=inquiry.verdicts(state, projection.observed), state=state)
