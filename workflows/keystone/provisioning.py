"""Decides on a managed child for which K-ORC could adopt an existing resource: probe, claim, then create.

A child is created so that K-ORC cannot adopt anything for it (`workflows.keystone.adoption`). The probe reports a
collision before anything is created. A child of an earlier release without an id is woken or deleted only after a probe
for its name.

A child outlives an order whose finalizer was removed. The next order of that name may ask for another resource, so a
child is never edited into another identity: that would skip the probe and the claim.

`workflows.keystone.updates` guards the writes to a child that has an id.
"""

from __future__ import annotations

from dataclasses import replace

from workflows.api.child import Child
from workflows.api.kinds import KORC_SERVICE, LEASE
from workflows.children.state import ChildState, Phase, as_declared
from workflows.keystone import adoption, korc, updates, waking
from workflows.keystone.child import (
    awaits_deletion,
    detach_without_login,
    overdue_refresh,
    retry_latched,
    state_before_spec,
    state_of,
    switch_login,
    unlatch,
)
from workflows.keystone.probing import Probed, check_name, collision, foreign_probe, is_spent
from workflows.reconcile.decision import Act, Write, annotate, write
from workflows.reconcile.naming import CLAIMS, EXACT, keystone_name_key
from workflows.reconcile.observed import Body, Seen, mention
from workflows.reconcile.order import OrderRef
from workflows.reconcile.ownership import includes


def decide_probed(order: OrderRef, probed: Probed, seen: Seen) -> ChildState:
    """The child's state and next writes. The first check that applies decides."""
    child = seen.of(probed.child)
    if refused := _unusable_name(probed, child):
        return refused
    wanted = adoption.declared(probed.child, child, seen.uid, adopt=probed.adopt)
    if child is None:
        rival = _rival(probed, seen) if probed.adopt else None
        return rival or awaits_deletion(wanted, probed.marks, seen) or _before_creation(order, probed, wanted, seen)
    return (
        state_before_spec(child, wanted, probed.marks, seen)
        or _left_by_another(order, probed, child, seen)
        or _shared(probed, child, seen)
        or _name_lost(probed, child, seen)
        or _outdated(probed, child, wanted, seen)
        or _stopped(probed, child, wanted, seen)
        or updates.if_vanished(probed, child, wanted, seen)
        or updates.while_disabled(probed, child, wanted, seen)
        or _reported(probed, child, wanted, seen)
    )


def _unusable_name(probed: Probed, child: Child | None) -> ChildState | None:
    """Refuses a name, even with `adopt`, under which the order could get a resource that it did not ask for."""
    name = probed.child["spec"]["resource"]["name"]
    remedy = "Delete this order and create one with another name."
    if keystone_name_key(name).strip().startswith(adoption.INTERIM):
        cause = f"begins with {adoption.INTERIM!r}, which is reserved for resources that are being created"
        return ChildState(phase=Phase.COLLISION, message=f"The name of {probed.wording.named} {cause}. {remedy}")
    has_name = child is not None and bool(child.status.id) and not adoption.is_interim(child)
    if name != name.strip() and not has_name:
        cause = "has white space at one end, which Keystone would remove or hide"
        return ChildState(phase=Phase.REFUSED, message=f"The name of {probed.wording.named} {cause}. {remedy}")
    return None


def _left_by_another(order: OrderRef, probed: Probed, child: Child, seen: Seen) -> ChildState | None:
    """Refuses the child of another identity. A child that has no name yet gets this order's only with its claim."""
    if former := adoption.other_identity(child, probed.child, seen.ids):
        message = (
            f"{mention(probed.child)} was made for {former} by an earlier order of this name, and is not changed into"
            f" {probed.wording.named}. Delete this order, which removes that resource, and then create it again."
        )
        return ChildState(phase=Phase.REFUSED, message=message)
    if adoption.begun_by_another(child, seen.uid):
        return _unclaimed(order, probed, seen)
    return None


def _shared(probed: Probed, child: Child, seen: Seen) -> ChildState | None:
    """K-ORC has adopted one order's resource for another order, which an earlier release made possible.

    The collision outlasts the other order, because its owner may still have the password.
    """
    marked = adoption.SHARED in child.metadata.annotations
    if not marked and not adoption.is_shared(child, seen):
        return None
    if adoption.is_interim(child):
        message = f"{mention(probed.child)} has adopted the resource of another order. It is detached and made again."
        return ChildState(phase=Phase.WAITING, message=message, writes=(_abandon(probed, child),))
    message = (
        f"{probed.wording.subject} ({child.status.id}) was given to two orders, so the owners of both may have its"
        " password. Nothing is written for either. Delete both orders and create this one again; the last deletion"
        " removes the user."
    )
    writes = () if marked else (annotate(probed.child, adoption.SHARED, "true"),)
    return ChildState(phase=Phase.COLLISION, message=message, writes=writes)


