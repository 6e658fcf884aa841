"""Decides whether a child is the order's own and matches its manifest, and which writes it needs."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from enum import Enum

from activities.api.children.model import Child
from activities.api.children.ownership import (
    OwnershipMarks,
    describe_foreign_child,
    difference,
    has_obsolete_keys,
    includes,
)
from activities.api.kubernetes.kinds import SECRET
from activities.api.kubernetes.meta import find_condition
from activities.api.kubernetes.secret import decode_secret_data
from activities.api.steps.decision import (
    Body,
    Observed,
    Write,
    WriteOperation,
    fingerprint,
    mention,
    reference_to,
    write,
)


class Phase(Enum):
    """The provisioning phase of a child. The members are ordered from worst to best."""

    REFUSED = "a foreign object has its name"
    COLLISION = "its external resource exists already"
    PROBING = "it is not known yet whether its external resource exists"
    FAILED = "its controller has stopped"
    WAITING = "its controller has not finished"
    READY = "it exists as declared"


@dataclass(frozen=True, kw_only=True)
class ChildState:
    """The phase of one child, the cause if it is not ready, and its next writes. `child` is the live object."""

    phase: Phase
    message: str = ""
    writes: tuple[Write, ...] = ()
    child: Child | None = None

    @property
    def ready(self) -> bool:
        return self.phase is Phase.READY


def waiting_for_write(child: Child, message: str, request: Write) -> ChildState:
    return ChildState(phase=Phase.WAITING, message=message, writes=(request,), child=child)


def decide_against_manifest(
    desired: Body, marks: OwnershipMarks, observed: Observed, *, prune: bool = False
) -> ChildState:
    """Checks that a child exists as declared. Its status is ignored.

    prune  also update a child whose spec still has a field that the manifest no longer has
    """
    child = observed.get(desired)
    apply = (write(WriteOperation.APPLY, desired),)
    if child is None:
        return ChildState(phase=Phase.WAITING, message=f"{mention(desired)} has not been created yet.", writes=apply)
    if unwritable := foreign_or_deleting(child, marks):
        return unwritable
    if not matches_manifest(child, desired) or (prune and has_obsolete_keys(child.metadata, desired["spec"], "spec")):
        message = f"{mention(desired)} has not been updated yet."
        return ChildState(phase=Phase.WAITING, message=message, writes=apply, child=child)
    return ChildState(phase=Phase.READY, child=child)


def check_foreign(child: Child | None, marks: OwnershipMarks) -> ChildState | None:
    """Returns the state of an object that has a child's name, but is not the order's. Otherwise returns None."""
    if child is None or marks.owns(child.metadata):
        return None
    meta = child.metadata
    message = describe_foreign_child(child.kind, meta.namespace, meta.name, is_import="import" in child.spec)
    return ChildState(phase=Phase.REFUSED, message=message)


def foreign_or_deleting(child: Child, marks: OwnershipMarks) -> ChildState | None:
    """Returns the state of an object that must not be written, because it is foreign or being deleted. Else None."""
    meta = child.metadata
    if foreign := check_foreign(child, marks):
        return foreign
    if child.deleting:
        held = f" (blocked by {', '.join(meta.finalizers)})" if meta.finalizers else ""
        message = f"{mention(reference_to(child))} is being deleted{held} and will be recreated afterward."
        return ChildState(phase=Phase.WAITING, message=message, child=child)
    return None


def matches_manifest(child: Child, desired: Body) -> bool:
    """True if the live object has every declared value. A value that was removed from the manifest is not noticed."""
    return not first_differing_field(child, desired)


def has_data(secret: Child, content: Mapping[str, str]) -> bool:
    """True if the Secret has these fingerprints and no obsolete key of ours, such as the CA after TLS is turned off."""
    return includes(secret.data, content) and not has_obsolete_keys(secret.metadata, content, "data")


def first_differing_field(child: Child, desired: Body) -> str:
    """Returns the first field that differs from the manifest, such as `spec.resource.name`. Empty if none does."""
    meta = child.metadata
    declared = dict(desired["metadata"])
    # Check only that our owner references are present, because an apply would not remove those of other owners.
    for owner in declared.pop("ownerReferences", None) or ():
        if not any(includes(live, owner) for live in meta.owner_references):
            return "metadata.ownerReferences"
    data = desired.get("data") or {}
    if child.kind == SECRET:
        data = {name: fingerprint(value) for name, value in decode_secret_data(desired).items()}
    live_meta = {"name": meta.name, "namespace": meta.namespace, "labels": meta.labels, "annotations": meta.annotations}
    live = {"metadata": live_meta, "spec": child.spec, "data": child.data}
    return difference(live, {"metadata": declared, "spec": desired.get("spec") or {}, "data": data})


def ready_detail(child: Child | None, controller: str = "") -> str:
    """Quotes the child's `Ready` condition for the end of a message, such as ` (Failed: no connection)`."""
    ready = find_condition(child.status.conditions, "Ready") if child else None
    if ready is None:
        return f" ({controller or 'its controller'} has not reported a status yet)"
    return f" ({': '.join(filter(None, (controller, ready.reason, ready.message)))})"


def worst_unready_state(states: Sequence[ChildState]) -> ChildState | None:
    """Returns the worst of these states, so that an error is reported before a wait. None if all are ready."""
    worst_first = list(Phase)
    unready = [state for state in states if not state.ready]
    return min(unready, key=lambda state: worst_first.index(state.phase), default=None)


def writes_of(states: Sequence[ChildState]) -> tuple[Write, ...]:
    return tuple(write for state in states for write in state.writes)


def has_apply_write(state: ChildState) -> bool:
    """True if the child is about to be created or updated."""
    return any(write.operation is WriteOperation.APPLY for write in state.writes)


def command_to_recreate(child: Child) -> str:
    """Returns the command with which a person deletes a child that its order then creates again.

    kubectl must not wait. It compares the uid only once, and can then wait for the deletion of the new child.
    """
    meta = child.metadata
    return f"kubectl -n {meta.namespace} delete {child.kind.plural}.{child.kind.group} {meta.name} --wait=false"
