"""Decides whether the order may have its service type.

Clients choose a service by its type or an alias, and take the first endpoint. A second service of a type would
therefore receive other users' tokens. So the type is searched for and claimed before the Service is made, and searched
for again before its first endpoint.
"""

from __future__ import annotations

from dataclasses import dataclass, replace

from workflows.api.child import Child
from workflows.api.controlplane import PLANE_TYPES
from workflows.api.kinds import KORC_SERVICE, LEASE
from workflows.children.manifests import Manifests
from workflows.children.state import ChildState, Phase, as_declared, foreign_or_deleting
from workflows.keystone import adoption, answers, korc
from workflows.keystone.manifests import imported
from workflows.keystone.probing import is_spent, is_stale
from workflows.reconcile.decision import Act, Write, write
from workflows.reconcile.naming import CLAIMS, claim_name
from workflows.reconcile.observed import Body, Seen
from workflows.reconcile.order import OrderRef

STEM = "type"
"""The beginning of the probes' suffixes."""

_OWN = "c5c3.io/own-service"
"""Annotation of a search: the id of the order's service when the search began."""
_REMEDY = "An order never takes over a service type: order another type, or ask the platform team to share this one."


@dataclass(frozen=True)
class ServiceType:
    """`names` has the official name of the type, and then its aliases."""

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
        """The proof that follows the searches."""
        plane = self.children.plane
        name = self.children.name(f"{STEM}s{answers.PROBE}")
        return answers.proof(name, KORC_SERVICE, self.children.marks, plane, plane.cred_ref)


def decide_new(order: OrderRef, type_: ServiceType, seen: Seen) -> ChildState:
    """READY once an order without a Service holds the claim on a type that the catalog lacks."""
    plane = type_.children.plane
    if type_.names[0] in PLANE_TYPES:
        message = f"ControlPlane {plane.key} reserves the service type {type_.declared!r} for itself. {_REMEDY}"
        return ChildState(phase=Phase.COLLISION, message=message)
    if not (unused := decide_unused(type_, "", seen)).ready:
        return unused
    holder = seen.claims.get(type_.claim)
    if holder is None:
        body = {"metadata": {"labels": {CLAIMS: "servicetype"}}}
        claim = Write(act=Act.CLAIM, kind=LEASE, namespace=plane.namespace, name=type_.claim, body=body)
        return ChildState(phase=Phase.WAITING, message="The service type is about to be claimed.", writes=(claim,))
    if holder != order.workflow_id:
        lease = f"Lease {plane.namespace}/{type_.claim}"
        message = f"Another order claims the service type {type_.declared!r} or an alias ({lease}). {_REMEDY}"
        return ChildState(phase=Phase.COLLISION, message=message)
    return unused


def decide_unused(type_: ServiceType, own_id: str, seen: Seen) -> ChildState:
    """READY once Keystone has shown that no service has the type or an alias, except the one with `own_id`."""
    message = f"Checking whether the catalog has a service of type {type_.declared!r}"
    searches = {name: type_.search(name, own_id) for name in type_.names}
    for body in (*searches.values(), type_.answer):
        obstacle = foreign_or_deleting(live, type_.children.marks) if (live := seen.of(body)) else None
        if obstacle is not None and obstacle.phase is Phase.REFUSED:
            return obstacle
    found = {name: live for name, body in searches.items() if (live := seen.of(body)) and not live.deleting}
    outdated = [
        write(Act.DELETE, searches[name])
        for name, live in found.items()
        if not as_declared(live, searches[name]) or is_spent(live)
    ]
    if outdated:
        return ChildState(phase=Phase.PROBING, message=f"{message}.", writes=tuple(outdated))
    for name, live in found.items():
        if korc.read_probe(live) is korc.Probe.RESOLVED and not (own_id and live.status.id == own_id):
            again = (write(Act.DELETE, searches[name]),) if is_stale(live, seen) else ()
            return ChildState(phase=Phase.COLLISION, message=_taken(type_, name, live), writes=again)
    pending = [
        live
        for name, live in found.items()
        if not (live.status.id if own_id and name == type_.declared else korc.pending_external(live))
    ]
    state = answers.decide_absent([*searches.values()], type_.answer, message, seen, empty=not pending)
    if state.ready:
        return state
    return replace(state, phase=Phase.PROBING, child=next(iter(pending), seen.of(type_.answer)))


def _taken(type_: ServiceType, name: str, search: Child) -> str:
    service = search.status.resource.get("name", "")
    which = f"the service {service!r}" if service and not service.startswith(adoption.INTERIM) else "another service"
    alias = "" if name == type_.declared else f", which clients treat as {type_.declared!r}"
    return f"The catalog has {which} of type {name!r}{alias}. {_REMEDY}"
