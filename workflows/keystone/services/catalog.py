"""Decides on a service in Keystone's catalog and its endpoints, for the kinds that register one.

Clients look an endpoint up by region. Where K-ORC serves Region, an endpoint has a **regional** child, which refers to
an import of the plane's region. Elsewhere it has a **plain** child. The two have different names, because `regionRef`
is immutable. Once K-ORC serves Region, each plain child that is Ready moves:

1. A probe shows that the regional child cannot adopt a foreign endpoint, and an import by id that no administrator has
   changed the plain child's endpoint.
2. The regional child is created. It adopts that endpoint if it is in the region already, and otherwise makes a new one.
3. The plain child is deleted. It is detached first if its endpoint may be the regional child's.

So the catalog has the interface throughout, and a teardown at any point has a child that deletes each endpoint.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, NamedTuple

from workflows.api.child import Child
from workflows.api.kinds import KORC_ENDPOINT, KORC_REGION, KORC_SERVICE
from workflows.api.orders.keystoneservice import Endpoint
from workflows.children.manifests import Manifests
from workflows.children.removal import RemovalDecision
from workflows.children.state import ChildState, Phase, worst_unready_state, writes_of
from workflows.keystone import korc, lookup
from workflows.keystone.child import blocked_decision, decide_child, decide_import, detach_without_login
from workflows.keystone.manifests import import_manifest, managed_manifest
from workflows.keystone.provision import adoption
from workflows.keystone.provision.probing import ManagedResource, MessageParts
from workflows.keystone.services import endpoints
from workflows.reconcile.decision import Decision
from workflows.reconcile.naming import claim_name
from workflows.reconcile.observed import Body, Observed, mention
from workflows.reconcile.verdict import Verdict, not_ready

_READY = ChildState(phase=Phase.READY)


class EndpointSuffixes(NamedTuple):
    """The suffixes of an endpoint's two children, with `{}` for the interface."""

    plain: str
    regional: str

    def of(self, interface: str) -> tuple[str, str]:
        return self.plain.format(interface), self.regional.format(interface)


@dataclass(frozen=True, kw_only=True)
class CatalogManifests:
    """Builds the children of one service in the catalog.

    adopt         the order takes over an existing service and its endpoints
    probes_new    True to probe Keystone for a foreign endpoint before each new one. With False, it is probed
                  only before a plain child is replaced by a regional one
    """

    children: Manifests
    type: str
    name: str
    endpoints: Sequence[Endpoint]
    suffixes: EndpointSuffixes
    adopt: bool = False
    probes_new: bool = False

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
        return claim_name(self.children.plane.key, "Service", self.type, self.name, exact=True)

    @property
    def folded_claim(self) -> str:
        """Returns the name that earlier releases gave the claim. It ignores case and accents in type and name."""
        return claim_name(self.children.plane.key, "Service", self.type, self.name)

    def endpoint(self, declared: Endpoint) -> dict[str, Any]:
        """Returns the manifest of the plain child, which names no region."""
        return self._endpoint(declared, self.suffixes.plain)

    def regional_endpoint(self, declared: Endpoint) -> dict[str, Any]:
        return self._endpoint(declared, self.suffixes.regional, regionRef=self.children.name("region"))

    def current(self, declared: Endpoint, seen: Observed) -> dict[str, Any]:
        """Returns the manifest of the child that serves this endpoint now, which is the regional one if possible."""
        regional = self.regional_endpoint(declared)
        if KORC_REGION in seen.unserved:
            if seen.of(regional) is None:
                return self.endpoint(declared)
            # Keep using the regional Endpoint after a K-ORC downgrade, because a second Endpoint object would adopt the
            # same Keystone endpoint.
            return self._endpoint(declared, self.suffixes.regional)
        if seen.of(regional) is None and self.own(self.endpoint(declared), seen):
            # The existing Endpoint without a region has not been replaced by a regional one yet.
            return self.endpoint(declared)
        return regional

    def own(self, body: Body, seen: Observed) -> Child | None:
        """Returns the live child for this manifest, or None if it is missing or foreign."""
        live = seen.of(body)
        if live is None or not self.children.marks.own(live.metadata):
            return None
        return live

    def endpoint_id(self, declared: Endpoint, seen: Observed) -> str:
        """Returns the endpoint's Keystone id: that of the regional child, or until it has one, of the plain child."""
        for body in (self.regional_endpoint(declared), self.endpoint(declared)):
            live = self.own(body, seen)
            if live is not None and live.status.id:
                return live.status.id
        return ""

    def read_by_name(self, seen: Observed) -> list[Body]:
        """Returns the Region and Endpoints that the step has to read by name, in addition to its list by label.

        That list misses a foreign object with a child's name, and some children that CobaltCore has made.
        """
        if KORC_REGION in seen.unserved:
            return [self.current(declared, seen) for declared in self.endpoints]
        bodies: list[Body] = [self.region]
        for declared in self.endpoints:
            regional = self.regional_endpoint(declared)
            bodies.append(regional)
            if seen.of(self.service) is not None and seen.of(regional) is None:
                # Also read the Endpoint without a region, in case it has not been replaced by a regional one yet.
                bodies.append(self.endpoint(declared))
        return bodies

    def probed(self, *, remedy: str, recreate: str) -> ManagedResource:
        """Describes the Service, its probe and its claim for `decide_managed_resource`.

        `MessageParts` explains the two arguments.
        """
        named = f"service {self.name!r} of type {self.type!r}"
        return ManagedResource(
            child=self.service,
            probe=self.probe,
            claim=self.claim,
            folded_claim=self.folded_claim,
            marks=self.children.marks,
            wording=MessageParts(named=named, where="the catalog", remedy=remedy, recreate=recreate),
            adopt=self.adopt,
            same=lambda name, resource: (resource.get("type"), name) == (self.type, self.name),
        )

    def _endpoint(self, declared: Endpoint, suffix: str, **more: str) -> dict[str, Any]:
        service = self.children.name("service")
        resource = {"interface": declared.interface, "url": declared.url, "serviceRef": service, "enabled": True}
        return managed_manifest(self.children, KORC_ENDPOINT, suffix.format(declared.interface), resource | more)


