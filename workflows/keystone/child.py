"""Decides on the state of one K-ORC child and on its next writes.

Each kind turns these states into its own conditions. `workflows.keystone.probe` handles the children for which K-ORC
could adopt an existing resource.
"""

from __future__ import annotations

import hashlib
from base64 import b64decode
from collections.abc import Mapping
from datetime import datetime
from enum import Enum
from typing import Any

from pydantic import Field

from workflows.api.child import KorcObject
from workflows.api.meta import Model
from workflows.keystone import korc
from workflows.keystone.adoption import BY_NAME, deletable, gets_name
from workflows.reconcile.ownership import Marks, difference, includes, refusal
from workflows.reconcile.verdict import Act, Write

Body = Mapping[str, Any]
"""A child's manifest: `kind`, `metadata` and `spec`."""


class Seen(Model):
    """The state that a step has observed.

    children    by `key`
    claims      the holder of each claim that was read, by the Lease's name
    absent      keys of the objects that were read by name and did not exist
    unserved    optional kinds that the API server does not serve
    uid         the order's uid
    ids         the Keystone ids in the order's status, by the kind of their child
    references  the orders that this one refers to, by the `noun` of each reference
    """

    children: dict[str, KorcObject] = Field(default_factory=dict)
    claims: dict[str, str] = Field(default_factory=dict)
    absent: frozenset[str] = frozenset()
    unserved: frozenset[str] = frozenset()
    uid: str = ""
    ids: dict[str, str] = Field(default_factory=dict)
    references: dict[str, list[dict[str, Any]]] = Field(default_factory=dict)
    now: datetime

    def of(self, body: Body) -> KorcObject | None:
        meta = body["metadata"]
        return self.children.get(key(body["kind"], meta["namespace"], meta["name"]))

    def has_read(self, body: Body) -> bool:
        """True if the object was read, whether or not it exists."""
        meta = body["metadata"]
        return self.of(body) is not None or key(body["kind"], meta["namespace"], meta["name"]) in self.absent


class Phase(Enum):
    """The phases of a child, worst first."""

    REFUSED = "an object that is not ours has its name"
    COLLISION = "what it would become exists already"
    PROBING = "whether that is so is not known yet"
    FAILED = "K-ORC has given up on it"
    WAITING = "K-ORC is not done with it"
    READY = "it is there, as declared"


class ChildState(Model):
    """A child's phase and message, its next writes, and the object that it waits for."""

    phase: Phase
    message: str = ""
    do: tuple[Write, ...] = ()
    child: KorcObject | None = None

    @property
    def ready(self) -> bool:
        return self.phase is Phase.READY


def key(kind: str, namespace: str, name: str) -> str:
    """Includes the namespace, because a tenant can create objects with any name and labels beside the order."""
    return f"{kind}/{namespace}/{name}"


def decide_child(wanted: Body, marks: Marks, seen: Seen, joins: Mapping[str, Body] | None = None) -> ChildState:
    """The state of a child that cannot adopt a foreign resource: an import, or a dependent of another child.

    joins  maps each field of `status.resource` that holds a Keystone id to the child whose id it must equal
    """
    state, joins = decide_declared(wanted, marks, seen), joins or {}
    if state.child is None and state.do:
        return _too_early(wanted, seen, joins) or state
    if not state.ready or state.child is None:
        return state
    if stalled := refreshed(state.child, wanted, seen.now):
        return stalled
    if korc.transport_latched(state.child):
        return cleared(state.child, wanted, seen.now)
    reported = state_of(state.child, wanted)
    outlived = _outlived(state.child, wanted, marks, seen, joins) if reported.ready else None
    return outlived or reported


def decide_declared(wanted: Body, marks: Marks, seen: Seen) -> ChildState:
    """Checks that a child of any kind exists as declared. Its status is ignored."""
    child = seen.of(wanted)
    if child is None:
        return going(wanted, marks, seen) or ChildState(
            phase=Phase.WAITING, message=f"{the(wanted)} has yet to be created.", do=(write(Act.APPLY, wanted),)
        )
    if (early := state_before_spec(child, wanted, marks, seen)) is not None:
        return early
    if not as_declared(child, wanted):
        message = f"{the(wanted)} has yet to be brought up to date."
        return ChildState(phase=Phase.WAITING, message=message, do=(write(Act.APPLY, wanted),), child=child)
    return ChildState(phase=Phase.READY, child=child)


