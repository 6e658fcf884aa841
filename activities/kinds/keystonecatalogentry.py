"""The step of a KeystoneCatalogEntry. `workflows.keystonecatalogentry.decide` makes its decisions."""

from __future__ import annotations

from functools import partial

from os_service_types import ServiceTypes

from activities.step.context import StepContext
from activities.step.functions import implements
from workflows.api.kinds import KORC_ENDPOINT, KORC_REGION, KORC_SERVICE, LEASE
from workflows.api.orders.keystonecatalogentry import KeystoneCatalogEntrySpec
from workflows.keystone.lookup import proof_kind
from workflows.keystone.services.catalog import CatalogManifests
from workflows.keystonecatalogentry import kind
from workflows.keystonecatalogentry.decide import SUFFIXES, EntryOrder, decide
from workflows.keystonecatalogentry.service_type import ServiceType
from workflows.reconcile.decision import Decision

_TYPES = ServiceTypes()
"""The table of aliases that keystoneauth uses. It is part of the package."""


@implements(kind.PROVISION)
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
