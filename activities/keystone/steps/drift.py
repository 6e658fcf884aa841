"""Asks Keystone about an order's resources. `activities.keystone.lookups.drift` makes the decisions."""

from functools import partial

from temporalio import activity

from activities.api.kubernetes.kinds import LEASE
from activities.api.steps.payloads import InspectionInput, InspectionResult
from activities.engine.context import StepContext
from activities.engine.steps import implements
from activities.keystone.declared import KEYSTONE
from activities.keystone.lookups import drift
from activities.keystone.lookups.drift import InspectionProgress
from activities.keystone.lookups.existence import proof_kind


@implements(KEYSTONE)
async def ask_keystone(ctx: StepContext, request: InspectionInput) -> InspectionResult:
    """Asks Keystone, if that is due, whether the order's resources were changed by hand, and reports such changes."""
    assert ctx.kind.inspection is not None, "only a kind that declares it is inspected"
    inquiry = drift.DriftCheck(request, ctx.kind.inspection, ctx.children)
    kinds = {declaration.resource for declaration in ctx.kind.children}.intersection(drift.KINDS)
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
                state = drift.finish_inspection(state, progress, projection.observed.now)
        return InspectionResult(verdicts=inquiry.verdicts(state, projection.observed), state=state)