def decide_endpoints(
    entry: CatalogManifests, service: ChildState, seen: Observed, check: ChildState = _READY
) -> list[ChildState]:
    """Returns the states of the region's import and of the endpoints.

    service  the state of the Service
    check    a check of the caller that must be READY before an endpoint is created
    """
    live = entry.own(entry.service, seen)
    # Add endpoints only after the service has its real name without a collision, because clients find a service by its
    # type and would start using them.
    if live is None or adoption.declares_temporary_name(live) or service.phase in (Phase.REFUSED, Phase.COLLISION):
        return []

    states = _region_states(entry, seen)
    may_create = service.ready and all(state.ready for state in states)
    if may_create and any(_is_new(entry, declared, seen) for declared in entry.endpoints):
        unused = endpoints.check_no_foreign_endpoint(_endpoints_to_probe(entry, seen), entry.children, seen)
        obstacles = [state for state in (check, unused) if not state.ready]
        states += obstacles
        may_create = not obstacles

    for declared in entry.endpoints:
        # Always keep an existing endpoint up to date, even while new ones cannot be created.
        if may_create or not _is_new(entry, declared, seen):
            states.append(_move_to_region(entry, declared, seen) or _current_state(entry, declared, seen))
        if handover := _detach_replaced_endpoint(entry, declared, seen):
            states.append(handover)
    return states


def kept_endpoints(entry: CatalogManifests, seen: Observed) -> set[str]:
    """Returns the names of the Endpoint children and imports that are still needed. The caller deletes the others."""
    names = endpoints.probes_of(_endpoints_to_probe(entry, seen), entry.children)
    for declared in entry.endpoints:
        current = entry.current(declared, seen)["metadata"]["name"]
        names |= {current, current + lookup.PROBE}
        plain = entry.own(entry.endpoint(declared), seen)
        if plain is not None and not _is_replaced(plain, _regional_replacement(entry, declared, seen)):
            names.add(plain.metadata.name)
    return names


def decide_condition(
    entry: CatalogManifests,
    states: Sequence[ChildState],
    swept: RemovalDecision,
    seen: Observed,
    type_: str,
    reasons: Mapping[Phase, str],
) -> Decision:
    """Returns the condition `type_` and the next writes.

    states  the states of the service and of its endpoints
    swept   the removal of the endpoints that are no longer needed
    """
    writes = (*writes_of(states), *swept.writes)
    if blocker := worst_unready_state(states):
        return replace(blocked_decision(type_, entry.children.plane, blocker, reasons), writes=writes)
    if swept.left:
        verdict = not_ready(type_, reasons[Phase.WAITING], f"Waiting for {'; '.join(swept.left)}.")
        return Decision(verdict=verdict, writes=writes, linger=swept.linger)
    count = "1 endpoint" if len(entry.endpoints) == 1 else f"{len(entry.endpoints)} endpoints"
    where = "" if _regionless_endpoint_ids(entry, seen) else f" in region {entry.children.plane.region!r}"
    message = f"Service {entry.name!r} of type {entry.type!r} is in the catalog with {count}{where}."
    verdict = Verdict(type=type_, status=True, reason=reasons[Phase.READY], message=message)
    return Decision(verdict=verdict, writes=writes)


def describe_regionless_endpoints(entry: CatalogManifests, seen: Observed) -> str:
    """Returns the advice for endpoints without a region, or an empty string if there are none.

    The advice ends in commands to copy, so nothing may follow it in a message.
    """
    region = entry.children.plane.region
    commands = "; ".join(endpoints.region_command(region, id_) for id_ in _regionless_endpoint_ids(entry, seen))
    if not commands:
        return ""
    return (
        f"This K-ORC version cannot set or read an endpoint's region. For clients that use region {region!r}, ask an"
        f" administrator to run once: {commands}"
    )


