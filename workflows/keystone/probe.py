"""Decides on a managed child for which K-ORC could adopt an existing resource: probe, claim, then create.

A child is created so that K-ORC cannot adopt anything for it (`workflows.keystone.adoption`). The probe reports a
collision before anything is created. A child of an earlier release without an id is woken or deleted only after a probe
for its name.

A write wakes K-ORC, which then makes the resource match the whole spec, and in some versions searches by name again if
the resource is gone. So a child with an id is written only after an import by that id. The write carries `enabled` as
imported, and a resource that was renamed or deleted is not written.
"""

from __future__ import annotations

from collections.abc import Callable
from datetime import datetime, timedelta
from typing import Any

from workflows.api.child import KorcObject
from workflows.api.meta import Model
from workflows.keystone import adoption, answers, korc
from workflows.keystone.child import (
    Body,
    ChildState,
    Phase,
    Seen,
    annotate,
    as_declared,
    cleared,
    credited,
    going,
    let_go,
    refreshed,
    state_before_spec,
    state_of,
    the,
    write,
)
from workflows.reconcile.naming import CLAIMS, EXACT, keystone_name_key
from workflows.reconcile.order import OrderRef
from workflows.reconcile.ownership import Marks, includes, refusal
from workflows.reconcile.verdict import Act, Write

PROBE_TRUST = timedelta(minutes=2)
"""The age at which a resolved probe is repeated. An import does not detect that its resource was deleted."""


class Gated(Model):
    """A managed child, the import that probes for its resource, and the parts of its messages.

    named         the resource in messages: `project 'billing'`
    where         the scope in which the name is unique: `domain 'Default'`
    remedy        a sentence on how to resolve a collision
    recreate      a sentence on how to recreate a resource that was deleted in Keystone
    folded_claim  the Lease by which earlier releases claimed all spellings, if Keystone distinguishes them
    adopt         the order may adopt an existing resource, so there is no probe
    same          with `adopt`: True if a Keystone name and resource fields identify the wanted resource
    blind         an available resource counts regardless of the observed generation
    exact         a write requires the version that was read, to preserve concurrent changes
    """

    child: dict[str, Any]
    probe: dict[str, Any]
    claim: str
    marks: Marks
    named: str
    where: str
    remedy: str
    recreate: str = ""
    folded_claim: str = ""
    adopt: bool = False
    same: Callable[[str, dict[str, Any]], bool] = lambda _name, _resource: False
    blind: bool = False
    exact: bool = False


def decide_gated(order: OrderRef, gated: Gated, seen: Seen) -> ChildState:
    """The child's state and next writes. The first check that applies decides."""
    child = seen.of(gated.child)
    if refused := _unusable_name(gated, child):
        return refused
    wanted = adoption.declared(gated.child, child, seen.uid, adopt=gated.adopt)
    if child is None:
        rival = _rival(gated, seen) if gated.adopt else None
        return rival or going(wanted, gated.marks, seen) or _before_creation(order, gated, wanted, seen)
    return (
        state_before_spec(child, wanted, gated.marks, seen)
        or _shared(gated, child, seen)
        or _name_lost(gated, child, seen)
        or _outdated(gated, child, wanted, seen)
        or _stopped(gated, child, wanted, seen)
        or _disabled(gated, child, wanted, seen)
        or _reported(gated, child, wanted, seen)
    )


def _unusable_name(gated: Gated, child: KorcObject | None) -> ChildState | None:
    """Refuses a name, even with `adopt`, under which the order could get a resource that it did not ask for."""
    name = gated.child["spec"]["resource"]["name"]
    remedy = "Delete this order and create one with another name."
    if keystone_name_key(name).strip().startswith(adoption.INTERIM):
        cause = f"begins with {adoption.INTERIM!r}, which is reserved for resources that are being created"
        return ChildState(phase=Phase.COLLISION, message=f"The name of {gated.named} {cause}. {remedy}")
    has_name = child is not None and bool(child.status.id) and not adoption.is_interim(child)
    if name != name.strip() and not has_name:
        cause = "has white space at one end, which Keystone would remove or hide"
        return ChildState(phase=Phase.REFUSED, message=f"The name of {gated.named} {cause}. {remedy}")
    return None