def state_before_spec(child: KorcObject, wanted: Body, marks: Marks, seen: Seen) -> ChildState | None:
    """The state of a child that is foreign or being deleted. Both are checked before its spec."""
    meta = child.metadata
    if not marks.own(meta):
        return ChildState(phase=Phase.REFUSED, message=refusal(wanted["kind"], meta.namespace, meta.name))
    if child.deleting:
        held = f" (held by {', '.join(meta.finalizers)})" if meta.finalizers else ""
        message = f"{the(wanted)} is being deleted{held}; it is made anew once it is gone."
        if _held_for_others(child, wanted["kind"], seen):
            message += (
                " Delete the KeystoneApplicationCredentials and KeystoneRoleAssignments that refer to this order, and"
                " create them again afterwards."
            )
        do = tuple(write(Act.DELETE, each) for each in _held_by(child, wanted["kind"], marks, seen))
        return ChildState(phase=Phase.WAITING, message=message, do=(*do, *credited(child, wanted)), child=child)
    return None


def credited(child: KorcObject, wanted: Body) -> tuple[Write, ...]:
    """Gives the plane's current credentials to a child that is being deleted.

    K-ORC logs in before it releases any object, even an import. A renamed cloud would block the deletion forever.
    """
    ref = (wanted.get("spec") or {}).get("cloudCredentialsRef")
    if ref is None or child.spec.get("cloudCredentialsRef") == ref:
        return ()
    return (write(Act.PATCH, wanted).model_copy(update={"body": {"spec": {"cloudCredentialsRef": ref}}}),)


def let_go(wanted: Body) -> Write:
    """Detaches the child, so that deleting it leaves the resource in Keystone.

    Any write wakes K-ORC, which would first adopt or change the resource of that name. So the same write removes the
    child's credentials. `credited` restores them once the child is being deleted.
    """
    no_credentials = {"cloudCredentialsRef": {"secretName": "c5c3-let-go", "cloudName": "none"}}
    return write(Act.DETACH, {**wanted, "spec": no_credentials})


def _held_by(child: KorcObject, kind: str, marks: Marks, seen: Seen) -> list[Body]:
    """The order's children that block this child's deletion by referring to it. They are recreated with it.

    Dependents of an import stay, except for a role's: deleting an import removes nothing from Keystone, but deleting
    its user would. A child whose deletion could remove a foreign resource stays too.
    """
    if child.spec.get("managementPolicy") != "managed" and kind != "Role":
        return []
    return [
        {
            "kind": each.partition("/")[0],
            "metadata": {"name": other.metadata.name, "namespace": other.metadata.namespace},
        }
        for each, other in seen.children.items()
        if _refers(other.spec, kind, child.metadata.name)
        and marks.own(other.metadata)
        and not other.deleting
        and deletable(each.partition("/")[0], other, seen.ids)
    ]


def _held_for_others(child: KorcObject, kind: str, seen: Seen) -> bool:
    """True if K-ORC holds a user or a project for the children of other orders, which never give way by themselves."""
    guards = {korc.finalizer(each) for each in ("RoleAssignment", "ApplicationCredential")}
    own = any(_refers(other.spec, kind, child.metadata.name) for other in seen.children.values())
    return kind in ("User", "Project") and not own and not guards.isdisjoint(child.metadata.finalizers)


def going(wanted: Body, marks: Marks, seen: Seen) -> ChildState | None:
    """Delays a child that refers to an object in deletion, because the reference would block that deletion."""
    for each, other in seen.children.items():
        kind = each.partition("/")[0]
        if (
            other.deleting
            and _refers(wanted.get("spec") or {}, kind, other.metadata.name)
            and marks.own(other.metadata)
        ):
            message = f"{the(wanted)} has yet to be created, once {kind} {other.metadata.name} is gone and made anew."
            return ChildState(phase=Phase.WAITING, message=message, child=other)
    return None


def _too_early(wanted: Body, seen: Seen, joins: Mapping[str, Body]) -> ChildState | None:
    """Delays a child until its dependencies are Available.

    K-ORC would wait by itself, but would reconcile and write the child on every change of a dependency.
    """
    for other in joins.values():
        live = seen.of(other)
        # A request that reads the resource during its rename can leave the old name in Keystone's cache.
        if live is None or not korc.up_to_date(live) or (other["kind"] in BY_NAME and gets_name(other["kind"], live)):
            message = f"{the(wanted)} has yet to be created, once {the(other)} is Available."
            return ChildState(phase=Phase.WAITING, message=message)
    return None


def _refers(spec: Mapping[str, Any], kind: str, name: str) -> bool:
    """True if a field of the resource refers to the object, as `defaultProjectRef` does to a Project."""
    resource = spec.get("resource") or {}
    return any(field.lower().endswith(f"{kind.lower()}ref") and value == name for field, value in resource.items())