def _regionless_endpoint_ids(entry: CatalogManifests, seen: Observed) -> list[str]:
    plain = (entry.own(entry.endpoint(declared), seen) for declared in entry.endpoints)
    return [live.status.id for live in plain if live is not None and live.status.id]


def _region_states(entry: CatalogManifests, seen: Observed) -> list[ChildState]:
    """Returns the state of the region's import, or no state if the import is not needed."""
    if KORC_REGION in seen.unserved:
        return []
    live = entry.own(entry.region, seen)
    is_needed = any(_is_new(entry, declared, seen) for declared in entry.endpoints)
    if live is not None and live.deleting and not is_needed:
        # Ignore a terminating Region import. K-ORC blocks its deletion while Endpoints refer to it, and they keep
        # working meanwhile.
        return []
    return [decide_import(entry.region, entry.children.marks, seen)]


def _current_state(entry: CatalogManifests, declared: Endpoint, seen: Observed) -> ChildState:
    return endpoints.decide_endpoint(entry.current(declared, seen), entry.children, seen, {"serviceID": entry.service})


def _is_new(entry: CatalogManifests, declared: Endpoint, seen: Observed) -> bool:
    """True if the next write for this endpoint would make K-ORC create one in Keystone, or adopt an existing one."""
    if _regionless_child_to_move(entry, declared, seen) is not None:
        return True
    return endpoints.could_adopt(entry.current(declared, seen), seen)


def _endpoints_to_probe(entry: CatalogManifests, seen: Observed) -> list[Body]:
    """Returns the manifests of the endpoints that may be written only after a probe has found no foreign match."""
    bodies: list[Body] = []
    for declared in entry.endpoints:
        current = entry.current(declared, seen)
        if not entry.adopt and _regionless_child_to_move(entry, declared, seen):
            # Probe for the regional endpoint first, because an administrator may have created it manually.
            bodies.append(entry.regional_endpoint(declared))
        elif entry.probes_new and endpoints.could_adopt(current, seen):
            bodies.append(current)
    return bodies


def _regionless_child_to_move(entry: CatalogManifests, declared: Endpoint, seen: Observed) -> Child | None:
    """Returns the endpoint's plain child if it is time to create the regional one, and otherwise None."""
    if KORC_REGION in seen.unserved or seen.of(entry.regional_endpoint(declared)) is not None:
        return None
    plain = entry.own(entry.endpoint(declared), seen)
    if plain is None or not _current_state(entry, declared, seen).ready:
        # Move an endpoint to the region only while it is ready, which excludes a disabled endpoint.
        return None
    return plain


def _move_to_region(entry: CatalogManifests, declared: Endpoint, seen: Observed) -> ChildState | None:
    """Begins to replace the endpoint's plain child by creating the regional one. Returns None if that is not due."""
    plain = _regionless_child_to_move(entry, declared, seen)
    if plain is None:
        return None
    if obstacle := endpoints.check_endpoint_unchanged(entry.endpoint(declared), plain, entry.children, seen):
        return obstacle
    return decide_child(entry.regional_endpoint(declared), entry.children.marks, seen)


def _regional_replacement(entry: CatalogManifests, declared: Endpoint, seen: Observed) -> Child | None:
    """Returns the regional child once it has its endpoint in Keystone, and None before that."""
    live = entry.own(entry.regional_endpoint(declared), seen)
    if live is None or live.deleting:
        return None
    if not live.status.id or not korc.available(live):
        return None
    return live


def _is_replaced(plain: Child, successor: Child | None) -> bool:
    """True if the plain child may be deleted, or is being deleted already.

    That requires a regional child with an endpoint (`successor`). If both may have the same endpoint, the plain child
    must also be detached, or its deletion would remove that endpoint.
    """
    if plain.deleting:
        return True
    if successor is None:
        return False
    has_other_endpoint = bool(plain.status.id) and plain.status.id != successor.status.id
    return has_other_endpoint or adoption.keeps_resource_on_delete(plain)


def _detach_replaced_endpoint(entry: CatalogManifests, declared: Endpoint, seen: Observed) -> ChildState | None:
    """Detaches a plain child whose deletion could remove the regional child's endpoint, or returns None."""
    plain = entry.own(entry.endpoint(declared), seen)
    successor = _regional_replacement(entry, declared, seen)
    if plain is None or successor is None or _is_replaced(plain, successor):
        return None
    message = (
        f"{mention(entry.endpoint(declared))} is being replaced by {successor.metadata.name}. The endpoint stays in"
        " Keystone."
    )
    # Remove the child's credential in the same patch, so that K-ORC cannot write an outdated URL or `enabled` value to
    # Keystone.
    return ChildState(phase=Phase.WAITING, message=message, writes=(detach_without_login(plain, log=message),))
