"""The catalog step of a KeystoneService. `activities.kinds.keystoneservice.blocks` makes its decisions."""

from dataclasses import replace

from os_service_types import ServiceTypes

from activities.api.children import ownership
from activities.api.children.model import Child
from activities.api.kubernetes.kinds import KORC_ROLE_ASSIGNMENT, KORC_SERVICE
from activities.api.specs.keystoneservice import Catalog
from activities.api.steps.decision import Decision, Observed, parse_child
from activities.clients.errors import NotServed
from activities.engine.context import StepContext
from activities.engine.steps import step
from activities.keystone.catalog.services import describe_regionless_endpoints, other_services
from activities.keystone.children.adoption import SERVICE_TYPE
from activities.kinds.keystoneservice import kind, manifests, sweep
from activities.kinds.keystoneservice.blocks import decide_catalog, warn_about_other_services
from activities.kinds.keystoneservice.steps.context import CATALOG, ServiceContext

_TYPES = ServiceTypes()

_UNKNOWN_TYPE = f"!{SERVICE_TYPE},!c5c3.io/keystoneapplicationcredential-name"
"""Selects the Services whose labels do not tell their type, except the imports for access rules."""


@step(kind.KIND, kind.CATALOG_READY, "provision the catalog of {order}")
async def provision_catalog(step_context: StepContext) -> Decision:
    """Probes for the service, then creates it and its endpoints."""
    ctx = ServiceContext.from_context(step_context)
    order = ctx.order
    catalog = ctx.spec.catalog
    async with await ctx.projection() as projection:
        if catalog is None:
            read_result = await ctx.read(projection, CATALOG)
        else:
            entry = manifests.catalog_manifests(order, catalog)
            read_result = await ctx.read(projection, CATALOG, [(entry.service, entry.probe)])
            await projection.expect_missing(*entry.read_by_name(projection.observed))

        def decide(observed: Observed) -> Decision:
            former_identity = ctx.former_identity(read_result, observed)
            removal = ctx.decide_sweep(CATALOG.children, former_identity, observed)
            return decide_catalog(order, catalog, observed, removal, former_identity.description)

        decision = await ctx.drive(projection, decide)
        await ctx.release_former_claims(read_result, projection, ready=decision.verdict.status)

    on_regions = ""
    if catalog is not None and decision.verdict.status:
        on_regions = describe_regionless_endpoints(manifests.catalog_manifests(order, catalog), projection.observed)
        decision = warn_about_other_services(decision, await _other_services(ctx, catalog, projection.observed))
        # This check comes last, so that a failure still lets the step reconcile the catalog and release old claims.
        if catalog.registered_limits and (refusal := sweep.check_limits(await _list_role_assignments(ctx))):
            return replace(decision, verdict=refusal)
    on_unknown_children = ownership.describe(
        ownership.mentions(sweep.unsupported_children(ctx.marks, projection.observed))
    )
    return ownership.with_remarks(decision, sweep.describe_limits(catalog), on_unknown_children, on_regions)


async def _list_role_assignments(ctx: ServiceContext) -> list[Child]:
    try:
        listed = await ctx.management.list(KORC_ROLE_ASSIGNMENT, ctx.plane.namespace, labels=ctx.marks.labels)
    except NotServed:
        return []
    return [parse_child(KORC_ROLE_ASSIGNMENT, raw) for raw in listed["items"]]


async def _other_services(ctx: ServiceContext, catalog: Catalog, observed: Observed) -> list[Child]:
    """Returns the K-ORC Services of other orders that have the same type, or an alias of it."""
    own = ctx.children.find_owned(KORC_SERVICE, "service", observed)
    types = _TYPES.get_all_types(catalog.service_type)
    services: list[Child] = []
    # The lists are not part of the projection, because no write depends on the children of other orders.
    for labels in (f"{SERVICE_TYPE} in ({','.join(types)})", _UNKNOWN_TYPE):
        listed = await ctx.management.list(KORC_SERVICE, ctx.plane.namespace, labels=labels)
        services += (parse_child(KORC_SERVICE, raw) for raw in listed["items"])
    return other_services(services, types, own.status.id if own else "")
