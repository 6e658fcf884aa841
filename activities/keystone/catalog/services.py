"""Decides on a service in Keystone's catalog and its endpoints, for the kinds that register one."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, NamedTuple

from activities.api.children.manifests import ChildManifests
from activities.api.children.model import Child
from activities.api.children.naming import claim_name
from activities.api.children.removal import RemovalDecision
from activities.api.children.state import ChildState, Phase, worst_unready_state, writes_of
from activities.api.kubernetes.kinds import KORC_ENDPOINT, KORC_REGION, KORC_SERVICE
from activities.api.orders.verdict import Verdict, not_ready
from activities.api.specs.keystoneservice import Endpoint
from activities.api.steps.decision import Body, Decision, Observed, mention, reference_to
from activities.keystone import korc
from activities.keystone.catalog.endpoints import (
    check_endpoint_unchanged,
    check_no_foreign_endpoint,
    could_adopt,
    decide_endpoint,
    probes_of,
    region_command,
)
from activities.keystone.children import adoption
from activities.keystone.children.lifecycle import (
    blocked_decision,
    decide_child,
    decide_import,
    detach_without_login,
    import_manifest,
    managed_manifest,
)
from activities.keystone.lookups import existence
from activities.keystone.lookups.collisions import ManagedResource, MessageParts
from activities.keystone.lookups.existence import PROBE

# -- services ----------------------------------------------------------------------------------------------------------
# Clients look an endpoint up by region. Where K-ORC serves Region, an endpoint has a **regional** child, which refers
# to an import of the plane's region. Elsewhere it has a **plain** child. The two have different names, because
# `regionRef` is immutable. Once K-ORC serves Region, each plain child that is Ready moves:
#
# 1. A probe shows that the regional child cannot adopt a foreign endpoint, and an import by id that no administrator
#    has changed the plain child's endpoint.
# 2. The regional child is created. It adopts that endpoint if it is in the region already, and otherwise makes
#    a new one.
# 3. The plain child is deleted. It is detached first if its endpoint may be the regional child's.
#
# So the catalog has the interface throughout, and a teardown at any point has a child that deletes each endpoint.

_READY = ChildState(phase=Phase.READY)


class EndpointSuffixes(NamedTuple):
    """The suffixes of an endpoint's two children, with `{}` for the interface."""

    plain: str
    regional: str

    def for_endpoint(self, interface: str) -> tuple[str, str]:
        return self.plain.format(interface), self.regional.format(interface)


