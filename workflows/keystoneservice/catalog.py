"""Decides on the catalog block: the service behind its probe, its endpoints, and undeclared children."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from workflows.api.child import Child
from workflows.api.orders.keystoneservice import Catalog, CatalogStatus, EndpointStatus
from workflows.children.removal import RemovalDecision
from workflows.children.state import ChildState, Phase
from workflows.keystone import recreate
from workflows.keystone.child import reasons_by_phase
from workflows.keystone.provision import adoption, provisioning
from workflows.keystone.services import same_type
from workflows.keystone.services.catalog import CatalogManifests, decide_condition, decide_endpoints
from workflows.keystoneservice import manifests, reasons
from workflows.keystoneservice.blocks import CATALOG_CONDITION
from workflows.keystoneservice.manifests import ServiceOrder
from workflows.reconcile.decision import Decision
from workflows.reconcile.observed import Observed
from workflows.reconcile.unmanaged_children import with_remarks

_REASONS = reasons_by_phase(
    error=reasons.CATALOG_ERROR,
    collision=reasons.SERVICE_COLLISION,
    failed_reason=reasons.CATALOG_FAILED,
    waiting_reason=reasons.WAITING_FOR_CATALOG,
) | {Phase.READY: reasons.CATALOG_REGISTERED}


def decide_catalog(
    order: ServiceOrder,
    catalog: Catalog | None,
    observed: Observed,
    removal: RemovalDecision,
    former_children: str = "",
) -> Decision:
    """Returns the catalog's condition, its new status and the next writes.

    removal          the removal of the children that the spec does not declare
    former_children  names the service of an earlier spec that has to be removed first, if there is one
    """
    if catalog is None:
        return CATALOG_CONDITION.when_undeclared(removal)
    entry = manifests.catalog_manifests(order, catalog)
    if former_children:
        return CATALOG_CONDITION.while_replacing(
            removal, former_children, _catalog_status(entry, observed, with_ids=False)
        )

    service = _decide_service(order, entry, observed)
    states = [service, *decide_endpoints(entry, service, observed)]
    decision = decide_condition(entry, states, removal, observed, reasons.CATALOG_READY, _REASONS)
    has_own_service = observed.get(entry.service) is not None and service.phase is not Phase.REFUSED
    return replace(decision, fields={"catalog": _catalog_status(entry, observed, with_ids=has_own_service)})


def warn_about_other_services(decision: Decision, other_services: Sequence[Child]) -> Decision:
    """Adds a warning to the True condition if the catalog has other services of the same type.

    The status gets their ids, so that the watcher can signal the order when one of them is deleted.
    """
    if not other_services:
        return decision
    catalog = {**decision.fields["catalog"], "otherServiceIDs": [other.status.id for other in other_services]}
    remark = (
        f"The catalog also has {same_type.describe(other_services)}. Clients that look up this type may get either."
    )
    return with_remarks(replace(decision, fields={"catalog": catalog}), remark)


def _decide_service(order: ServiceOrder, catalog: CatalogManifests, observed: Observed) -> ChildState:
    resource = catalog.managed_resource(
        remedy=(
            "Existing services are not adopted automatically. Set spec.catalog.adopt to true to adopt this"
            " service, or create an order with a different serviceName. After adoption, deleting the order"
            " deletes the service and all its endpoints."
        ),
        recreate=recreate.catalog_instructions(order.spec) if order.spec else "",
    )
    return provisioning.decide_managed_resource(order.ref, resource, observed)


def _catalog_status(catalog: CatalogManifests, observed: Observed, *, with_ids: bool) -> dict[str, object]:
    """Builds `status.catalog`, with one row for each declared interface. Unknown ids are empty."""
    endpoints = []
    for endpoint in catalog.endpoints:
        endpoint_id = catalog.endpoint_id(endpoint, observed) if with_ids else ""
        endpoints.append(EndpointStatus(interface=endpoint.interface, id=endpoint_id))
    service_id = adoption.reported_id(observed.get(catalog.service), catalog.service, observed.ids) if with_ids else ""
    status = CatalogStatus(service_id=service_id, endpoints=tuple(endpoints))
    return status.model_dump(mode="json", by_alias=True)
