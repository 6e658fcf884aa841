"""The catalog step of a KeystoneService. `workflows.keystoneservice.catalog` makes its decisions."""

from __future__ import annotations

from activities.context import Job
from activities.keystonecontext import Block, Judge, RegistrationJob
from activities.projection import Projection
from workflows.keystoneservice import manifests, sweep
from workflows.keystoneservice.catalog import judge_catalog
from workflows.reconcile.child import Body
from workflows.reconcile.verdict import Decision


async def provision_catalog(shared: Job) -> Decision:
    """Probes for the service, then creates it and its endpoints."""
    job = RegistrationJob.of(shared)
    async with job.projection() as projection:
        judge, block = await _read(job, projection)
        decision = await job.ask(projection, judge)
        await job.settle_claims(block, projection, decision)
    return decision


async def _read(job: RegistrationJob, projection: Projection) -> tuple[Judge, Block]:
    """Reads the catalog's children, and says how they are to be judged."""
    reg, catalog = job.reg, job.spec.catalog
    wanted, probes = list[Body](), dict[str, Body]()
    if catalog is not None:
        service = manifests.service(reg, catalog)
        wanted = [service, *(manifests.endpoint(reg, each) for each in catalog.endpoints)]
        probes = {service["metadata"]["name"]: manifests.service_probe(reg, catalog)}
    block = await job.read(projection, "catalog", wanted, probes)
    removal = job.removal(sweep.KINDS["catalog"], block)
    return lambda seen: judge_catalog(reg, catalog, seen, removal(seen), block.replaced(seen).was), block
