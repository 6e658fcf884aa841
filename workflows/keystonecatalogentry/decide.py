"""Decides on a KeystoneCatalogEntry: its type, and then its service and endpoints (`workflows.keystone.catalog`)."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import partial

from workflows.api.child import Child
from workflows.api.controlplane import ControlPlane
from workflows.api.kinds import KORC_ENDPOINT
from workflows.api.orders.keystonecatalogentry import KeystoneCatalogEntrySpec
from workflows.children.controller import Keeps
from workflows.children.manifests import Manifests, plain_marks
from workflows.children.removal import decide_removal
from workflows.children.state import ChildState, Phase
from workflows.keystone import adoption, answers, catalog, provisioning
from workflows.keystone.catalog import Entry, Suffixes
from workflows.keystone.child import reasons_by_phase
from workflows.keystone.declared import ENDPOINTS, PROOFS, REGIONS, SERVICES
from workflows.keystonecatalogentry import reasons, service_type
from workflows.keystonecatalogentry.service_type import ServiceType
from workflows.reconcile import gates, unknown
from workflows.reconcile.decision import Act, Decision, Write, write
from workflows.reconcile.naming import claim_name
from workflows.reconcile.observed import Seen, reference_to
from workflows.reconcile.order import OrderRef
from workflows.reconcile.payloads import OrderSeen
from workflows.reconcile.verdict import FROZEN_SECONDS

CHILDREN = (ENDPOINTS, SERVICES, REGIONS, *PROOFS)

_PLAIN = "-plain"
SUFFIXES = Suffixes(plain=f"endpoint-{{}}{_PLAIN}", regional="endpoint-{}")
_REASONS = reasons_by_phase(
    error=reasons.ERROR, collision=reasons.COLLISION, failed=reasons.FAILED, waiting=reasons.WAITING
) | {Phase.READY: reasons.REGISTERED}


@dataclass(frozen=True)
class EntryOrder:
    """`exclusive` is None if the catalog may have several services of the type."""

    ref: OrderRef
    entry: Entry
    exclusive: ServiceType | None


marks = partial(plain_marks, "catalogentry")


def keeps(ref: OrderRef, order: OrderSeen) -> Keeps:
    """Everything but the endpoints of undeclared interfaces."""
    stem = f"{marks(ref, '').prefix}endpoint-"
    declared = {each.interface for each in KeystoneCatalogEntrySpec.model_validate(order.spec).endpoints}
    return lambda name: not name.startswith(stem) or name.removeprefix(stem).removesuffix(_PLAIN) in declared


def reported_claim(ref: OrderRef, order: OrderSeen, _plane: ControlPlane | None) -> str:
    spec = KeystoneCatalogEntrySpec.model_validate(order.spec)
    return claim_name(order.plane_key, "Service", spec.service_type, spec.service_name or ref.name, exact=True)


def consent(order: OrderRef, plane_key: str, plane: ControlPlane | None) -> gates.Gate | None:
    """Every user of the cloud sees the catalog, so the namespace's entry has to allow it explicitly."""
    entry = plane.assignment(order.namespace, order.cluster) if plane else None
    if entry is None or entry.allow_catalog_entries:
        return gates.assignment(order, plane_key, plane)
    return gates.Gate(
        reason=reasons.NOT_ALLOWED,
        message=f"ControlPlane {plane_key} assigns namespace {order.namespace!r} on {order.location} without"
        " allowCatalogEntries (spec.namespaceAssignments); the order is frozen until that is set to true.",
        requeue_after=FROZEN_SECONDS,
    )


def decide(order: EntryOrder, seen: Seen) -> Decision:
    """The condition, the status and the next writes."""
    entry = order.entry
    children = entry.children
    service = _service(order, seen)
    states = [service, *catalog.decide_endpoints(entry, service, seen, _type_before_first_endpoint(order, seen))]
    unserved = unknown.unknown_children(children.marks, seen, partial(_could_make, children))
    staying = catalog.kept_endpoints(entry, seen) | {child.metadata.name for child in unserved}
    swept = decide_removal((ENDPOINTS,), children.marks, children.plane, seen, staying.__contains__)
    decision = catalog.decide_condition(entry, states, swept, seen, reasons.CATALOG_READY, _REASONS)
    fields = _fields(entry, seen)
    if decision.verdict.status:
        fields["serviceName"] = entry.name
    decision = replace(decision, writes=(*decision.writes, *_finished_probes(order, states, seen)), fields=fields)
    remarks = unknown.describe(unknown.mentions(unserved)), catalog.describe_plain(entry, seen)
    return unknown.with_remarks(decision, *remarks)


def _could_make(children: Manifests, child: Child) -> bool:
    """True if some spec leads to this child."""
    suffix = child.metadata.name.removeprefix(children.marks.prefix)
    if suffix in ("service", "region") or suffix.endswith(answers.PROBE):
        return True
    is_of_own_service = (child.spec.get("resource") or {}).get("serviceRef") == children.name("service")
    return is_of_own_service and bool(re.fullmatch(f"endpoint-(public|internal|admin)({_PLAIN})?", suffix))


def _service(order: EntryOrder, seen: Seen) -> ChildState:
    """A Service that exists keeps its type, even if the type has been reserved or taken since."""
    is_new = seen.of(order.entry.service) is None
    if is_new and order.exclusive and not (free := service_type.decide_new(order.ref, order.exclusive, seen)).ready:
        return free
    probed = order.entry.probed(
        remedy="An order never takes over a service: order under another serviceName.",
        recreate="Delete this order and create it again.",
    )
    return provisioning.decide_probed(order.ref, probed, seen)


def _type_before_first_endpoint(order: EntryOrder, seen: Seen) -> ChildState:
    """The first endpoint needs the type to be still unused."""
    entry = order.entry
    service = entry.own(entry.service, seen)
    own = (each for each in seen.of_kind(KORC_ENDPOINT) if entry.children.marks.own(each.metadata))
    if order.exclusive is None or service is None or any("resource" in each.spec for each in own):
        return ChildState(phase=Phase.READY)
    return service_type.decide_unused(order.exclusive, service.status.id, seen)


def _finished_probes(order: EntryOrder, states: Sequence[ChildState], seen: Seen) -> list[Write]:
    """Deletes the searches for the type once the Service or the first endpoint that they were made for exists."""
    children = order.entry.children
    unsettled = any(each.phase in (Phase.REFUSED, Phase.COLLISION, Phase.PROBING) for each in states)
    if unsettled or seen.of(order.entry.service) is None:
        return []
    return [
        write(Act.DELETE, reference_to(child))
        for child in seen.children.values()
        if child.metadata.name.startswith(children.name(service_type.STEM))
        and child.metadata.name.endswith(answers.PROBE)
        and children.marks.own(child.metadata)
        and not child.deleting
    ]


def _fields(entry: Entry, seen: Seen) -> dict[str, object]:
    rows = []
    for declared in entry.endpoints:
        id_ = entry.endpoint_id(declared, seen)
        rows.append({"interface": declared.interface, **({"id": id_} if id_ else {})})
    service_id = adoption.reported_id(entry.own(entry.service, seen), entry.service, seen.ids)
    return {"serviceID": service_id or None, "endpoints": rows or None}
