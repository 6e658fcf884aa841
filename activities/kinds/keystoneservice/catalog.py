"""The catalog step of a KeystoneService. `workflows.keystoneservice.catalog` makes its decisions."""

from __future__ import annotations

from activities.kinds.keystoneservice.context import Block, Decide, RegistrationContext
from activities.projection.projection import Projection
from activities.step.context import StepContext
from workflows.keystone.child import Body
from workflows.keystoneservice import manifests, sweep
from workflows.keystoneservice.catalog import decide_catalog
from workflows.reconcile.verdict import Decision


async def provision_catalog(shared: StepContext) -> Decision:
    """Probes for the service, then creates it and its endpoints."""
    ctx = RegistrationContext.of(shared)
    async with ctx.projection() as projection:
        decide, block = await _read(ctx, projection)
        decision = await ctx.ask(projection, decide)
        await ctx.release_former_claims(block, projection, decision)
    return decision


async def _read(ctx: RegistrationContext, projection: Projection) -> tuple[Decide, Block]:
    """Reads the catalog's children. Returns the decision function and the block."""
    reg, catalog = ctx.reg, ctx.spec.catalog
    wanted, probes = list[Body](), dict[str, Body]()
    if catalog is not None:
        service = manifests.service(reg, catalog)
        wanted = [service, *(manifests.endpoint(reg, each) for each in catalog.endpoints)]
        probes = {service["metadata"]["name"]: manifests.service_probe(reg, catalog)}
    block = await ctx.read(projection, "catalog", wanted, probes)
    removal = ctx.removal(sweep.KINDS["catalog"], block)
    return lambda seen: decide_catalog(reg, catalog, seen, removal(seen), block.replaced(seen).was), block
