"""Decides on one role of a user or group on a project: the import of the role, and the RoleAssignment."""

from __future__ import annotations

from dataclasses import replace

from workflows.api.kinds import KORC_GROUP
from workflows.children.state import ChildState, Phase
from workflows.keystone import korc
from workflows.keystone.child import decide_child
from workflows.reconcile.decision import Act, write
from workflows.reconcile.observed import Body, Seen
from workflows.reconcile.ownership import Marks

UNSERVED = (
    f"cannot be bound: the management cluster does not serve RoleAssignment ({KORC_GROUP}/v1alpha1). Install a K-ORC"
    " that has it, with its CustomResourceDefinition"
)


def decide_binding(
    imported: Body, assigned: Body, assignment: ChildState, marks: Marks, seen: Seen
) -> list[ChildState]:
    """The state of the import, and `assignment` unless the import forbids its writes. Every message names the role."""
    role = decide_child(imported, marks, seen)
    if role.child is not None and korc.stalled(role.child, seen.now):
        hint = "(K-ORC has not found it for minutes, so it may not exist in Keystone)"
        role = replace(role, message=f"{role.message} {hint}")
    lost = repeat_if_lost(role, imported, assigned, marks, seen)
    # A foreign import could resolve to any role.
    states = [lost or role] if lost or role.phase is Phase.REFUSED else [role, assignment]
    name = imported["spec"]["import"]["filter"]["name"]
    return [replace(each, message=f"Role {name!r}: {each.message}") for each in states]


def repeat_if_lost(state: ChildState, imported: Body, assigned: Body, marks: Marks, seen: Seen) -> ChildState | None:
    """Recreates the import of a resource that was deleted in Keystone, because K-ORC does not search for it again.

    The assignment is deleted first and recreated last, because K-ORC holds an import while an assignment refers to it.
    """
    bound = seen.of(assigned)
    if state.child is None or (bound is not None and not marks.own(bound.metadata)):
        return None
    if state.child.deleting and bound is None:
        return state
    if state.phase is not Phase.FAILED or not korc.vanished(state.child):
        return None
    first = imported if bound is None else assigned
    writes = () if bound is not None and bound.deleting else (write(Act.DELETE, first),)
    return replace(state, message=f"{state.message} (the import is about to be repeated)", writes=writes)