def _abandon(probed: Probed, child: Child) -> Write:
    """The next write that removes the child and leaves its resource."""
    return write(Act.DELETE, probed.child) if adoption.is_kept(child) else detach_without_login(child)


def _name_lost(probed: Probed, child: Child, seen: Seen) -> ChildState | None:
    """A foreign resource has the name in Keystone."""
    if not probed.adopt and adoption.is_anothers(child, seen.ids):
        return _taken_over(probed, child, seen)
    if korc.conflicts(child) and adoption.never_named(child):
        return _refused_name(probed, child, seen)
    return None


def _outdated(probed: Probed, child: Child, wanted: Body, seen: Seen) -> ChildState | None:
    if not as_declared(child, wanted):
        message = f"{mention(wanted)} has yet to be brought up to date."
        writes = (write(Act.APPLY, wanted, exact=probed.exact),)
        update = ChildState(phase=Phase.WAITING, message=message, writes=writes, child=child)
        # Only a change of the spec wakes K-ORC.
        return (
            update if includes(child.spec, wanted["spec"]) else _once_safe_to_wake(probed, child, wanted, seen, update)
        )
    return None


def _stopped(probed: Probed, child: Child, wanted: Body, seen: Seen) -> ChildState | None:
    """K-ORC has stopped although another attempt can succeed."""
    if stalled := overdue_refresh(child, seen):
        return _once_safe_to_wake(probed, child, wanted, seen, stalled)
    if korc.transport_latched(child) or (probed.adopt and korc.conflicts(child) and not child.status.id):
        clear = retry_latched(child, seen)
        return _once_safe_to_wake(probed, child, wanted, seen, clear) if clear.writes else clear
    if not child.status.id and korc.idle(child) and korc.terminal(child) is None:
        # The id was removed from the status, and an idle K-ORC would not search for it.
        message = f"{mention(wanted)} has lost the id of its resource. K-ORC searches for the resource again."
        writes = (unlatch(child, seen.now),)
        return _once_safe_to_wake(
            probed, child, wanted, seen, ChildState(phase=Phase.WAITING, message=message, writes=writes, child=child)
        )
    return None


def _reported(probed: Probed, child: Child, wanted: Body, seen: Seen) -> ChildState:
    """The state that K-ORC reports. The probe is needed only to wake a child on which K-ORC is failing."""
    name = wanted["spec"]["resource"].get("name")
    named = child.status.resource.get("name", name) == name
    there = korc.available(child) and named if probed.blind else korc.up_to_date(child)
    state = state_of(child, there=there and bool(child.status.id))
    wake_up = waking.guarded_wake_up(child, seen)
    if state.ready or not wake_up:
        return updates.without_probe(probed, seen, state)
    return _once_safe_to_wake(probed, child, wanted, seen, replace(state, writes=wake_up))


def _taken_over(probed: Probed, child: Child, seen: Seen) -> ChildState:
    """K-ORC has adopted a foreign resource of the same name after the order's resource vanished.

    The child is detached and deleted, which preserves that resource. Provisioning then restarts with the probe.
    """
    made = adoption.known_id(child, seen.ids)
    return ChildState(
        phase=Phase.COLLISION,
        message=f"The order's {probed.wording.named} ({made}) is gone from Keystone."
        f" Another one has the name in {probed.wording.where}: {child.status.id}. {probed.wording.remedy}",
        writes=(_abandon(probed, child),),
    )


def _refused_name(probed: Probed, child: Child, seen: Seen) -> ChildState:
    """Keystone has refused the name as a duplicate, so the child is useless.

    The child is deleted once a probe has found the other resource. The order then reports an ordinary collision.
    """
    if probed.adopt and child.status.id:
        message = f"{mention(probed.child)} is created again, to adopt {probed.wording.named}."
        return ChildState(phase=Phase.WAITING, message=message, writes=(write(Act.DELETE, probed.child),), child=child)
    return _unless_taken(probed, child, seen, retry_latched(child, seen))


def _once_safe_to_wake(probed: Probed, child: Child, wanted: Body, seen: Seen, state: ChildState) -> ChildState:
    """Returns `state`, whose write wakes K-ORC, once K-ORC can find only the order's own resource."""
    if not child.status.id:
        harmless = probed.adopt or adoption.only_ours(child) or adoption.is_nameless(child)
        if harmless or not korc.idle(child):
            return state
        return _once_name_is_checked(probed, child, wanted, seen, state)
    if adoption.gets_name(child):
        if child.kind == KORC_SERVICE and not probed.adopt:
            return _unless_taken(probed, child, seen, state)  # Keystone allows duplicate service names
        if korc.just_fetched(child, seen.now):
            return state
    return updates.once_found_by_id(probed, child, wanted, seen, state)