@dataclass(frozen=True, kw_only=True)
class CatalogManifests:
    """Builds the children of one service in the catalog.

    adopt                the order takes over an existing service and its endpoints
    probe_new_endpoints  True to probe Keystone for a foreign endpoint before each new one. With False, it is probed
                         only before a plain child is replaced by a regional one
    """

    children: ChildManifests
    type: str
    name: str
    endpoints: Sequence[Endpoint]
    suffixes: EndpointSuffixes
    adopt: bool = False
    probe_new_endpoints: bool = False

    @property
    def service(self) -> dict[str, Any]:
        return managed_manifest(
            self.children, KORC_SERVICE, "service", {"type": self.type, "name": self.name, "enabled": True}
        )

    @property
    def probe(self) -> dict[str, Any]:
        return import_manifest(self.children, KORC_SERVICE, "service-probe", {"type": self.type, "name": self.name})

    @property
    def region(self) -> dict[str, Any]:
        return import_manifest(self.children, KORC_REGION, "region", {"name": self.children.plane.region})

    @property
    def claim(self) -> str:
        """Returns the name of the Lease that claims type and name together, because Keystone admits duplicates."""
        return self.claim_on(self.type, self.name)

    def claim_on(self, type_: str, name: str) -> str:
        return claim_name(self.children.plane.key, "Service", type_, name, case_sensitive=True)

    @property
    def legacy_claim(self) -> str:
        """Returns the name that earlier releases gave the claim. It ignores case and accents in type and name."""
        return claim_name(self.children.plane.key, "Service", self.type, self.name)

    def endpoint(self, endpoint: Endpoint) -> dict[str, Any]:
        """Returns the manifest of the plain child, which names no region."""
        return self._endpoint(endpoint, self.suffixes.plain)

    def regional_endpoint(self, endpoint: Endpoint) -> dict[str, Any]:
        return self._endpoint(endpoint, self.suffixes.regional, regionRef=self.children.name("region"))

    def current_endpoint(self, endpoint: Endpoint, observed: Observed) -> dict[str, Any]:
        """Returns the manifest of the child that serves this endpoint now, which is the regional one if possible."""
        regional = self.regional_endpoint(endpoint)
        if KORC_REGION in observed.missing_crds:
            if observed.get(regional) is None:
                return self.endpoint(endpoint)
            # Keep using the regional Endpoint after a K-ORC downgrade, because a second Endpoint object would adopt the
            # same Keystone endpoint.
            return self._endpoint(endpoint, self.suffixes.regional)
        if observed.get(regional) is None and self.find_owned(self.endpoint(endpoint), observed):
            # The existing Endpoint without a region has not been replaced by a regional one yet.
            return self.endpoint(endpoint)
        return regional

    def find_owned(self, body: Body, observed: Observed) -> Child | None:
        """Returns the live child for this manifest, or None if it is missing or foreign."""
        live = observed.get(body)
        if live is None or not self.children.marks.owns(live.metadata):
            return None
        return live

    def endpoint_id(self, endpoint: Endpoint, observed: Observed) -> str:
        """Returns the endpoint's Keystone id: that of the regional child, or until it has one, of the plain child."""
        for body in (self.regional_endpoint(endpoint), self.endpoint(endpoint)):
            live = self.find_owned(body, observed)
            if live is not None and live.status.id:
                return live.status.id
        return ""

    def read_by_name(self, observed: Observed) -> list[Body]:
        """Returns the Region and Endpoints that the step has to read by name, in addition to its list by label.

        That list misses a foreign object with a child's name, and some children that CobaltCore has made.
        """
        if KORC_REGION in observed.missing_crds:
            return [self.current_endpoint(endpoint, observed) for endpoint in self.endpoints]
        bodies: list[Body] = [self.region]
        for endpoint in self.endpoints:
            regional = self.regional_endpoint(endpoint)
            bodies.append(regional)
            if observed.get(self.service) is not None and observed.get(regional) is None:
                # Also read the Endpoint without a region, in case it has not been replaced by a regional one yet.
                bodies.append(self.endpoint(endpoint))
        return bodies

    def managed_resource(self, *, remedy: str, recreate: str) -> ManagedResource:
        """Describes the Service, its probe and its claim for `decide_managed_resource`.

        `MessageParts` explains the two arguments.
        """
        named = f"service {self.name!r} of type {self.type!r}"
        return ManagedResource(
            child=self.service,
            probe=self.probe,
            claim=self.claim,
            legacy_claim=self.legacy_claim,
            marks=self.children.marks,
            wording=MessageParts(title=named, scope="the catalog", remedy=remedy, remedy_if_deleted=recreate),
            adopt=self.adopt,
            is_same_resource=lambda name, resource: (resource.get("type"), name) == (self.type, self.name),
        )

    def _endpoint(self, endpoint: Endpoint, suffix: str, **more: str) -> dict[str, Any]:
        service = self.children.name("service")
        resource = {"interface": endpoint.interface, "url": endpoint.url, "serviceRef": service, "enabled": True}
        return managed_manifest(self.children, KORC_ENDPOINT, suffix.format(endpoint.interface), resource | more)


def decide_endpoints(
    catalog: CatalogManifests, service: ChildState, observed: Observed, check: ChildState = _READY
) -> list[ChildState]:
    """Returns the states of the region's import and of the endpoints.

    service  the state of the Service
    check    a check of the caller that must be READY before an endpoint is created
    """
    live = catalog.find_owned(catalog.service, observed)
    # Add endpoints only after the service has its real name without a collision, because clients find a service by its
    # type and would start using them.
    if live is None or adoption.declares_temporary_name(live) or service.phase in (Phase.REFUSED, Phase.COLLISION):
        return []

    states = _region_states(catalog, observed)
    may_create = service.ready and all(state.ready for state in states)
    if may_create and any(_is_new(catalog, endpoint, observed) for endpoint in catalog.endpoints):
        unused = check_no_foreign_endpoint(_endpoints_to_probe(catalog, observed), catalog.children, observed)
        obstacles = [state for state in (check, unused) if not state.ready]
        states += obstacles
        may_create = not obstacles

    for endpoint in catalog.endpoints:
        # Always keep an existing endpoint up to date, even while new ones cannot be created.
        if may_create or not _is_new(catalog, endpoint, observed):
            states.append(_move_to_region(catalog, endpoint, observed) or _current_state(catalog, endpoint, observed))
        if handover := _detach_replaced_endpoint(catalog, endpoint, observed):
            states.append(handover)
    return states


def kept_endpoints(catalog: CatalogManifests, observed: Observed) -> set[str]:
    """Returns the names of the Endpoint children and imports that are still needed. The caller deletes the others."""
    names = probes_of(_endpoints_to_probe(catalog, observed), catalog.children)
    for endpoint in catalog.endpoints:
        current = catalog.current_endpoint(endpoint, observed)["metadata"]["name"]
        names |= {current, current + existence.PROBE}
        regionless_child = catalog.find_owned(catalog.endpoint(endpoint), observed)
        if regionless_child is not None and not _is_replaced(
            regionless_child, _regional_replacement(catalog, endpoint, observed)
        ):
            names.add(regionless_child.metadata.name)
    return names


