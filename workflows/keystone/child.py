"""Decides on the state of one K-ORC child and on its next writes.

Each kind turns these states into its own conditions. `workflows.keystone.probing` handles the children for which K-ORC
could adopt an existing resource.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from datetime import datetime
from typing import Any

from workflows.api.child import Child
from workflows.api.controlplane import ControlPlane
from workflows.api.kinds import (
    KORC_APPLICATION_CREDENTIAL,
    KORC_KEYSTONE_GROUP,
    KORC_PROJECT,
    KORC_ROLE,
    KORC_ROLE_ASSIGNMENT,
    KORC_USER,
)
from workflows.children.state import ChildState, Phase, decide_declared, foreign_or_deleting
from workflows.keystone import korc, waking
from workflows.keystone.adoption import BY_NAME, deletable, gets_name
from workflows.reconcile.decision import Act, Decision, Write, patch, write
from workflows.reconcile.observed import Body, Seen, mention, reference_to
from workflows.reconcile.ownership import Marks
from workflows.reconcile.verdict import not_ready

PROBING = "ProbingForCollision"
"""The reason with which every kind reports that a probe has no result yet."""

_READ_ONLY_DOMAIN = (
    " Keystone creates no users in an LDAP domain. If the plane's domain is one, its admin needs a project in an SQL"
    " domain."
)
_DETACHED = "detached a resource in Keystone that may not be the order's: it stays when the child is deleted"


def decide_child(wanted: Body, marks: Marks, seen: Seen, joins: Mapping[str, Body] | None = None) -> ChildState:
    """The state of a child that cannot adopt a foreign resource: an import, or a dependent of another child.

    joins  maps each field of `status.resource` that holds a Keystone id to the child whose id it must equal
    """
    state, joins = decide_spec(wanted, marks, seen), joins or {}
    if state.child is None and state.writes:
        return _too_early(wanted, seen, joins) or state
    if not state.ready or state.child is None:
        return state
    if stalled := overdue_refresh(state.child, seen):
        return stalled
    if korc.transport_latched(state.child):
        return retry_latched(state.child, seen)
    reported = state_of(state.child)
    if not reported.ready:
        return replace(reported, writes=waking.guarded_wake_up(state.child, seen))
    return _outlived(state.child, marks, seen, joins) or reported


def decide_spec(wanted: Body, marks: Marks, seen: Seen) -> ChildState:
    """Checks that the child exists as declared. Its status is ignored."""
    child = seen.of(wanted)
    obstacle = awaits_deletion(wanted, marks, seen) if child is None else state_before_spec(child, wanted, marks, seen)
    return obstacle or decide_declared(wanted, marks, seen)


def state_before_spec(child: Child, wanted: Body, marks: Marks, seen: Seen) -> ChildState | None:
    """The state of a child that is foreign or being deleted. Its writes let K-ORC finish the deletion."""
    state = foreign_or_deleting(child, marks)
    if state is None or state.phase is Phase.REFUSED:
        return state
    message = state.message
    if _held_for_others(child, seen):
        message += (
            " Delete the KeystoneApplicationCredentials and KeystoneRoleAssignments that refer to this order, and"
            " create them again afterwards."
        )
    writes = [write(Act.DELETE, reference_to(holder)) for holder in _holders(child, marks, seen)]
    writes += switch_login(child, (wanted.get("spec") or {}).get("cloudCredentialsRef"))
    return replace(state, message=message, writes=tuple(writes))


def awaits_deletion(wanted: Body, marks: Marks, seen: Seen) -> ChildState | None:
    """Delays a child that refers to an object in deletion, because the reference would block that deletion."""
    for other in seen.children.values():
        if other.deleting and _refers(wanted.get("spec") or {}, other) and marks.own(other.metadata):
            message = (
                f"{mention(wanted)} has yet to be created, once {other.kind} {other.metadata.name} is gone and has been"
                " created again."
            )
            return ChildState(phase=Phase.WAITING, message=message, child=other)
    return None


def state_of(child: Child, *, there: bool | None = None) -> ChildState:
    """The state that K-ORC reports for a child that is as declared.

    there  overrides the test for availability, which by default requires the current generation
    """
    named, stopped = mention(reference_to(child)), korc.terminal(child)
    if stopped is not None:
        return ChildState(phase=Phase.FAILED, message=f"K-ORC has given up on {named}: {stopped}", child=child)
    if there is None:
        there = korc.up_to_date(child)
    if not there:
        message = f"{named} is not Available yet: {korc.words(child)}"
        if child.kind == KORC_USER and not child.status.id and korc.http_status(message) == 403:
            message += _READ_ONLY_DOMAIN
        return ChildState(phase=Phase.WAITING, message=message, child=child)
    return ChildState(phase=Phase.READY, child=child)


def overdue_refresh(child: Child, seen: Seen) -> ChildState | None:
    """Wakes K-ORC if it has missed the refresh that follows an update."""
    if not (korc.refresh_overdue(child, seen.now) and korc.unlatch_due(child, seen)):
        return None
    message = f"{mention(reference_to(child))} was updated, and K-ORC has yet to read it again."
    return ChildState(phase=Phase.WAITING, message=message, writes=(unlatch(child, seen.now),), child=child)


def retry_latched(child: Child, seen: Seen) -> ChildState:
    """Clears the latched error after a pause. For a child on which K-ORC has stopped although a retry can succeed."""
    message = f"K-ORC has stopped on {mention(reference_to(child))}: {korc.terminal(child)}"
    if not korc.unlatch_due(child, seen):
        return ChildState(phase=Phase.FAILED, message=f"{message} (tried again after a pause)", child=child)
    return ChildState(
        phase=Phase.FAILED, message=f"{message} (tried again now)", writes=(unlatch(child, seen.now),), child=child
    )


def reasons_by_phase(*, error: str, collision: str, failed: str, waiting: str) -> dict[Phase, str]:
    """Returns the table with which `blocked` turns the phase of a child into one of a kind's reasons."""
    return {
        Phase.REFUSED: error,
        Phase.COLLISION: collision,
        Phase.PROBING: PROBING,
        Phase.FAILED: failed,
        Phase.WAITING: waiting,
    }