def state_of(child: KorcObject, wanted: Body, *, there: bool | None = None) -> ChildState:
    """The state that K-ORC reports for a child that is as declared.

    there  overrides the test for availability, which by default requires the current generation
    """
    stopped = korc.terminal(child)
    if stopped is not None:
        message = f"K-ORC has given up on {the(wanted)}: {stopped}"
        return ChildState(phase=Phase.FAILED, message=message, child=child)
    if not (korc.up_to_date(child) if there is None else there):
        message = f"{the(wanted)} is not Available yet: {korc.words(child)}"
        return ChildState(phase=Phase.WAITING, message=message, child=child)
    return ChildState(phase=Phase.READY, child=child)


def _outlived(
    child: KorcObject, wanted: Body, marks: Marks, seen: Seen, joins: Mapping[str, Body]
) -> ChildState | None:
    """Recreates a child that refers to an outdated Keystone id. An id that is not reported yet does not count.

    Newer versions of K-ORC recreate a vanished resource under a new id. They do not reconcile its dependents, which
    stay Available.
    """
    for field, other in joins.items():
        live, was = seen.of(other), child.status.resource.get(field)
        foreign = live is not None and live.metadata.name.startswith(marks.prefix) and not marks.own(live.metadata)
        now = live.status.id if live is not None and not foreign else ""
        if was and now and was != now:
            message = (
                f"{the(wanted)} is of a {other['kind']} that is no more in Keystone ({field} {was}), for"
                f" {the(other)} is {now} by now; it is deleted, and made anew once it is gone."
            )
            return ChildState(phase=Phase.WAITING, message=message, do=(write(Act.DELETE, wanted),), child=child)
    return None


def refreshed(child: KorcObject, wanted: Body, now: datetime) -> ChildState | None:
    """Wakes K-ORC if it has missed the refresh that follows an update."""
    if not (korc.refresh_overdue(child, now) and korc.unlatch_due(child, now)):
        return None
    message = f"{the(wanted)} was updated, and K-ORC has yet to read it again."
    return ChildState(phase=Phase.WAITING, message=message, do=(write(Act.UNLATCH, wanted),), child=child)


def cleared(child: KorcObject, wanted: Body, now: datetime) -> ChildState:
    """Clears the latched error after a pause. For a child on which K-ORC has stopped although a retry can succeed."""
    due = korc.unlatch_due(child, now)
    return ChildState(
        phase=Phase.FAILED,
        message=f"K-ORC has stopped on {the(wanted)}: {korc.terminal(child)}"
        f" (tried again {'now' if due else 'after a pause'})",
        do=(write(Act.UNLATCH, wanted),) if due else (),
        child=child,
    )


def write(act: Act, wanted: Body, *, exact: bool = False, log: str = "", doing: str = "") -> Write:
    meta = wanted["metadata"]
    return Write(
        act=act,
        kind=wanted["kind"],
        namespace=meta["namespace"],
        name=meta["name"],
        body=dict(wanted),
        exact=exact,
        log=log,
        doing=doing,
    )


def annotate(wanted: Body, annotation: str, value: str) -> Write:
    """Sets one annotation by a patch, so that later applies leave it in place."""
    return write(Act.PATCH, wanted).model_copy(update={"body": {"metadata": {"annotations": {annotation: value}}}})


def fingerprint(value: bytes) -> str:
    """The digest that replaces a Secret's value outside the Secret; empty for an empty value."""
    return hashlib.sha256(value).hexdigest() if value else ""


def as_declared(child: KorcObject, wanted: Body) -> bool:
    """True if the live object has every declared value, so that an apply would change nothing."""
    return not undeclared(child, wanted)


def undeclared(child: KorcObject, wanted: Body) -> str:
    """The path of the first field that is not as declared, such as `spec.resource.description`, or empty."""
    meta = child.metadata
    live_meta = {"name": meta.name, "namespace": meta.namespace, "labels": meta.labels, "annotations": meta.annotations}
    declared = {key: value for key, value in wanted["metadata"].items() if key != "ownerReferences"}
    # Others may own it as well, and an apply would leave their references there.
    if not all(any(includes(live, owner) for live in meta.owner_references) for owner in _owners(wanted)):
        return "metadata.ownerReferences"
    live = {"metadata": live_meta, "spec": child.spec, "data": child.data}
    data = wanted.get("data") or {}
    if data and wanted["kind"] == "Secret":
        data = {name: fingerprint(b64decode(value)) for name, value in data.items()}
    return difference(live, {"metadata": declared, "spec": wanted.get("spec") or {}, "data": data})


def _owners(wanted: Body) -> list[Body]:
    return list(wanted["metadata"].get("ownerReferences") or [])


def the(wanted: Body) -> str:
    return f"{wanted['kind']} {wanted['metadata']['namespace']}/{wanted['metadata']['name']}"
