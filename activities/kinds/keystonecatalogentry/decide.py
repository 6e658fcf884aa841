"""Decides on a KeystoneCatalogEntry: its type, and then its service and endpoints."""

import re
from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import partial

from activities.api.children import ownership
from activities.api.children.manifests import ChildManifests, default_ownership_marks
from activities.api.children.model import Child
from activities.api.children.naming import CLAIMS, claim_name
from activities.api.children.removal import Keeps, decide_removal
from activities.api.children.state import ChildState, Phase
from activities.api.kubernetes.kinds import KORC_SERVICE, LEASE
from activities.api.orders import gates
from activities.api.orders.identity import OrderRef
from activities.api.orders.verdict import FROZEN_SECONDS
from activities.api.planes.controlplane import PLANE_TYPES, ControlPlane
from activities.api.specs.keystonecatalogentry import KeystoneCatalogEntrySpec
from activities.api.steps.decision import Body, Decision, Observed, Write, WriteOperation, reference_to, write
from activities.api.steps.payloads import ObservedOrder
from activities.keystone import korc
from activities.keystone.catalog.endpoints import managed_endpoints
from activities.keystone.catalog.services import (
    CatalogManifests,
    EndpointSuffixes,
    decide_condition,
    decide_endpoints,
    describe_regionless_endpoints,
    kept_endpoints,
)
from activities.keystone.children import adoption, provisioning, updates
from activities.keystone.children.lifecycle import blocked_decision, import_manifest, reasons_by_phase
from activities.keystone.declared import ENDPOINTS, PROOFS, REGIONS, SERVICES
from activities.keystone.lookups import existence
from activities.keystone.lookups.collisions import ImmutableName, ManagedResource, acquire_claim, delete_stale_probe
from activities.keystone.lookups.existence import Lookup, LookupPending, ResourceFound, ResourceGone, look_up
from activities.kinds.keystonecatalogentry import reasons

# -- service type ------------------------------------------------------------------------------------------------------
# Decides whether the order may have its service type.
#
# Clients choose a service by its type or an alias, and take the first endpoint. A second service of a type would
# therefore receive other users' tokens. So the type is looked up and claimed before the Service is made, and looked up
# again before its first endpoint.

STEM = "type"
"""The beginning of the probes' suffixes."""

_OWN = "c5c3.io/own-service"
"""Annotation of a probe: the id of the order's service when the probe began."""
REMEDY = "Order a different service type, or ask the platform team to allow sharing this one."


@dataclass(frozen=True)
class ServiceType:
    """Builds the probes for a service type, and the name of its claim.

    type   the type as the order spells it, such as `volumev3`
    names  its official name, such as `block-storage`, and then its aliases
    """

    children: ChildManifests
    type: str
    names: tuple[str, ...]

    @property
    def claim(self) -> str:
        return claim_name(self.children.plane.key, "ServiceType", "", self.names[0])

    def probe(self, name: str, own_id: str) -> Body:
        body = import_manifest(self.children, KORC_SERVICE, f"{STEM}-{name}{existence.PROBE}", {"type": name})
        return {**body, "metadata": {**body["metadata"], "annotations": {_OWN: own_id}}}

    @property
    def proof(self) -> Body:
        plane = self.children.plane
        name = self.children.name(f"{STEM}s{existence.PROBE}")
        return existence.proof_for(name, KORC_SERVICE, self.children.marks, plane, plane.cred_ref)


def claim_service_type(order: OrderRef, type_: ServiceType, observed: Observed) -> ChildState:
    """Looks the type up and claims it, before the Service is created. The state is READY once both are done."""
    plane = type_.children.plane
    unused = check_type_unused(type_, "", observed)
    if not unused.ready:
        return unused
    holder = observed.claims.get(type_.claim)
    if holder is None:
        claim = acquire_claim(plane.namespace, type_.claim, "servicetype")
        return ChildState(phase=Phase.WAITING, message="Reserving the service type for this order.", writes=(claim,))
    if holder != order.workflow_id:
        lease = f"Lease {plane.namespace}/{type_.claim}"
        message = f"Another order has claimed the service type {type_.type!r} or an alias ({lease}). {REMEDY}"
        return ChildState(phase=Phase.COLLISION, message=message)
    return unused


