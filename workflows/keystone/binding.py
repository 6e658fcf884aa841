"""Decides on one role of a user on a project: the import of the role, and the RoleAssignment."""

from __future__ import annotations

from workflows.api.child import GROUP
from workflows.keystone import korc
from workflows.keystone.child import Body, ChildState, Phase, Seen, decide_child, write
from workflows.reconcile.ownership import Marks
from workflows.reconcile.verdict import Act

ASSIGNMENT = "RoleAssignment"
"""Older versions of K-ORC lack this kind."""

UNSERVED = (
    f"cannot be bound: the management cluster does not serve {ASSIGNMENT} ({GROUP}/v1alpha1). Install a K-ORC that has"
    " it, with its CustomResourceDefinition"
)


def decide_binding(
    imported: Body, assigned: Body, assignment: ChildState, marks: Marks, seen: Seen
) -> list[ChildState]:
    """The state of the import, and `assignment` unless the import forbids its writes. Every message names the role."""
    role = decide_child(imported, marks, seen)
    if role.child is not None and korc.stalled(role.child, seen.now):
        hint = "(it has been looked for for minutes and may not exist in Keystone)"
        role = role.model_copy(update={"message": f"{role.message} {hint}"})
    lost = _lost(role, imported, assigned, marks, seen)
    # A foreign import could resolve to any role.
    states = [lost or role] if lost or role.phase is Phase.REFUSED else [role, assignment]
    name = imported["spec"]["import"]["filter"]["name"]
    return [each.model_copy(update={"message": f"Role {name!r}: {each.message}"}) for each in states]


def _lost(state: ChildState, imported: Body, assigned: Body, marks: Marks, seen: Seen) -> ChildState | None:
    """Recreates the import of a role that was deleted in Keystone, because K-ORC does not search for it again.

    The assignment is deleted first and recreated last, because K-ORC holds a Role while an assignment refers to it.
    """
    bound = seen.of(assigned)
    if state.child is None or (bound is not None and not marks.own(bound.metadata)):
        return None
    if state.child.deleting and bound is None:
        return state
    if state.phase is not Phase.FAILED or not korc.vanished(state.child):
        return None
    first = imported if bound is None else assigned
    do = () if bound is not None and bound.deleting else (write(Act.DELETE, first),)
    return state.model_copy(update={"message": f"{state.message} (it is about to be looked for anew)", "do": do})
