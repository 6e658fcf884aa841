"""Decides on one role of a user or group on a project: the import of the role, and the RoleAssignment."""

from dataclasses import replace

from activities.api.children.model import Child
from activities.api.children.ownership import OwnershipMarks
from activities.api.children.state import ChildState, Phase
from activities.api.kubernetes.kinds import KORC_GROUP
from activities.api.steps.decision import Body, Observed, WriteOperation, write
from activities.keystone import korc
from activities.keystone.children.lifecycle import decide_child
from activities.keystone.lookups import findings

NO_LOGINS = (
    "ordered users and credentials cannot access any project, because K-ORC lacks RoleAssignment and so cannot grant"
    " roles"
)
NEEDED_KORC = "a K-ORC with the RoleAssignment CRD (see docs/how-to/install.md)"
UNSERVED = (
    f"cannot be assigned: the management cluster has no RoleAssignment CRD ({KORC_GROUP}/v1alpha1). Install a K-ORC"
    " version that includes this CRD"
)


def decide_binding(
    role_import: Body, assignment_body: Body, assignment: ChildState, marks: OwnershipMarks, observed: Observed
) -> list[ChildState]:
    """Returns the states of the role's import and of its assignment. Every message names the role.

    role_import      the manifest of the role's import
    assignment_body  the manifest of the RoleAssignment
    assignment       the state of the RoleAssignment. The result omits it, and with it its writes, while the role's
                     import is foreign or is being repeated
    """
    role = decide_child(role_import, marks, observed)
    if role.child is not None and korc.is_import_stalled(role.child, observed.now):
        hint = "(K-ORC has not found it after several minutes, so it may not exist in Keystone)"
        role = replace(role, message=f"{role.message} {hint}")

    if repeating := recreate_import_if_lost(role, role_import, assignment_body, marks, observed):
        states = [repeating]
    elif role.phase is Phase.REFUSED:
        # Do not write the RoleAssignment, because an import that the order does not own could resolve to any role.
        states = [role]
    else:
        states = [role, assignment]
    name = role_import["spec"]["import"]["filter"]["name"]
    return [replace(state, message=f"Role {name!r}: {state.message}") for state in states]


def recreate_import_if_lost(
    state: ChildState, role_import: Body, assignment_body: Body, marks: OwnershipMarks, observed: Observed
) -> ChildState | None:
    """Recreates the import of a resource that was deleted in Keystone, because K-ORC does not search for it again.

    `state` is the state of that import. Returns None if the import has not lost its resource.
    """
    if state.child is None:
        return None
    assignment = observed.get(assignment_body)
    if assignment is not None and not marks.owns(assignment.metadata):
        return None
    if state.child.deleting and assignment is None:
        # Do not create the RoleAssignment yet, because it would block the deletion of the import.
        return state
    if state.phase is not Phase.FAILED or not korc.is_deleted_in_keystone(state.child):
        return None

    # Delete the RoleAssignment first, because K-ORC blocks the deletion of an import that an assignment refers to.
    writes = []
    if assignment is None:
        writes.append(write(WriteOperation.DELETE, role_import))
    elif not assignment.deleting:
        writes.append(write(WriteOperation.DELETE, assignment_body))
    return replace(state, message=f"{state.message} (the import will be retried)", writes=tuple(writes))


def is_grant_lost(assignment: Child | None, role_import: Child | None) -> bool:
    """True if a drift check has not found the grant in Keystone, or K-ORC has noticed that the role was deleted."""
    if assignment is not None and findings.is_missing(assignment):
        return True
    if role_import is None:
        return False
    # `recreate_import_if_lost` deletes the RoleAssignment, and then searches for the role again.
    return korc.is_deleted_in_keystone(role_import) or (assignment is None and korc.import_found_nothing(role_import))
