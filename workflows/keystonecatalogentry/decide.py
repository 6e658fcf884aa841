"""Decides on a KeystoneCatalogEntry: its type, and then its service and endpoints."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import partial

from workflows.api.child import Child
from workflows.api.controlplane import PLANE_TYPES, ControlPlane
from workflows.api.kinds import LEASE
from workflows.api.orders.keystonecatalogentry import KeystoneCatalogEntrySpec
from workflows.children.controller import Keeps
from workflows.children.manifests import ChildManifests, default_ownership_marks
from workflows.children.removal import decide_removal
from workflows.children.state import ChildState, Phase
from workflows.keystone import korc, lookup
from workflows.keystone.child import blocked_decision, reasons_by_phase
from workflows.keystone.declared import ENDPOINTS, PROOFS, REGIONS, SERVICES
from workflows.keystone.provision import adoption, edits, provisioning
from workflows.keystone.provision.probing import ImmutableName, ManagedResource
from workflows.keystone.services import catalog, endpoints
from workflows.keystone.services.catalog import CatalogManifests, EndpointSuffixes
from workflows.keystonecatalogentry import reasons, service_type
from workflows.keystonecatalogentry.service_type import ServiceType
from workflows.reconcile import gates, unmanaged_children
from workflows.reconcile.decision import Decision, Write, WriteOperation, write
from workflows.reconcile.naming import CLAIMS, claim_name
from workflows.reconcile.observed import Observed, reference_to
from workflows.reconcile.order import OrderRef
from workflows.reconcile.payloads import ObservedOrder
from workflows.reconcile.verdict import FROZEN_SECONDS

CHILDREN = (ENDPOINTS, SERVICES, REGIONS, *PROOFS)

_PLAIN = "-plain"
SUFFIXES = EndpointSuffixes(plain=f"endpoint-{{}}{_PLAIN}", regional="endpoint-{}")
_REASONS = reasons_by_phase(
    error=reasons.ERROR, collision=reasons.COLLISION, failed_reason=reasons.FAILED, waiting_reason=reasons.WAITING
) | {Phase.READY: reasons.REGISTERED}


@dataclass(frozen=True)
class EntryOrder:
    """The input of `decide`.

    exclusive_type  the service type, which no other service may have. None if the platform team shares that type
    """

    ref: OrderRef
    entry: CatalogManifests
    exclusive_type: ServiceType | None

    @property
    def has_reserved_name(self) -> bool:
        """True for the name that would make `openstack service show keystone` fail for every user."""
        return self.entry.name.casefold() == "keystone"

    @property
    def has_reserved_type(self) -> bool:
        return self.exclusive_type is not None and self.exclusive_type.names[0] in PLANE_TYPES


marks = partial(default_ownership_marks, "catalogentry")


def expected_children_filter(ref: OrderRef, order: ObservedOrder) -> Keeps:
    """Returns a predicate on a child's name: False only for an endpoint that was removed from the spec."""
    stem = f"{marks(ref, '').prefix}endpoint-"
    declared = {endpoint.interface for endpoint in KeystoneCatalogEntrySpec.model_validate(order.spec).endpoints}

    def is_declared(name: str) -> bool:
        if not name.startswith(stem):
            # Keep every child that is not an Endpoint.
            return True
        interface = name.removeprefix(stem).removesuffix(_PLAIN)
        return interface in declared

    return is_declared


def reported_claim(ref: OrderRef, order: ObservedOrder, _plane: ControlPlane | None) -> str:
    """Returns the name of the Lease that claims the order's service type and name."""
    spec = KeystoneCatalogEntrySpec.model_validate(order.spec)
    return claim_name(order.plane_key, "Service", spec.service_type, spec.service_name or ref.name, case_sensitive=True)


def check_catalog_allowed(order: OrderRef, plane_key: str, plane: ControlPlane | None) -> gates.GateFailure | None:
    """Refuses a namespace without `allowCatalogEntries`, which is needed because all users see the catalog."""
    refusal = gates.check_namespace_assigned(order, plane_key, plane)
    entry = plane.assignment(order.namespace, order.cluster) if plane else None
    if refusal or entry is None or entry.allow_catalog_entries:
        return refusal
    return gates.GateFailure(
        reason=reasons.NOT_ALLOWED,
        message=(
            f"ControlPlane {plane_key} assigns namespace {order.namespace!r} on {order.location}"
            " without allowCatalogEntries (spec.namespaceAssignments)."
            " The order is frozen until that field is set to true."
        ),
        requeue_after=FROZEN_SECONDS,
    )