def blocked(
    type_: str,
    plane: ControlPlane,
    blocker: ChildState,
    reasons: Mapping[Phase, str],
    waited_on: Sequence[ChildState] = (),
    note: str = "",
) -> Decision:
    """The False condition for this blocker, without writes.

    On an External plane, a wait or a temporary failure is classified by the cause that K-ORC reports.

    waited_on  the states to classify, by default the blocker
    note       is appended to the message
    """
    waits = blocker.phase in (Phase.PROBING, Phase.WAITING)
    outage = blocker.phase is Phase.FAILED and korc.temporary(blocker.child)
    children = [each.child for each in waited_on or [blocker] if each.child is not None]
    classified = korc.classify_wait(plane, children) if waits or outage else None
    reason, message = classified or (reasons[blocker.phase], blocker.message)
    return Decision(verdict=not_ready(type_, reason, message + note), linger=waits and classified is None)


def unlatch(child: Child, now: datetime) -> Write:
    """Removes the condition `Progressing`, so that K-ORC reconciles the child again, and records the time."""
    kept = [
        condition.model_dump(mode="json", by_alias=True, exclude_none=True)
        for condition in child.status.conditions
        if condition.type != "Progressing"
    ]
    meta = {"resourceVersion": child.metadata.resource_version, "annotations": korc.CLEARINGS.with_another(child, now)}
    return patch(reference_to(child), {"metadata": meta, "status": {"conditions": kept}}, act=Act.UNLATCH)


def switch_login(child: Child, login: Body | None) -> tuple[Write, ...]:
    """Gives the child this `cloudCredentialsRef`, unless it has it.

    K-ORC logs in before it releases any object, even an import. An outdated login would block the deletion forever.
    """
    if login is None or child.spec.get("cloudCredentialsRef") == login:
        return ()
    return (patch(reference_to(child), {"spec": {"cloudCredentialsRef": login}}),)


