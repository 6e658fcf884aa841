"""Decides whether the order may have its service type.

Clients choose a service by its type or an alias, and take the first endpoint. A second service of a type would
therefore receive other users' tokens. So the type is searched for and claimed before the Service is made, and searched
for again before its first endpoint.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace

from workflows.api.child import Child
from workflows.api.controlplane import PLANE_TYPES
from workflows.api.kinds import KORC_SERVICE
from workflows.children.manifests import Manifests
from workflows.children.state import ChildState, Phase, as_declared, foreign_or_deleting
from workflows.keystone import adoption, answers, korc
from workflows.keystone.manifests import imported
from workflows.keystone.probing import claiming, has_lost_resource, repeat_if_stale
from workflows.reconcile.decision import Act, write
from workflows.reconcile.naming import claim_name
from workflows.reconcile.observed import Body, Seen
from workflows.reconcile.order import OrderRef

STEM = "type"
"""The beginning of the probes' suffixes."""

_OWN = "c5c3.io/own-service"
"""Annotation of a search: the id of the order's service when the search began."""
_REMEDY = "An order never takes over a service type: order another type, or ask the platform team to share this one."


@dataclass(frozen=True)
class ServiceType:
    """Builds the searches for a service type, and the name of its claim.

    declared  the type as the order spells it, such as `volumev3`
    names     its official name, such as `block-storage`, and then its aliases
    """

    children: Manifests
    declared: str
    names: tuple[str, ...]

    @property
    def claim(self) -> str:
        return claim_name(self.children.plane.key, "ServiceType", "", self.names[0])

    def search(self, name: str, own_id: str) -> Body:
        body = imported(self.children, KORC_SERVICE, f"{STEM}-{name}{answers.PROBE}", {"type": name})
        return {**body, "metadata": {**body["metadata"], "annotations": {_OWN: own_id}}}

    @property
    def answer(self) -> Body:
        """Returns the import that follows the searches, and proves that Keystone has answered them."""
        plane = self.children.plane
        name = self.children.name(f"{STEM}s{answers.PROBE}")
        return answers.proof(name, KORC_SERVICE, self.children.marks, plane, plane.cred_ref)


def decide_new(order: OrderRef, type_: ServiceType, seen: Seen) -> ChildState:
    """Searches for the type and claims it, before the Service is created. The state is READY once both are done."""
    plane = type_.children.plane
    if type_.names[0] in PLANE_TYPES:
        message = f"ControlPlane {plane.key} reserves the service type {type_.declared!r} for itself. {_REMEDY}"
        return ChildState(phase=Phase.COLLISION, message=message)
    unused = decide_unused(type_, "", seen)
    if not unused.ready:
        return unused
    holder = seen.claims.get(type_.claim)
    if holder is None:
        claim = claiming(plane.namespace, type_.claim, "servicetype")
        return ChildState(phase=Phase.WAITING, message="The service type is about to be claimed.", writes=(claim,))
    if holder != order.workflow_id:
        lease = f"Lease {plane.namespace}/{type_.claim}"
        message = f"Another order claims the service type {type_.declared!r} or an alias ({lease}). {_REMEDY}"
        return ChildState(phase=Phase.COLLISION, message=message)
    return unused


def decide_unused(type_: ServiceType, own_id: str, seen: Seen) -> ChildState:
    """Searches the catalog for the type and its aliases. The state is READY if no other service has one of them.

    own_id  the id of the order's own service, or empty if it has none yet
    """
    message = f"Checking whether the catalog has a service of type {type_.declared!r}"
    searches = {name: type_.search(name, own_id) for name in type_.names}
    if foreign := _first_foreign([*searches.values(), type_.answer], type_.children, seen):
        return foreign

    running = {}
    for name, body in searches.items():
        live = seen.of(body)
        if live is not None and not live.deleting:
            running[name] = live

    outdated = [
        name for name, live in running.items() if not as_declared(live, searches[name]) or has_lost_resource(live)
    ]
    if outdated:
        # These began before the order had its service, or their match was deleted. K-ORC never repeats a search.
        deletions = tuple(write(Act.DELETE, searches[name]) for name in outdated)
        return ChildState(phase=Phase.PROBING, message=f"{message}.", writes=deletions)

    for name, live in running.items():
        has_found_own = bool(own_id) and live.status.id == own_id
        if korc.read_probe(live) is korc.Probe.RESOLVED and not has_found_own:
            writes = repeat_if_stale(searches[name], live, seen)
            return ChildState(phase=Phase.COLLISION, message=_describe_taken(type_, name, live), writes=writes)

    pending = [live for name, live in running.items() if not _has_expected_result(type_, name, live, own_id)]
    state = answers.decide_absent([*searches.values()], type_.answer, message, seen, empty=not pending)
    if state.ready:
        return state
    waited_on = pending[0] if pending else seen.of(type_.answer)
    return replace(state, phase=Phase.PROBING, child=waited_on)


def _first_foreign(bodies: Sequence[Body], children: Manifests, seen: Seen) -> ChildState | None:
    """Refuses the first foreign object that has the name of one of these imports."""
    for body in bodies:
        live = seen.of(body)
        if live is not None and not children.marks.own(live.metadata):
            return foreign_or_deleting(live, children.marks)
    return None


def _has_expected_result(type_: ServiceType, name: str, search: Child, own_id: str) -> bool:
    """True once the search for the type `name` has the result that shows no foreign service.

    A search for the type of the order's existing service must have found a service. Any other must have found nothing.
    """
    if own_id and name == type_.declared:
        return bool(search.status.id)
    return korc.pending_external(search)


def _describe_taken(type_: ServiceType, name: str, search: Child) -> str:
    service = search.status.resource.get("name", "")
    has_real_name = bool(service) and not service.startswith(adoption.INTERIM)
    which = f"the service {service!r}" if has_real_name else "another service"
    alias = "" if name == type_.declared else f", which clients treat as {type_.declared!r}"
    return f"The catalog has {which} of type {name!r}{alias}. {_REMEDY}"
