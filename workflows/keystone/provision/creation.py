"""Decides on a managed child that does not exist yet: its name is probed in Keystone, and then claimed."""

from __future__ import annotations

from dataclasses import replace

from workflows.api.child import Child
from workflows.children.state import ChildState, Phase
from workflows.keystone import korc, legacy
from workflows.keystone.child import (
    awaits_deletion,
)
from workflows.keystone.provision import adoption, probing
from workflows.keystone.provision.probing import ManagedResource
from workflows.reconcile.decision import WriteOperation, annotate, write
from workflows.reconcile.observed import Body, Observed
from workflows.reconcile.order import OrderRef

_CLAIMED = "c5c3.io/found-while-claimed"
"""Annotation of a probe that has found another order's resource, which may be deleted when that order's claim is."""


def decide_new(order: OrderRef, resource: ManagedResource, desired: Body, observed: Observed) -> ChildState:
    """Creates the child once its name is free in Keystone and the order has claimed it."""
    obstacle = (
        _check_no_other_manager(resource, observed)
        or awaits_deletion(desired, resource.marks, observed)
        or _check_name_is_free(order, resource, observed)
        or take_claim(order, resource, observed)
    )
    if obstacle:
        return obstacle

    writes = [write(WriteOperation.APPLY, desired)]
    probe = observed.get(resource.probe)
    if probe is not None and not probe.deleting:
        writes.append(resource.probe_deletion)
    message = f"{resource.wording.subject} is about to be created."
    return ChildState(phase=Phase.WAITING, message=message, writes=tuple(writes))


def _check_no_other_manager(resource: ManagedResource, observed: Observed) -> ChildState | None:
    """Reports a collision if the resource that the order would adopt is managed by a foreign K-ORC object.

    Nothing else detects that: an adoption has no probe, and an order taken over from CobaltCore has no claim.
    """
    if not resource.adopt:
        return None
    kind = resource.child["kind"]
    namespace = resource.child["metadata"]["namespace"]
    for other in observed.of_kind(kind):
        meta = other.metadata
        if meta.namespace != namespace or resource.marks.owns(meta):
            continue
        if adoption.is_managed(other) and resource.is_same_resource(
            adoption.name_of(other), korc.declared_resource(other)
        ):
            message = (
                f"{resource.wording.subject} in {resource.wording.scope} is managed by {kind} {namespace}/{meta.name},"
                " which is not owned by this order. A resource that another object manages is never adopted."
            )
            return ChildState(phase=Phase.COLLISION, message=message)
    return None


def _check_name_is_free(order: OrderRef, resource: ManagedResource, observed: Observed) -> ChildState | None:
    """Probes Keystone for the name. Returns None if no resource has it, or the order may adopt that resource."""
    if resource.adopt:
        return None
    if waiting := probing.wait_for_probe(resource, observed, probing.BEFORE_CREATION):
        return waiting
    probe = resource.live_probe(observed)
    if korc.read_probe(probe) is korc.ImportResult.RESOLVED:
        return _report_collision(order, resource, probe, observed)
    return None


def _report_collision(order: OrderRef, resource: ManagedResource, probe: Child, observed: Observed) -> ChildState:
    """Reports the resource that the probe has found. The claim on its name shows whether it is another order's.

    Such a resource is in use, so the usual advice for a collision does not apply. The probe is repeated as soon as that
    claim is gone.
    """
    collision = probing.collision_state(resource, probe, observed)
    reading = probing.read_claim(probe.metadata.namespace, resource.claim)
    if resource.claim not in observed.claims and reading.key not in observed.absent:
        return replace(collision, writes=(reading,))

    was_claimed = _CLAIMED in probe.metadata.annotations
    if observed.claims.get(resource.claim, order.workflow_id) != order.workflow_id:
        marking = () if was_claimed else (annotate(resource.probe, _CLAIMED, "true"),)
        return replace(_claimed_by_another(resource), writes=marking)
    if was_claimed:
        return replace(collision, writes=(resource.probe_deletion,))
    return collision


def _claimed_by_another(resource: ManagedResource) -> ChildState:
    """Reports a collision with another order. That order is not named, because it may be another tenant's."""
    lease = f"{resource.child['metadata']['namespace']}/{resource.claim}"
    wording = resource.wording
    message = (
        f"Another order has claimed {wording.title} in {wording.scope} (Lease {lease}). {wording.remedy_if_claimed}"
    )
    return ChildState(phase=Phase.COLLISION, message=message)


def take_claim(order: OrderRef, resource: ManagedResource, observed: Observed) -> ChildState | None:
    """Claims the name against other orders. Returns None once the order holds the claim."""
    holder = observed.claims.get(resource.claim)
    if holder == order.workflow_id:
        return None

    if holder is not None:
        return _claimed_by_another(resource)

    namespace = resource.child["metadata"]["namespace"]
    claim = probing.acquire_claim(namespace, resource.claim, resource.child["kind"].kind.lower())
    if resource.legacy_claim:
        claim = legacy.with_folded_claim(claim, resource.legacy_claim)
    message = f"Reserving the name of {resource.wording.title} so that no other order can use it."
    return ChildState(phase=Phase.WAITING, message=message, writes=(claim,))