def _once_name_is_checked(probed: Probed, child: Child, wanted: Body, seen: Seen, state: ChildState) -> ChildState:
    """For a child without an id. If the name belongs to the order's own resource, K-ORC will update that."""
    checked = check_name(probed, child, seen, state)
    probe = seen.of(probed.probe)
    if checked is state and probe is not None and probe.status.id:
        return updates.as_imported(probed, child, wanted, probe, seen, state)
    return checked


def _unless_taken(probed: Probed, child: Child, seen: Seen, free: ChildState) -> ChildState:
    """Returns `free` if the name is unused. Otherwise deletes the child, which never got the name."""
    state = check_name(probed, child, seen, free)
    taken = state.phase is Phase.COLLISION and not state.writes
    return replace(state, writes=(write(Act.DELETE, probed.child),)) if taken else state


def _before_creation(order: OrderRef, probed: Probed, wanted: Body, seen: Seen) -> ChildState:
    probe, drop = seen.of(probed.probe), (write(Act.DELETE, probed.probe),)
    if probed.adopt:
        return _claimed(order, probed, wanted, seen, drop if probe is not None and not probe.deleting else ())
    if probe is None:
        message = f"Checking whether {probed.wording.named} exists already."
        return ChildState(phase=Phase.PROBING, message=message, writes=(write(Act.CREATE, probed.probe),))
    if not probed.marks.own(probe.metadata):
        return ChildState(phase=Phase.REFUSED, message=foreign_probe(probed))
    if probe.deleting:
        message = f"An earlier probe for {probed.wording.named} is still being deleted."
        return ChildState(
            phase=Phase.PROBING,
            message=message,
            child=probe,
            writes=switch_login(probe, probed.probe["spec"]["cloudCredentialsRef"]),
        )
    if not as_declared(probe, probed.probe):
        message = f"The probe for {probed.wording.named} is out of date."
        return ChildState(phase=Phase.PROBING, message=message, writes=drop)
    reading = korc.read_probe(probe)
    if reading is korc.Probe.PENDING:
        message = f"The check for an existing {probed.wording.named} has no result yet: {korc.words(probe)}"
        return ChildState(phase=Phase.PROBING, message=message, child=probe, writes=drop if is_spent(probe) else ())
    if reading is korc.Probe.RESOLVED:
        return collision(probed, probe, seen)
    return _claimed(order, probed, wanted, seen, drop)


def _claimed(order: OrderRef, probed: Probed, wanted: Body, seen: Seen, drop: tuple[Write, ...]) -> ChildState:
    """Creates the child once its name is claimed."""
    if unclaimed := _unclaimed(order, probed, seen):
        return unclaimed
    message = f"{probed.wording.subject} is about to be created."
    return ChildState(phase=Phase.WAITING, message=message, writes=(write(Act.APPLY, wanted), *drop))


def _unclaimed(order: OrderRef, probed: Probed, seen: Seen) -> ChildState | None:
    """Claims the name against other orders. None once the order holds the claim."""
    holder = seen.claims.get(probed.claim)
    if holder is None:
        labels = {CLAIMS: probed.child["kind"].kind.lower(), **({EXACT: "true"} if probed.folded_claim else {})}
        body = {"metadata": {"labels": labels}, **({"folded": probed.folded_claim} if probed.folded_claim else {})}
        claim = Write(
            act=Act.CLAIM, kind=LEASE, namespace=probed.child["metadata"]["namespace"], name=probed.claim, body=body
        )
        return ChildState(
            phase=Phase.WAITING, message=f"{probed.wording.subject} is about to be claimed.", writes=(claim,)
        )
    if holder != order.workflow_id:
        namespace = probed.child["metadata"]["namespace"]
        return ChildState(
            phase=Phase.COLLISION,
            message=f"Another order claims {probed.wording.named} in {probed.wording.where} (Lease"
            f" {namespace}/{probed.claim}). {probed.wording.remedy}",
        )
    return None


def _rival(probed: Probed, seen: Seen) -> ChildState | None:
    """The collision with a foreign managed object for the same resource.

    Nothing else detects it: an adoption has no probe, and an order taken over from CobaltCore has no claim.
    """
    kind, namespace = probed.child["kind"], probed.child["metadata"]["namespace"]
    for other in seen.of_kind(kind):
        meta, wanted = other.metadata, other.spec.get("resource") or {}
        if meta.namespace != namespace or probed.marks.own(meta):
            continue
        managed = other.spec.get("managementPolicy", "managed") == "managed"
        if managed and probed.same(wanted.get("name") or meta.name, wanted):
            message = (
                f"{probed.wording.subject} in {probed.wording.where} is kept by {kind} {namespace}/{meta.name}, which"
                " is not this order's. A resource that another object manages is never adopted."
            )
            return ChildState(phase=Phase.COLLISION, message=message)
    return None
