"""Decides on the catalog block: the service behind its probe, its endpoints, and undeclared children."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from workflows.api.child import Child
from workflows.api.orders.keystoneservice import Catalog, CatalogStatus, EndpointStatus
from workflows.children.removal import Removing
from workflows.children.state import ChildState, Phase
from workflows.keystone import adoption, provisioning, same_type
from workflows.keystone.catalog import Entry, decide_condition, decide_endpoints
from workflows.keystoneservice import manifests, reasons
from workflows.keystoneservice.blocks import held, left_out, replaced
from workflows.keystoneservice.manifests import ServiceOrder
from workflows.reconcile.decision import Decision
from workflows.reconcile.observed import Seen
from workflows.reconcile.unknown import with_remarks

_REASONS = {
    Phase.REFUSED: reasons.CATALOG_ERROR,
    Phase.COLLISION: reasons.SERVICE_COLLISION,
    Phase.PROBING: reasons.PROBING,
    Phase.FAILED: reasons.CATALOG_FAILED,
    Phase.WAITING: reasons.WAITING_FOR_CATALOG,
    Phase.READY: reasons.CATALOG_REGISTERED,
}


def decide_catalog(
    order: ServiceOrder, catalog: Catalog | None, seen: Seen, swept: Removing, was: str = ""
) -> Decision:
    """The catalog's condition, status and next writes.

    swept  the removal of undeclared children
    was    describes a former identity whose children are still being removed
    """
    if catalog is None:
        return left_out("catalog", held(swept, reasons.CATALOG_READY, reasons.WAITING_FOR_CATALOG))
    entry = manifests.entry(order, catalog)
    if was:
        fields = {"catalog": _status(entry, seen, ours=False)}
        return replaced(swept, was, reasons.CATALOG_READY, reasons.WAITING_FOR_CATALOG, fields)
    service = _decide_service(order, entry, seen)
    states = [service, *decide_endpoints(entry, service, seen)]
    decision = decide_condition(entry, states, swept, seen, reasons.CATALOG_READY, _REASONS)
    ours = seen.of(entry.service) is not None and service.phase is not Phase.REFUSED
    return replace(decision, fields={"catalog": _status(entry, seen, ours=ours)})


def name_other_services(registered: Decision, others: Sequence[Child]) -> Decision:
    """Adds the other services of the type to a True decision. Their ids let the watcher report their deletion."""
    if not others:
        return registered
    catalog = {**registered.fields["catalog"], "otherServiceIDs": [each.status.id for each in others]}
    remark = f"The catalog also has {same_type.describe(others)}. Clients that look up this type may get either."
    return with_remarks(replace(registered, fields={"catalog": catalog}), remark)


def _decide_service(order: ServiceOrder, entry: Entry, seen: Seen) -> ChildState:
    probed = entry.probed(
        remedy="It is not taken over silently: set spec.catalog.adopt to true to take it over, or order under"
        " another serviceName. An adopted service is deleted with the order, and so are all its endpoints.",
        recreate="Take spec.catalog out of the order, wait until it reads CatalogNotDeclared, and put it back.",
    )
    return provisioning.decide_probed(order.ref, probed, seen)


def _status(entry: Entry, seen: Seen, *, ours: bool) -> dict[str, object]:
    """Builds `status.catalog`, with one row per declared interface. Unknown ids are empty."""
    rows = []
    for declared in entry.endpoints:
        rows.append(EndpointStatus(interface=declared.interface, id=entry.endpoint_id(declared, seen) if ours else ""))
    service_id = adoption.reported_id(seen.of(entry.service) if ours else None, entry.service, seen.ids)
    status = CatalogStatus(service_id=service_id, endpoints=tuple(rows))
    return status.model_dump(mode="json", by_alias=True)