def decide_condition(
    catalog: CatalogManifests,
    states: Sequence[ChildState],
    removal: RemovalDecision,
    observed: Observed,
    type_: str,
    reasons: Mapping[Phase, str],
) -> Decision:
    """Returns the condition `type_` and the next writes.

    states   the states of the service and of its endpoints
    removal  the removal of the endpoints that are no longer needed
    """
    writes = (*writes_of(states), *removal.writes)
    if blocker := worst_unready_state(states):
        return replace(blocked_decision(type_, catalog.children.plane, blocker, reasons), writes=writes)
    if removal.remaining:
        verdict = not_ready(type_, reasons[Phase.WAITING], f"Waiting for {'; '.join(removal.remaining)}.")
        return Decision(verdict=verdict, writes=writes, linger=removal.linger)
    count = "1 endpoint" if len(catalog.endpoints) == 1 else f"{len(catalog.endpoints)} endpoints"
    where = "" if _regionless_endpoint_ids(catalog, observed) else f" in region {catalog.children.plane.region!r}"
    message = f"Service {catalog.name!r} of type {catalog.type!r} is in the catalog with {count}{where}."
    verdict = Verdict(type=type_, status=True, reason=reasons[Phase.READY], message=message)
    return Decision(verdict=verdict, writes=writes)


def describe_regionless_endpoints(catalog: CatalogManifests, observed: Observed) -> str:
    """Returns the advice for endpoints without a region, or an empty string if there are none.

    The advice ends in commands to copy, so nothing may follow it in a message.
    """
    region = catalog.children.plane.region
    commands = "; ".join(region_command(region, id_) for id_ in _regionless_endpoint_ids(catalog, observed))
    if not commands:
        return ""
    return (
        f"This K-ORC version cannot set or read an endpoint's region. For clients that use region {region!r}, ask an"
        f" administrator to run once: {commands}"
    )


def _regionless_endpoint_ids(catalog: CatalogManifests, observed: Observed) -> list[str]:
    plain = (catalog.find_owned(catalog.endpoint(endpoint), observed) for endpoint in catalog.endpoints)
    return [live.status.id for live in plain if live is not None and live.status.id]


def _region_states(catalog: CatalogManifests, observed: Observed) -> list[ChildState]:
    """Returns the state of the region's import, or no state if the import is not needed."""
    if KORC_REGION in observed.missing_crds:
        return []
    live = catalog.find_owned(catalog.region, observed)
    is_needed = any(_is_new(catalog, endpoint, observed) for endpoint in catalog.endpoints)
    if live is not None and live.deleting and not is_needed:
        # Ignore a terminating Region import. K-ORC blocks its deletion while Endpoints refer to it, and they keep
        # working meanwhile.
        return []
    return [decide_import(catalog.region, catalog.children.marks, observed)]


def _current_state(catalog: CatalogManifests, endpoint: Endpoint, observed: Observed) -> ChildState:
    return decide_endpoint(
        catalog.current_endpoint(endpoint, observed), catalog.children, observed, {"serviceID": catalog.service}
    )


def _is_new(catalog: CatalogManifests, endpoint: Endpoint, observed: Observed) -> bool:
    """True if the next write for this endpoint would make K-ORC create one in Keystone, or adopt an existing one."""
    if _regionless_child_to_move(catalog, endpoint, observed) is not None:
        return True
    return could_adopt(catalog.current_endpoint(endpoint, observed), observed)


def _endpoints_to_probe(catalog: CatalogManifests, observed: Observed) -> list[Body]:
    """Returns the manifests of the endpoints that may be written only after a probe has found no foreign match."""
    bodies: list[Body] = []
    for endpoint in catalog.endpoints:
        current = catalog.current_endpoint(endpoint, observed)
        if not catalog.adopt and _regionless_child_to_move(catalog, endpoint, observed):
            # Probe for the regional endpoint first, because an administrator may have created it manually.
            bodies.append(catalog.regional_endpoint(endpoint))
        elif catalog.probe_new_endpoints and could_adopt(current, observed):
            bodies.append(current)
    return bodies


def _regionless_child_to_move(catalog: CatalogManifests, endpoint: Endpoint, observed: Observed) -> Child | None:
    """Returns the endpoint's plain child if it is time to create the regional one, and otherwise None."""
    if KORC_REGION in observed.missing_crds or observed.get(catalog.regional_endpoint(endpoint)) is not None:
        return None
    regionless_child = catalog.find_owned(catalog.endpoint(endpoint), observed)
    if regionless_child is None or not _current_state(catalog, endpoint, observed).ready:
        # Move an endpoint to the region only while it is ready, which excludes a disabled endpoint.
        return None
    return regionless_child


