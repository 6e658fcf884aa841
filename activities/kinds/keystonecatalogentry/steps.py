"""The step of a KeystoneCatalogEntry. `activities.kinds.keystonecatalogentry.decide` makes its decisions."""

from functools import partial

from os_service_types import ServiceTypes

from activities.api.kubernetes.kinds import KORC_ENDPOINT, KORC_REGION, KORC_SERVICE, LEASE
from activities.api.specs.keystonecatalogentry import KeystoneCatalogEntrySpec
from activities.api.steps.decision import Decision
from activities.engine.context import StepContext
from activities.engine.steps import step
from activities.keystone.catalog.services import CatalogManifests
from activities.keystone.lookups.existence import proof_kind
from activities.kinds.keystonecatalogentry import kind
from activities.kinds.keystonecatalogentry.decide import SUFFIXES, EntryOrder, ServiceType, decide

_TYPES = ServiceTypes()
"""The table of aliases that keystoneauth uses. It is part of the package."""


@step(kind.KIND, kind.CATALOG_READY, "register the service of {order}")
async def provision_catalog_entry(ctx: StepContext) -> Decision:
    """Probes for the type and the name, claims them, and creates the service and its endpoints."""
    ref = ctx.inputs.ref
    spec = KeystoneCatalogEntrySpec.model_validate(ctx.inputs.order.spec)
    names = tuple(_TYPES.get_all_types(spec.service_type))
    may_be_shared = not ctx.options.shared_types.isdisjoint(names)
    exclusive = None if may_be_shared else ServiceType(ctx.children, spec.service_type, names)
    entry = CatalogManifests(
        children=ctx.children,
        type=spec.service_type,
        name=spec.service_name or ref.name,
        endpoints=spec.endpoints,
        suffixes=SUFFIXES,
        probe_new_endpoints=True,
    )
    order = EntryOrder(ref, entry, exclusive)
    async with await ctx.projection() as projection:
        await projection.list(ctx.plane.namespace, (KORC_SERVICE, KORC_ENDPOINT, KORC_REGION, proof_kind(ctx.plane)))
        await projection.get_missing(entry.service)
        if (order.has_reserved_name or order.has_reserved_type) and projection.observed.get(entry.service):
            await projection.list(ctx.plane.namespace, (LEASE,))
        await projection.get_missing(*entry.read_by_name(projection.observed))
        return await projection.drive(partial(decide, order))
