"""A managed child that K-ORC could make of something that exists already: probe first, claim, and only then create.

A child is created so that K-ORC cannot adopt anything for it (`workflows.reconcile.resource`). The probe is there to
report a collision before anything is created. A child that has its name is written only after an import has proven that
its resource still exists: a write wakes K-ORC, and some versions look for the name again if the resource is gone. A
child of an earlier release that has no id is woken or deleted only after a probe for its name.
"""

from __future__ import annotations

from collections.abc import Callable
from datetime import datetime, timedelta
from typing import Any

from workflows.api.korc import KorcObject
from workflows.api.meta import Model
from workflows.reconcile import korc, resource
from workflows.reconcile.child import (
    Body,
    ChildState,
    Phase,
    Seen,
    as_declared,
    cleared,
    credited,
    going,
    let_go,
    state_before_spec,
    state_of,
    the,
    write,
)
from workflows.reconcile.naming import CLAIMS, EXACT
from workflows.reconcile.order import OrderRef
from workflows.reconcile.ownership import Marks, includes, refusal
from workflows.reconcile.verdict import Act, Write

_LONGEST_IMPORT = 36
"""Characters of an id that K-ORC imports by. Those of LDAP users are longer, and are asked for by name."""

PROBE_TRUST = timedelta(minutes=2)
"""How long a resolved probe is believed: an import never notices that what it found is gone, so it is asked anew."""


class Gated(Model):
    """A managed child, the import that asks whether its resource exists, and what a person is told.

    named   the resource as people call it: `project 'billing'`
    where   what the name is unique in: `domain 'Default'`
    remedy  what to do about one that exists already, as a sentence
    anew    how to have one made again that was deleted in Keystone, as a sentence
    adopt   the order consents to taking over what exists, so nothing is asked
    same    whether a name in Keystone and the fields of a resource are those of the wanted one, for one that adopts
    folded_claim  where Keystone tells spellings apart: the Lease by which earlier releases claimed all of them
    blind   an available resource counts whatever generation its status speaks of
    exact   it is written only as it was read: what others write to it must not be lost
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
    """How the child stands: a chain of early returns, in the order of contracts 4.2, 4.13 and 4.14."""
    child = seen.of(gated.child)
    wanted = resource.declared(gated.child, child, seen.uid, adopt=gated.adopt)
    if child is None:
        rival = _rival(gated, seen) if gated.adopt else None
        return rival or going(wanted, gated.marks, seen) or _before_creation(order, gated, wanted, seen)
    return (
        state_before_spec(child, wanted, gated.marks, seen)
        or _name_lost(gated, child, seen)
        or _outdated(gated, child, wanted, seen)
        or _stopped(gated, child, wanted, seen)
        or _reported(gated, child, wanted, seen)
    )


def _name_lost(gated: Gated, child: KorcObject, seen: Seen) -> ChildState | None:
    """A foreign resource has the name in Keystone."""
    kind = gated.child["kind"]
    if not gated.adopt and resource.is_anothers(kind, child, seen.ids):
        return _taken_over(gated, child, seen)
    if korc.conflicts(child) and resource.never_named(kind, child):
        return _refused_name(gated, child, seen)
    return None


def _outdated(gated: Gated, child: KorcObject, wanted: Body, seen: Seen) -> ChildState | None:
    if not as_declared(child, wanted):
        message = f"{the(wanted)} has yet to be brought up to date."
        do = (write(Act.APPLY, wanted, exact=gated.exact),)
        update = ChildState(phase=Phase.WAITING, message=message, do=do, child=child)
        # K-ORC looks at nothing but the spec.
        return update if includes(child.spec, wanted["spec"]) else _if_ours(gated, child, seen, update)
    return None


def _stopped(gated: Gated, child: KorcObject, wanted: Body, seen: Seen) -> ChildState | None:
    """K-ORC has stopped although another attempt can succeed."""
    if korc.transport_latched(child) or (gated.adopt and korc.conflicts(child) and not child.status.id):
        clear = cleared(child, wanted, seen.now)
        return _if_ours(gated, child, seen, clear) if clear.do else clear
    if not child.status.id and korc.idle(child) and korc.terminal(child) is None:
        # Somebody has taken the id away, and K-ORC would not look for it.
        message = f"{the(wanted)} has lost the id of its resource, which K-ORC is to find again."
        do = (write(Act.UNLATCH, wanted),)
        return _if_ours(gated, child, seen, ChildState(phase=Phase.WAITING, message=message, do=do, child=child))
    return None


def _reported(gated: Gated, child: KorcObject, wanted: Body, seen: Seen) -> ChildState:
    """The state that K-ORC reports. The probe is no longer needed."""
    name = wanted["spec"]["resource"].get("name")
    named = child.status.resource.get("name", name) == name
    there = korc.available(child) and named if gated.blind else korc.up_to_date(child)
    found = state_of(child, wanted, there=there and bool(child.status.id))
    if (probe := seen.of(gated.probe)) and not probe.deleting and gated.marks.own(probe.metadata):
        return found.model_copy(update={"do": (write(Act.DELETE, gated.probe),)})
    return found


def _taken_over(gated: Gated, child: KorcObject, seen: Seen) -> ChildState:
    """K-ORC let go of a resource that had vanished, and took over what has its name. That is left alone; the child
    goes, and what is declared begins anew behind its probe.
    """
    made = resource.known_id(gated.child["kind"], child, seen.ids)
    detached = (child.spec.get("managedOptions") or {}).get("onDelete") == "detach"
    return ChildState(
        phase=Phase.COLLISION,
        message=f"What this order made as {gated.named}, {made}, is gone from Keystone."
        f" Another one has the name in {gated.where}: {child.status.id}. {gated.remedy}",
        do=(write(Act.DELETE, gated.child) if detached else let_go(gated.child),),
    )


def _refused_name(gated: Gated, child: KorcObject, seen: Seen) -> ChildState:
    """Keystone has the name already, so what K-ORC has made is of no use. Once a probe has found whose the name is, the
    child goes, and the collision is reported as that of any order that comes too late.
    """
    if gated.adopt and child.status.id:
        message = f"{the(gated.child)} is made anew, to take over {gated.named}."
        return ChildState(phase=Phase.WAITING, message=message, do=(write(Act.DELETE, gated.child),), child=child)
    return _unless_taken(gated, child, seen, cleared(child, gated.child, seen.now))


def _if_ours(gated: Gated, child: KorcObject, seen: Seen, found: ChildState) -> ChildState:
    """`found`, whose write wakes K-ORC, as soon as K-ORC can find nothing but the order's resource then."""
    kind = gated.child["kind"]
    if gated.adopt:
        return found
    if resource.gets_name(kind, child) and kind == "Service":
        return _unless_taken(gated, child, seen, found)  # Keystone would have two of one name
    if resource.only_ours(kind, child) and not resource.gets_name(kind, child):
        return found
    if child.status.id:
        return found if korc.just_fetched(child, seen.now) else _if_there(gated, child, seen, found)
    return ask(gated, child, seen, found) if korc.idle(child) else found