def detach(child: Child) -> Write:
    """Makes K-ORC leave the resource in Keystone when the child is deleted."""
    spec = {"managedOptions": {"onDelete": "detach"}}
    return patch(reference_to(child), {"spec": spec}, act=Act.DETACH, log=_DETACHED)


def detach_without_login(child: Child, log: str = _DETACHED) -> Write:
    """Like `detach`, for a child whose name a foreign resource may have.

    Any write wakes K-ORC, which would first adopt or change the resource of that name. So the same write removes the
    child's login. `switch_login` restores it once the child is being deleted.
    """
    no_login = {"secretName": "c5c3-let-go", "cloudName": "none"}
    spec = {"managedOptions": {"onDelete": "detach"}, "cloudCredentialsRef": no_login}
    return patch(reference_to(child), {"spec": spec}, act=Act.DETACH, log=log)


def _holders(child: Child, marks: Marks, seen: Seen) -> list[Child]:
    """The order's children that block this child's deletion by referring to it. They are recreated with it.

    Dependents of an import stay, except for a role's or group's: deleting an import removes nothing from Keystone, but
    deleting its user would. A child whose deletion could remove a foreign resource stays too.
    """
    if child.spec.get("managementPolicy") != "managed" and child.kind not in (KORC_ROLE, KORC_KEYSTONE_GROUP):
        return []
    referring = (other for other in seen.children.values() if _refers(other.spec, child))
    return [
        other for other in referring if marks.own(other.metadata) and not other.deleting and deletable(other, seen.ids)
    ]


def _held_for_others(child: Child, seen: Seen) -> bool:
    """True if K-ORC holds a user or a project for the children of other orders, which never give way by themselves."""
    guards = {korc.finalizer(KORC_ROLE_ASSIGNMENT), korc.finalizer(KORC_APPLICATION_CREDENTIAL)}
    own = any(_refers(other.spec, child) for other in seen.children.values())
    return child.kind in (KORC_USER, KORC_PROJECT) and not own and not guards.isdisjoint(child.metadata.finalizers)


def _too_early(wanted: Body, seen: Seen, joins: Mapping[str, Body]) -> ChildState | None:
    """Delays a child until its dependencies are Available.

    K-ORC would wait by itself, but would reconcile and write the child on every change of a dependency.
    """
    for other in joins.values():
        live = seen.of(other)
        # A request that reads the resource during its rename can leave the old name in Keystone's cache.
        if live is None or not korc.up_to_date(live) or (live.kind in BY_NAME and gets_name(live)):
            message = f"{mention(wanted)} has yet to be created, once {mention(other)} is Available."
            return ChildState(phase=Phase.WAITING, message=message)
    return None


def _refers(spec: Mapping[str, Any], target: Child) -> bool:
    """True if a field of the resource refers to the object, as `defaultProjectRef` does to a Project."""
    suffix, fields = f"{target.kind.kind.lower()}ref", spec.get("resource") or {}
    return any(field.lower().endswith(suffix) and value == target.metadata.name for field, value in fields.items())


def _outlived(child: Child, marks: Marks, seen: Seen, joins: Mapping[str, Body]) -> ChildState | None:
    """Recreates a child that refers to an outdated Keystone id. An id that is not reported yet does not count.

    Newer versions of K-ORC recreate a vanished resource under a new id. They do not reconcile its dependents, which
    stay Available.
    """
    for field, other in joins.items():
        live, former_id = seen.of(other), child.status.resource.get(field)
        if live is None or (live.metadata.name.startswith(marks.prefix) and not marks.own(live.metadata)):
            continue
        if former_id and live.status.id and former_id != live.status.id:
            body = reference_to(child)
            message = (
                f"{mention(body)} refers to a {live.kind} that is gone from Keystone ({field} {former_id})."
                f" {mention(other)} now has the id {live.status.id}, so it is deleted and created again."
            )
            return ChildState(phase=Phase.WAITING, message=message, writes=(write(Act.DELETE, body),), child=child)
    return None