def decide(order: EntryOrder, observed: Observed) -> Decision:
    """Returns the order's condition, status and next writes."""
    entry = order.entry
    children = entry.children
    if edited := edits.check_not_edited(order.ref, _managed_service(entry), observed):
        return replace(blocked_decision(reasons.CATALOG_READY, children.plane, edited, _REASONS), writes=edited.writes)

    service = _decide_service(order, observed)
    type_check = _recheck_service_type(order, observed)
    states = [service, *catalog.decide_endpoints(entry, service, observed, type_check)]

    unknown_children = unmanaged_children.unknown_children(
        children.marks, observed, partial(_is_supported_child, children)
    )
    staying = catalog.kept_endpoints(entry, observed) | {child.metadata.name for child in unknown_children}
    removal = decide_removal((ENDPOINTS,), children.marks, children.plane, observed, lambda name: name in staying)

    decision = catalog.decide_condition(entry, states, removal, observed, reasons.CATALOG_READY, _REASONS)
    fields = _status_fields(entry, observed)
    if decision.verdict.status:
        fields["serviceName"] = entry.name
    decision = replace(
        decision, writes=(*decision.writes, *_delete_finished_probes(order, states, observed)), fields=fields
    )
    on_unknown_children = unmanaged_children.describe(unmanaged_children.mentions(unknown_children))
    return unmanaged_children.with_remarks(
        decision, on_unknown_children, catalog.describe_regionless_endpoints(entry, observed)
    )


def _is_supported_child(children: ChildManifests, child: Child) -> bool:
    """True if a KeystoneCatalogEntry with some spec would create a child of this name."""
    suffix = child.metadata.name.removeprefix(children.marks.prefix)
    if suffix in ("service", "region") or suffix.endswith(lookup.PROBE):
        return True
    is_of_own_service = korc.declared_resource(child).get("serviceRef") == children.name("service")
    return is_of_own_service and bool(re.fullmatch(f"endpoint-(public|internal|admin)({_PLAIN})?", suffix))


def _decide_service(order: EntryOrder, observed: Observed) -> ChildState:
    """Returns the state of the Service, which is created only once its type and its name are free."""
    live = observed.get(order.entry.service)
    if reserved := _check_not_reserved(order, live, observed):
        return reserved
    if live is None and order.exclusive_type is not None:
        type_state = service_type.claim_service_type(order.ref, order.exclusive_type, observed)
        if not type_state.ready:
            return type_state
    return provisioning.decide_managed_resource(order.ref, _managed_service(order.entry), observed)


def _check_not_reserved(order: EntryOrder, service: Child | None, observed: Observed) -> ChildState | None:
    """Rejects a reserved name or type, unless the Service was created with it before it was reserved."""
    entry = order.entry
    # An earlier release let a Service follow an edit. The order then holds a claim, but not for this type and name.
    held = {lease.metadata.name for lease in observed.of_kind(LEASE) if lease.metadata.labels.get(CLAIMS) == "service"}
    has_followed_edit = bool(held) and held.isdisjoint((entry.claim, entry.legacy_claim))
    may_keep_type = service is not None and (service.deleting or not has_followed_edit)
    may_keep_name = may_keep_type and service is not None and not adoption.declares_temporary_name(service)

    reserves = f"ControlPlane {entry.children.plane.key} reserves"
    if order.has_reserved_name and not may_keep_name:
        message = (
            f"{reserves} the service name {entry.name!r} for its identity service; delete this order and create one"
            " with another serviceName."
        )
    elif order.has_reserved_type and not may_keep_type:
        message = f"{reserves} the service type {entry.type!r} for itself. {service_type.REMEDY}"
    else:
        return None
    return ChildState(phase=Phase.COLLISION, message=message)


def _managed_service(entry: CatalogManifests) -> ManagedResource:
    resource = entry.managed_resource(
        remedy="An order never takes over an existing service. Create an order with a different serviceName.",
        recreate="Delete this order and create it again.",
    )
    return replace(resource, immutable=ImmutableName("serviceName", entry.claim_on))


def _recheck_service_type(order: EntryOrder, observed: Observed) -> ChildState:
    """Checks once more, before the first endpoint is created, that no other service has the order's service type.

    The state is READY if none has it, and also if no such check is due.
    """
    entry = order.entry
    service = entry.find_owned(entry.service, observed)
    if order.exclusive_type is None or service is None or endpoints.managed_endpoints(entry.children, observed):
        return ChildState(phase=Phase.READY)
    return service_type.check_type_unused(order.exclusive_type, service.status.id, observed)


def _delete_finished_probes(order: EntryOrder, states: Sequence[ChildState], observed: Observed) -> list[Write]:
    """Deletes the probes for the service type, once the Service exists and no check is open."""
    children = order.entry.children
    unsettled = any(state.phase in (Phase.REFUSED, Phase.COLLISION, Phase.PROBING) for state in states)
    if unsettled or observed.get(order.entry.service) is None:
        return []
    deletions = []
    for child in observed.children.values():
        name = child.metadata.name
        is_probe = name.startswith(children.name(service_type.STEM)) and name.endswith(lookup.PROBE)
        if is_probe and children.marks.owns(child.metadata) and not child.deleting:
            deletions.append(write(WriteOperation.DELETE, reference_to(child)))
    return deletions


def _status_fields(catalog: CatalogManifests, observed: Observed) -> dict[str, object]:
    """Returns the status fields with the Keystone ids of the service and of its endpoints."""
    rows = []
    for endpoint in catalog.endpoints:
        row: dict[str, str] = {"interface": endpoint.interface}
        if endpoint_id := catalog.endpoint_id(endpoint, observed):
            row["id"] = endpoint_id
        rows.append(row)
    service_id = adoption.reported_id(catalog.find_owned(catalog.service, observed), catalog.service, observed.ids)
    return {"serviceID": service_id or None, "endpoints": rows or None}