def _unless_taken(gated: Gated, child: KorcObject, seen: Seen, free: ChildState) -> ChildState:
    """`free`, if nothing has the name. Otherwise a child that never got it goes."""
    found = ask(gated, child, seen, free)
    taken = found.phase is Phase.COLLISION and not found.do
    return found.model_copy(update={"do": (write(Act.DELETE, gated.child),)}) if taken else found


def _if_there(gated: Gated, child: KorcObject, seen: Seen, found: ChildState) -> ChildState:
    """`found`, if an import by the child's id proves that its resource still exists."""
    id_ = child.status.id
    if len(id_) <= _LONGEST_IMPORT:
        by_id = {**gated.probe, "spec": {**gated.probe["spec"], "import": {"id": id_}}}
        gated = gated.model_copy(update={"probe": by_id})
    answer = _answer(gated, child, seen)
    if isinstance(answer, ChildState):
        return answer
    drop = (write(Act.DELETE, gated.probe),) if _stale(answer, seen) else ()
    if korc.read_probe(answer) is korc.Probe.RESOLVED and answer.status.id == id_:
        message = f"Whether {gated.named} still exists is asked anew."
        return ChildState(phase=Phase.WAITING, message=message, do=drop) if drop else found
    message = (
        f"{_first(gated.named)} is gone from Keystone, where it was {id_}. {the(gated.child)} is left as it is, because"
        f" K-ORC could take over what has the name by now. {gated.recreate}"
    )
    return ChildState(phase=Phase.FAILED, message=message, do=drop)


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
    """Nothing is in the way but another order, perhaps: the claim decides, and then the child is created."""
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
    """A managed object of somebody else's for the very resource. One that is adopted is not asked about, and an order
    that was taken over holds no claim of what it has (contracts 12.15).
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
    """Asks by a probe younger than the trouble whether a resource of the name exists; if not, or if it is the one that
    the order made, `absent`.

    after  the probe has to be younger than this, too
    """
    answer = _answer(gated, child, seen)
    if isinstance(answer, ChildState):
        return answer
    since = max(filter(None, (korc.latched_since(child), after)), default=None)
    made = answer.metadata.creation_timestamp
    if since is not None and made is not None and made < since:
        message = f"The probe for {gated.named} is older than what happened to {the(gated.child)}."
        return ChildState(phase=Phase.WAITING, message=message, do=(write(Act.DELETE, gated.probe),))
    known = resource.known_id(gated.child["kind"], child, seen.ids)
    if korc.read_probe(answer) is korc.Probe.ABSENT or (known and answer.status.id == known):
        return absent
    return _collision(gated, answer, seen)


def _answer(gated: Gated, child: KorcObject, seen: Seen) -> KorcObject | ChildState:
    """The probe once K-ORC has answered it, or what is to be done and waited for until then."""
    probe = seen.of(gated.probe)
    if probe is not None and not gated.marks.own(probe.metadata):
        return ChildState(phase=Phase.REFUSED, message=_refusal(gated))
    if probe is None:
        message = f"Whether {gated.named} exists in Keystone is being asked."
        return ChildState(phase=Phase.WAITING, message=message, do=(write(Act.CREATE, gated.probe),))
    if not probe.deleting and not as_declared(probe, gated.probe):
        # Left from when something else was asked, it says nothing of what K-ORC would take or delete now.
        message = f"The probe for {gated.named} is out of date."
        return ChildState(phase=Phase.WAITING, message=message, do=(write(Act.DELETE, gated.probe),))
    if probe.deleting or korc.read_probe(probe) is korc.Probe.PENDING:
        message = f"Whether {gated.named} exists in Keystone is not known yet: {korc.words(probe)}"
        drop = (write(Act.DELETE, gated.probe),) if _spent(probe) else ()
        do = credited(probe, gated.probe) if probe.deleting else drop
        return ChildState(phase=Phase.WAITING, message=message, child=probe, do=do)
    return probe


def _stale(probe: KorcObject, seen: Seen) -> bool:
    """Whether the probe's answer is too old: K-ORC does not renew it."""
    made = probe.metadata.creation_timestamp
    return made is not None and seen.now - made > PROBE_TRUST


def _spent(probe: KorcObject) -> bool:
    """What it had found was deleted since, and K-ORC has stopped looking: it is to be asked anew."""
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
