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


def decide_new(order: OrderRef, probed: ManagedResource, wanted: Body, seen: Observed) -> ChildState:
    """Creates the child once its name is free in Keystone and the order has claimed it."""
    obstacle = (
        _check_no_other_manager(probed, seen)
        or awaits_deletion(wanted, probed.marks, seen)
        or _check_name_is_free(order, probed, seen)
        or take_claim(order, probed, seen)
    )
    if obstacle:
        return obstacle

    writes = [write(WriteOperation.APPLY, wanted)]
    probe = seen.of(probed.probe)
    if probe is not None and not probe.deleting:
        writes.append(probed.probe_deletion)
    message = f"{probed.wording.subject} is about to be created."
    return ChildState(phase=Phase.WAITING, message=message, writes=tuple(writes))


def _check_no_other_manager(probed: ManagedResource, seen: Observed) -> ChildState | None:
    """Reports a collision if the resource that the order would adopt is managed by a foreign K-ORC object.

    Nothing else detects that: an adoption has no probe, and an order taken over from CobaltCore has no claim.
    """
    if not probed.adopt:
        return None
    kind = probed.child["kind"]
    namespace = probed.child["metadata"]["namespace"]
    for other in seen.of_kind(kind):
        meta = other.metadata
        if meta.namespace != namespace or probed.marks.own(meta):
            continue
        if adoption.is_managed(other) and probed.same(adoption.name_of(other), korc.declared_resource(other)):
            message = (
                f"{probed.wording.subject} in {probed.wording.where} is managed by {kind} {namespace}/{meta.name},"
                " which is not owned by this order. A resource that another object manages is never adopted."
            )
            return ChildState(phase=Phase.COLLISION, message=message)
    return None


def _check_name_is_free(order: OrderRef, probed: ManagedResource, seen: Observed) -> ChildState | None:
    """Probes Keystone for the name. Returns None if no resource has it, or the order may adopt that resource."""
    if probed.adopt:
        return None
    if waiting := probing.wait_for_probe(probed, seen, probing.BEFORE_CREATION):
        return waiting
    probe = probed.live_probe(seen)
    if korc.read_probe(probe) is korc.ImportResult.RESOLVED:
        return _report_collision(order, probed, probe, seen)
    return None


def _report_collision(order: OrderRef, probed: ManagedResource, probe: Child, seen: Observed) -> ChildState:
    """Reports the resource that the probe has found. The claim on its name shows whether it is another order's.

    Such a resource is in use, so the usual advice for a collision does not apply. The probe is repeated as soon as that
    claim is gone.
    """
    collision = probing.collision(probed, probe, seen)
    reading = probing.read_claim(probe.metadata.namespace, probed.claim)
    if probed.claim not in seen.claims and reading.key not in seen.absent:
        return replace(collision, writes=(reading,))

    was_claimed = _CLAIMED in probe.metadata.annotations
    if seen.claims.get(probed.claim, order.workflow_id) != order.workflow_id:
        marking = () if was_claimed else (annotate(probed.probe, _CLAIMED, "true"),)
        return replace(_claimed_by_another(probed), writes=marking)
    if was_claimed:
        return replace(collision, writes=(probed.probe_deletion,))
    return collision


def _claimed_by_another(probed: ManagedResource) -> ChildState:
    """Reports a collision with another order. That order is not named, because it may be another tenant's."""
    lease = f"{probed.child['metadata']['namespace']}/{probed.claim}"
    wording = probed.wording
    message = f"Another order has claimed {wording.named} in {wording.where} (Lease {lease}). {wording.if_claimed}"
    return ChildState(phase=Phase.COLLISION, message=message)


def take_claim(order: OrderRef, probed: ManagedResource, seen: Observed) -> ChildState | None:
    """Claims the name against other orders. Returns None once the order holds the claim."""
    holder = seen.claims.get(probed.claim)
    if holder == order.workflow_id:
        return None

    if holder is not None:
        return _claimed_by_another(probed)

    namespace = probed.child["metadata"]["namespace"]
    claim = probing.acquire_claim(namespace, probed.claim, probed.child["kind"].kind.lower())
    if probed.folded_claim:
        claim = legacy.with_folded_claim(claim, probed.folded_claim)
    message = f"Reserving the name of {probed.wording.named} so that no other order can use it."
    return ChildState(phase=Phase.WAITING, message=message, writes=(claim,))