def _shared(gated: Gated, child: KorcObject, seen: Seen) -> ChildState | None:
    """K-ORC has adopted one order's resource for another order, which an earlier release made possible.

    The collision outlasts the other order, because its owner may still have the password.
    """
    marked = adoption.SHARED in child.metadata.annotations
    if not marked and not adoption.is_shared(gated.child["kind"], child, seen.children):
        return None
    if adoption.is_interim(child):
        message = f"{the(gated.child)} has adopted the resource of another order. It is detached and made again."
        return ChildState(phase=Phase.WAITING, message=message, do=(_abandon(gated, child),))
    message = (
        f"{_first(gated.named)} ({child.status.id}) was given to two orders, so the owners of both may have its"
        " password. Nothing is written for either. Delete both orders and create this one again; the last deletion"
        " removes the user."
    )
    do = () if marked else (annotate(gated.child, adoption.SHARED, "true"),)
    return ChildState(phase=Phase.COLLISION, message=message, do=do)


def _abandon(gated: Gated, child: KorcObject) -> Write:
    """The next write that removes the child and leaves its resource."""
    return write(Act.DELETE, gated.child) if adoption.is_kept(child) else let_go(gated.child)


def _name_lost(gated: Gated, child: KorcObject, seen: Seen) -> ChildState | None:
    """A foreign resource has the name in Keystone."""
    kind = gated.child["kind"]
    if not gated.adopt and adoption.is_anothers(kind, child, seen.ids):
        return _taken_over(gated, child, seen)
    if korc.conflicts(child) and adoption.never_named(kind, child):
        return _refused_name(gated, child, seen)
    return None


def _outdated(gated: Gated, child: KorcObject, wanted: Body, seen: Seen) -> ChildState | None:
    if not as_declared(child, wanted):
        message = f"{the(wanted)} has yet to be brought up to date."
        do = (write(Act.APPLY, wanted, exact=gated.exact),)
        update = ChildState(phase=Phase.WAITING, message=message, do=do, child=child)
        # Only a change of the spec wakes K-ORC.
        return update if includes(child.spec, wanted["spec"]) else _if_ours(gated, child, wanted, seen, update)
    return None


def _stopped(gated: Gated, child: KorcObject, wanted: Body, seen: Seen) -> ChildState | None:
    """K-ORC has stopped although another attempt can succeed."""
    if stalled := refreshed(child, wanted, seen.now):
        return _if_ours(gated, child, wanted, seen, stalled)
    if korc.transport_latched(child) or (gated.adopt and korc.conflicts(child) and not child.status.id):
        clear = cleared(child, wanted, seen.now)
        return _if_ours(gated, child, wanted, seen, clear) if clear.do else clear
    if not child.status.id and korc.idle(child) and korc.terminal(child) is None:
        # The id was removed from the status, and an idle K-ORC would not search for it.
        message = f"{the(wanted)} has lost the id of its resource, which K-ORC is to find again."
        do = (write(Act.UNLATCH, wanted),)
        return _if_ours(
            gated, child, wanted, seen, ChildState(phase=Phase.WAITING, message=message, do=do, child=child)
        )
    return None


def _disabled(gated: Gated, child: KorcObject, wanted: Body, seen: Seen) -> ChildState | None:
    """The last write found the resource disabled. The import is repeated until it is enabled again."""
    if not (adoption.declares_disabled(child) and child.status.id) or korc.terminal(child) is not None:
        return None
    if not korc.up_to_date(child):
        message = f"{_first(gated.named)} is disabled, and K-ORC is updating it: {korc.words(child)}"
        return ChildState(phase=Phase.WAITING, message=message, child=child)
    message = (
        f"{_first(gated.named)} ({child.status.id}) is disabled in Keystone. The order never enables it, and goes on"
        " once an administrator has enabled it, in Keystone or in its K-ORC object."
    )
    return _if_there(gated, child, wanted, seen, ChildState(phase=Phase.FAILED, message=message))


def _reported(gated: Gated, child: KorcObject, wanted: Body, seen: Seen) -> ChildState:
    """The state that K-ORC reports. The probe is no longer needed."""
    name = wanted["spec"]["resource"].get("name")
    named = child.status.resource.get("name", name) == name
    there = korc.available(child) and named if gated.blind else korc.up_to_date(child)
    state = state_of(child, wanted, there=there and bool(child.status.id))
    if (probe := seen.of(gated.probe)) and not probe.deleting and gated.marks.own(probe.metadata):
        return state.model_copy(update={"do": (write(Act.DELETE, gated.probe),)})
    return state