def _move_to_region(catalog: CatalogManifests, endpoint: Endpoint, observed: Observed) -> ChildState | None:
    """Begins to replace the endpoint's plain child by creating the regional one. Returns None if that is not due."""
    regionless_child = _regionless_child_to_move(catalog, endpoint, observed)
    if regionless_child is None:
        return None
    if obstacle := check_endpoint_unchanged(catalog.endpoint(endpoint), regionless_child, catalog.children, observed):
        return obstacle
    return decide_child(catalog.regional_endpoint(endpoint), catalog.children.marks, observed)


def _regional_replacement(catalog: CatalogManifests, endpoint: Endpoint, observed: Observed) -> Child | None:
    """Returns the regional child once it has its endpoint in Keystone, and None before that."""
    live = catalog.find_owned(catalog.regional_endpoint(endpoint), observed)
    if live is None or live.deleting:
        return None
    if not live.status.id or not korc.is_available(live):
        return None
    return live


def _is_replaced(regionless_child: Child, successor: Child | None) -> bool:
    """True if the plain child may be deleted, or is being deleted already.

    That requires a regional child with an endpoint (`successor`). If both may have the same endpoint, the plain child
    must also be detached, or its deletion would remove that endpoint.
    """
    if regionless_child.deleting:
        return True
    if successor is None:
        return False
    has_other_endpoint = bool(regionless_child.status.id) and regionless_child.status.id != successor.status.id
    return has_other_endpoint or adoption.keeps_resource_on_delete(regionless_child)


def _detach_replaced_endpoint(catalog: CatalogManifests, endpoint: Endpoint, observed: Observed) -> ChildState | None:
    """Detaches a plain child whose deletion could remove the regional child's endpoint, or returns None."""
    regionless_child = catalog.find_owned(catalog.endpoint(endpoint), observed)
    successor = _regional_replacement(catalog, endpoint, observed)
    if regionless_child is None or successor is None or _is_replaced(regionless_child, successor):
        return None
    message = (
        f"{mention(catalog.endpoint(endpoint))} is being replaced by {successor.metadata.name}. The endpoint stays in"
        " Keystone."
    )
    # Remove the child's credential in the same patch, so that K-ORC cannot write an outdated URL or `enabled` value to
    # Keystone.
    return ChildState(
        phase=Phase.WAITING, message=message, writes=(detach_without_login(regionless_child, log=message),)
    )


# -- services of one type ----------------------------------------------------------------------------------------------
# Finds the other services of a type among the K-ORC objects beside a plane.
#
# Clients choose a service by its type or an alias, so a second service may receive their tokens. A KeystoneService is
# served all the same, and its message and the doctor name the others. A service without such an object is seen only
# by the audit.

_MOST = 3
"""The oldest few are reported, so that the result does not change with each further service of the type."""


def other_services(services: Iterable[Child], types: Collection[str], own_id: str) -> list[Child]:
    """Returns up to three services that have one of these types and not the id `own_id`, oldest first."""
    by_id: dict[str, Child] = {}
    for child in sorted(services, key=_age_and_name):
        if child.status.id != own_id and _is_in_catalog(child) and _field(child, "type") in types:
            # Deduplicate by Keystone ID, because several K-ORC objects can import the same service.
            by_id.setdefault(child.status.id, child)
    return list(by_id.values())[:_MOST]


def describe(other_services: Sequence[Child]) -> str:
    """Lists the services for a message: `service 'zones' of type 'dns' (Service openstack/zones)`."""
    return ", ".join(
        f"service {_field(other, 'name')!r} of type {_field(other, 'type')!r} ({mention(reference_to(other))})"
        for other in other_services
    )


def _age_and_name(child: Child) -> tuple[str, str]:
    return str(child.metadata.creation_timestamp), child.metadata.name


def _is_in_catalog(child: Child) -> bool:
    if not child.status.id or child.deleting or korc.is_deleted_in_keystone(child):
        return False
    if child.metadata.name.endswith(PROBE):
        # Ignore probes, because they are never refreshed and are deleted within seconds.
        return False
    if "-allowed-service-v" in child.metadata.name and korc.import_filter(child):
        # Ignore the imports for access rules, because they are never refreshed and may refer to a deleted service.
        return False
    # Ignore a service that still has its temporary name, because it has no endpoints yet.
    return not _field(child, "name").startswith(adoption.INTERIM)


def _field(child: Child, name: str) -> str:
    """Returns a field of the service as the child declares it, or for an import as K-ORC reports it."""
    return str(korc.declared_resource(child).get(name) or child.status.resource.get(name) or "")
