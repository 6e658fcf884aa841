"""The step of a KeystoneProject. `workflows.keystoneproject.decide` makes its decisions."""

from __future__ import annotations

from functools import partial

from activities.step.context import StepContext
from activities.step.functions import implements
from workflows.api.orders.keystoneproject import KeystoneProjectSpec
from workflows.keystoneproject import kind, manifests
from workflows.keystoneproject.decide import decide
from workflows.reconcile.decision import Decision


@implements(kind.PROVISION)
async def provision_project(ctx: StepContext) -> Decision:
    """Probes for the project, claims its name, and creates it."""
    ref = ctx.inputs.ref
    name = KeystoneProjectSpec.model_validate(ctx.inputs.order.spec).effective_name(ref.name)
    async with await ctx.projection() as projection:
        await projection.get(manifests.project(ctx.children, name), manifests.probe(ctx.children, name))
        return await projection.drive(partial(decide, ref, name, ctx.plane))