def _taken_over(gated: Gated, child: KorcObject, seen: Seen) -> ChildState:
    """K-ORC has adopted a foreign resource of the same name after the order's resource vanished.

    The child is detached and deleted, which preserves that resource. Provisioning then restarts with the probe.
    """
    made = adoption.known_id(gated.child["kind"], child, seen.ids)
    return ChildState(
        phase=Phase.COLLISION,
        message=f"What this order made as {gated.named}, {made}, is gone from Keystone."
        f" Another one has the name in {gated.where}: {child.status.id}. {gated.remedy}",
        do=(_abandon(gated, child),),
    )


def _refused_name(gated: Gated, child: KorcObject, seen: Seen) -> ChildState:
    """Keystone has refused the name as a duplicate, so the child is useless.

    The child is deleted once a probe has found the other resource. The order then reports an ordinary collision.
    """
    if gated.adopt and child.status.id:
        message = f"{the(gated.child)} is made anew, to take over {gated.named}."
        return ChildState(phase=Phase.WAITING, message=message, do=(write(Act.DELETE, gated.child),), child=child)
    return _unless_taken(gated, child, seen, cleared(child, gated.child, seen.now))


def _if_ours(gated: Gated, child: KorcObject, wanted: Body, seen: Seen, state: ChildState) -> ChildState:
    """Returns `state`, whose write wakes K-ORC, once K-ORC can find only the order's own resource."""
    kind = gated.child["kind"]
    if not child.status.id:
        harmless = gated.adopt or adoption.only_ours(kind, child) or adoption.is_nameless(child)
        return state if harmless or not korc.idle(child) else ask(gated, child, seen, state)
    if adoption.gets_name(kind, child):
        if kind == "Service" and not gated.adopt:
            return _unless_taken(gated, child, seen, state)  # Keystone allows duplicate service names
        if korc.just_fetched(child, seen.now):
            return state
    return _if_there(gated, child, wanted, seen, state)


def _unless_taken(gated: Gated, child: KorcObject, seen: Seen, free: ChildState) -> ChildState:
    """Returns `free` if the name is unused. Otherwise deletes the child, which never got the name."""
    state = ask(gated, child, seen, free)
    taken = state.phase is Phase.COLLISION and not state.do
    return state.model_copy(update={"do": (write(Act.DELETE, gated.child),)}) if taken else state


def _if_there(gated: Gated, child: KorcObject, wanted: Body, seen: Seen, state: ChildState) -> ChildState:
    """Returns `state` if an import by the child's id finds the resource as K-ORC has left it."""
    id_ = child.status.id
    if len(id_) <= answers.LONGEST_ID:  # any other is probed by name
        by_id = {**gated.probe, "spec": {**gated.probe["spec"], "import": {"id": id_}}}
        gated = gated.model_copy(update={"probe": by_id})
    answer = _probe_result(gated, child, seen)
    if isinstance(answer, ChildState):
        return answer
    if korc.read_probe(answer) is korc.Probe.RESOLVED and answer.status.id == id_:
        state = _as_imported(gated, child, wanted, answer, state)
    elif not (gated.adopt or adoption.only_ours(gated.child["kind"], child)) or not state.do:
        message = (
            f"{_first(gated.named)} is gone from Keystone, where it was {id_}. {the(gated.child)} is left as it is,"
            f" because K-ORC could take over what has the name by now. {gated.recreate}"
        )
        state = ChildState(phase=Phase.FAILED, message=message)
    drop = (write(Act.DELETE, gated.probe),)
    if not state.do:
        return state.model_copy(update={"do": drop}) if _stale(answer, seen) else state
    if _stale(answer, seen) or seen.now - (korc.latched_since(answer) or seen.now) > answers.TRUST:
        return ChildState(phase=Phase.WAITING, message=f"{_first(gated.named)} is read from Keystone again.", do=drop)
    return state