def check_type_unused(type_: ServiceType, own_id: str, observed: Observed) -> ChildState:
    """Looks up the type and its aliases. The state is READY if no other service has one of them.

    own_id  the id of the order's own service, or empty if it has none yet
    """

    def is_empty(probe: Child) -> bool:
        """The probe for the type of the order's existing service must find that service. Any other must be empty."""
        if own_id and korc.import_filter(probe).get("type") == type_.type:
            return probe.status.id == own_id
        return korc.import_found_nothing(probe)

    lookup_spec = Lookup(
        probes=[type_.probe(name, own_id) for name in type_.names],
        proof=type_.proof,
        marks=type_.children.marks,
        message=f"Checking whether the catalog has a service of type {type_.type!r}",
        is_empty=is_empty,
    )
    match look_up(lookup_spec, observed):
        case LookupPending() as asking:
            return asking.state(Phase.PROBING)
        case ResourceFound(probe):
            writes = delete_stale_probe(reference_to(probe), probe, observed)
            return ChildState(phase=Phase.COLLISION, message=_describe_taken(type_, probe), writes=writes)
        case ResourceGone():
            return ChildState(phase=Phase.READY)


def _describe_taken(type_: ServiceType, probe: Child) -> str:
    name = korc.import_filter(probe)["type"]
    service = probe.status.resource.get("name", "")
    has_real_name = bool(service) and not service.startswith(adoption.INTERIM)
    which = f"the service {service!r}" if has_real_name else "another service"
    alias = "" if name == type_.type else f", which clients treat as {type_.type!r}"
    return f"The catalog already has {which} of type {name!r}{alias}. {REMEDY}"


# -- service and endpoints ---------------------------------------------------------------------------------------------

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
    if edited := updates.check_not_edited(order.ref, _managed_service(entry), observed):
        return replace(blocked_decision(reasons.CATALOG_READY, children.plane, edited, _REASONS), writes=edited.writes)

    service = _decide_service(order, observed)
    type_check = _recheck_service_type(order, observed)
    states = [service, *decide_endpoints(entry, service, observed, type_check)]

    unknown_children = ownership.unknown_children(children.marks, observed, partial(_is_supported_child, children))
    staying = kept_endpoints(entry, observed) | {child.metadata.name for child in unknown_children}
    removal = decide_removal((ENDPOINTS,), children.marks, children.plane, observed, lambda name: name in staying)

    decision = decide_condition(entry, states, removal, observed, reasons.CATALOG_READY, _REASONS)
    fields = _status_fields(entry, observed)
    if decision.verdict.status:
        fields["serviceName"] = entry.name
    decision = replace(
        decision, writes=(*decision.writes, *_delete_finished_probes(order, states, observed)), fields=fields
    )
    on_unknown_children = ownership.describe(ownership.mentions(unknown_children))
    return ownership.with_remarks(decision, on_unknown_children, describe_regionless_endpoints(entry, observed))


def _is_supported_child(children: ChildManifests, child: Child) -> bool:
    """True if a KeystoneCatalogEntry with some spec would create a child of this name."""
    suffix = child.metadata.name.removeprefix(children.marks.prefix)
    if suffix in ("service", "region") or suffix.endswith(existence.PROBE):
        return True
    is_of_own_service = korc.declared_resource(child).get("serviceRef") == children.name("service")
    return is_of_own_service and bool(re.fullmatch(f"endpoint-(public|internal|admin)({_PLAIN})?", suffix))


def _decide_service(order: EntryOrder, observed: Observed) -> ChildState:
    """Returns the state of the Service, which is created only once its type and its name are free."""
    live = observed.get(order.entry.service)
    if reserved := _check_not_reserved(order, live, observed):
        return reserved
    if live is None and order.exclusive_type is not None:
        type_state = claim_service_type(order.ref, order.exclusive_type, observed)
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
        message = f"{reserves} the service type {entry.type!r} for itself. {REMEDY}"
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
    if order.exclusive_type is None or service is None or managed_endpoints(entry.children, observed):
        return ChildState(phase=Phase.READY)
    return check_type_unused(order.exclusive_type, service.status.id, observed)


def _delete_finished_probes(order: EntryOrder, states: Sequence[ChildState], observed: Observed) -> list[Write]:
    """Deletes the probes for the service type, once the Service exists and no check is open."""
    children = order.entry.children
    unsettled = any(state.phase in (Phase.REFUSED, Phase.COLLISION, Phase.PROBING) for state in states)
    if unsettled or observed.get(order.entry.service) is None:
        return []
    deletions = []
    for child in observed.children.values():
        name = child.metadata.name
        is_probe = name.startswith(children.name(STEM)) and name.endswith(existence.PROBE)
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