def _as_imported(gated: Gated, child: KorcObject, wanted: Body, probe: KorcObject, state: ChildState) -> ChildState:
    """Changes `state` so that its write undoes nothing that Keystone's administrator has done."""
    if not korc.available(probe):
        return state  # K-ORC has reported only the id
    if name := adoption.renamed_to(child, wanted, probe):
        message = (
            f"{_first(gated.named)} ({child.status.id}) was renamed to {name!r} in Keystone. It is not written, because"
            " K-ORC would undo that. The order goes on once it has its name again."
        )
        return ChildState(phase=Phase.FAILED, message=message)
    enabled = probe.status.resource.get("enabled") is True
    if enabled != adoption.declares_disabled(child):
        return state
    if enabled and not korc.idle(child):
        return state  # a person has disabled the child, and K-ORC has yet to tell Keystone
    made, written = probe.metadata.creation_timestamp, korc.latched_since(child)
    if enabled and made is not None and written is not None and made <= written:
        message = f"{_first(gated.named)} is read from Keystone again."
        return ChildState(phase=Phase.WAITING, message=message, do=(write(Act.DELETE, gated.probe),))
    body = {**wanted, "spec": {**wanted["spec"], "resource": {**wanted["spec"]["resource"], "enabled": enabled}}}
    message = f"{the(wanted)} has yet to be brought up to date."
    return ChildState(
        phase=Phase.WAITING, message=message, do=(write(Act.APPLY, body, exact=gated.exact),), child=child
    )


def _before_creation(order: OrderRef, gated: Gated, wanted: Body, seen: Seen) -> ChildState:
    probe, drop = seen.of(gated.probe), (write(Act.DELETE, gated.probe),)
    if gated.adopt:
        return _claimed(order, gated, wanted, seen, drop if probe is not None and not probe.deleting else ())
    if probe is None:
        message = f"Whether {gated.named} exists already is being asked."
        return ChildState(phase=Phase.PROBING, message=message, do=(write(Act.CREATE, gated.probe),))
    if not gated.marks.own(probe.metadata):
        return ChildState(phase=Phase.REFUSED, message=_refusal(gated))
    if probe.deleting:
        message = f"An earlier probe for {gated.named} is still being deleted."
        return ChildState(phase=Phase.PROBING, message=message, child=probe, do=credited(probe, gated.probe))
    if not as_declared(probe, gated.probe):
        message = f"The probe for {gated.named} is out of date."
        return ChildState(phase=Phase.PROBING, message=message, do=drop)
    reading = korc.read_probe(probe)
    if reading is korc.Probe.PENDING:
        message = f"Whether {gated.named} exists already is not known yet: {korc.words(probe)}"
        return ChildState(phase=Phase.PROBING, message=message, child=probe, do=drop if _spent(probe) else ())
    if reading is korc.Probe.RESOLVED:
        return _collision(gated, probe, seen)
    return _claimed(order, gated, wanted, seen, drop)


def _claimed(order: OrderRef, gated: Gated, wanted: Body, seen: Seen, drop: tuple[Write, ...]) -> ChildState:
    """Claims the name against other orders, and then creates the child."""
    holder = seen.claims.get(gated.claim)
    if holder is None:
        labels = {CLAIMS: gated.child["kind"].lower(), **({EXACT: "true"} if gated.folded_claim else {})}
        place = {"namespace": gated.child["metadata"]["namespace"], "labels": labels}
        body = {"metadata": place, **({"folded": gated.folded_claim} if gated.folded_claim else {})}
        claim = Write(act=Act.CLAIM, kind="Lease", name=gated.claim, body=body)
        return ChildState(phase=Phase.WAITING, message=f"{_first(gated.named)} is about to be claimed.", do=(claim,))
    if holder != order.workflow_id:
        namespace = gated.child["metadata"]["namespace"]
        return ChildState(
            phase=Phase.COLLISION,
            message=f"Another order claims {gated.named} in {gated.where} (Lease {namespace}/{gated.claim})."
            f" {gated.remedy}",
        )
    message = f"{_first(gated.named)} is about to be created."
    return ChildState(phase=Phase.WAITING, message=message, do=(write(Act.APPLY, wanted), *drop))


def _rival(gated: Gated, seen: Seen) -> ChildState | None:
    """The collision with a foreign managed object for the same resource.

    Nothing else detects it: an adoption has no probe, and an order taken over from the reference operator has no claim.
    """
    kind, namespace = gated.child["kind"], gated.child["metadata"]["namespace"]
    for each, other in seen.children.items():
        meta, wanted = other.metadata, other.spec.get("resource") or {}
        if not each.startswith(f"{kind}/{namespace}/") or gated.marks.own(meta):
            continue
        managed = other.spec.get("managementPolicy", "managed") == "managed"
        if managed and gated.same(wanted.get("name") or meta.name, wanted):
            message = (
                f"{_first(gated.named)} in {gated.where} is kept by {kind} {namespace}/{meta.name}, which is not this"
                " order's: what somebody else keeps is not taken over."
            )
            return ChildState(phase=Phase.COLLISION, message=message)
    return None


def ask(gated: Gated, child: KorcObject, seen: Seen, absent: ChildState, after: datetime | None = None) -> ChildState:
    """Probes for the name. Returns `absent` if no resource has it, or only the order's own.

    after  the probe must be newer than this time, as well as newer than the child's latched error
    """
    answer = _probe_result(gated, child, seen)
    if isinstance(answer, ChildState):
        return answer
    since = max(filter(None, (korc.latched_since(child), after)), default=None)
    made = answer.metadata.creation_timestamp
    if since is not None and made is not None and made < since:
        message = f"The probe for {gated.named} is older than what happened to {the(gated.child)}."
        return ChildState(phase=Phase.WAITING, message=message, do=(write(Act.DELETE, gated.probe),))
    known = adoption.known_id(gated.child["kind"], child, seen.ids)
    if korc.read_probe(answer) is korc.Probe.ABSENT or (known and answer.status.id == known):
        return absent
    return _collision(gated, answer, seen)


def _probe_result(gated: Gated, child: KorcObject, seen: Seen) -> KorcObject | ChildState:
    """The probe once it has a result. Until then, the waiting state with its writes."""
    probe = seen.of(gated.probe)
    if probe is not None and not gated.marks.own(probe.metadata):
        return ChildState(phase=Phase.REFUSED, message=_refusal(gated))
    if probe is None:
        message = f"Whether {gated.named} exists in Keystone is being asked."
        return ChildState(phase=Phase.WAITING, message=message, do=(write(Act.CREATE, gated.probe),))
    if not probe.deleting and not as_declared(probe, gated.probe):
        # A probe with another filter does not show which resource K-ORC would adopt or delete now.
        message = f"The probe for {gated.named} is out of date."
        return ChildState(phase=Phase.WAITING, message=message, do=(write(Act.DELETE, gated.probe),))
    if probe.deleting or korc.read_probe(probe) is korc.Probe.PENDING:
        message = f"Whether {gated.named} exists in Keystone is not known yet: {korc.words(probe)}"
        drop = (write(Act.DELETE, gated.probe),) if _spent(probe) else ()
        do = credited(probe, gated.probe) if probe.deleting else drop
        return ChildState(phase=Phase.WAITING, message=message, child=probe, do=do)
    return probe


def _stale(probe: KorcObject, seen: Seen) -> bool:
    """True if the probe's result is too old. K-ORC does not refresh it."""
    made = probe.metadata.creation_timestamp
    return made is not None and seen.now - made > PROBE_TRUST


def _spent(probe: KorcObject) -> bool:
    """True if the probe must be repeated, because its resource was deleted and K-ORC has stopped."""
    return bool(probe.status.id) and korc.terminal(probe) is not None


def _collision(gated: Gated, probe: KorcObject, seen: Seen) -> ChildState:
    made = seen.ids.get(gated.child["kind"])
    cause = (
        f"What it had made, {made}, is gone from Keystone."
        if made and made != probe.status.id
        else "(An attempt of this order that failed midway can have left it.)"
    )
    exists = f"{_first(gated.named)} exists in {gated.where} and this order did not create it."
    return ChildState(
        phase=Phase.COLLISION,
        message=f"{exists} {gated.remedy} {cause}",
        do=(write(Act.DELETE, gated.probe),) if _stale(probe, seen) else (),
    )


def _refusal(gated: Gated) -> str:
    meta = gated.probe["metadata"]
    return refusal(gated.probe["kind"], meta["namespace"], meta["name"])


def _first(text: str) -> str:
    return text[0].upper() + text[1:]
