"""Decides on an account's roles: one import and one RoleAssignment for each."""

from activities.api.children.model import Child
from activities.api.children.naming import keystone_name_key
from activities.api.children.ownership import OwnershipMarks
from activities.api.children.state import ChildState, Phase
from activities.api.kubernetes.kinds import KORC_ROLE, KORC_ROLE_ASSIGNMENT
from activities.api.specs.keystoneservice import Account
from activities.api.steps.decision import Body, ObjectKey, Observed, WriteOperation, write
from activities.keystone.children.ids import with_grant_recorded
from activities.keystone.children.lifecycle import decide_child
from activities.keystone.deletion.revocation import revocations
from activities.keystone.role_assignment import UNSERVED, decide_binding
from activities.kinds.keystoneservice import manifests
from activities.kinds.keystoneservice.identity import resource_of
from activities.kinds.keystoneservice.manifests import ServiceOrder
from activities.kinds.keystoneservice.sweep import is_supported_child


def decide_roles(order: ServiceOrder, account: Account, observed: Observed) -> list[ChildState]:
    """Returns the states of each role's import and assignment."""
    if account.roles and KORC_ROLE_ASSIGNMENT in observed.missing_crds:
        message = f"{', '.join(map(repr, account.roles))} {UNSERVED}, or declare no roles."
        return [ChildState(phase=Phase.REFUSED, message=message)]

    marks = order.marks
    user_and_project = {"userID": manifests.user_reference(order), "projectID": manifests.project(order, account)}
    states: list[ChildState] = []
    for role in manifests.roles(account):
        role_import = manifests.role_import(order, role)
        assignment = manifests.assignment(order, role)
        state = (
            _wait_for_other_spelling(role, assignment, marks, observed)
            or _wait_for_revocations(assignment, marks, observed)
            or decide_child(assignment, marks, observed, {**user_and_project, "roleID": role_import})
        )
        states += decide_binding(role_import, assignment, with_grant_recorded(state), marks, observed)
    return states


def _wait_for_revocations(assignment: Body, marks: OwnershipMarks, observed: Observed) -> ChildState | None:
    """Delays a new assignment while another is being revoked, because that revocation could find and revoke it too."""
    if observed.get(assignment) is not None:
        return None
    for revocation in revocations(marks, observed):
        if revocation.kind == KORC_ROLE_ASSIGNMENT:
            message = f"The role will be assigned once {KORC_ROLE_ASSIGNMENT} {revocation.name} is revoked."
            return ChildState(phase=Phase.WAITING, message=message)
    return None


def _wait_for_other_spelling(
    role: str, assignment: Body, marks: OwnershipMarks, observed: Observed
) -> ChildState | None:
    """Waits until an assignment of the same role in a former spelling is gone, such as `Member` for `member`.

    K-ORC revokes the role when that assignment is deleted, even if another assignment grants it.
    """
    namespace = assignment["metadata"]["namespace"]
    for other in observed.of_kind(KORC_ROLE_ASSIGNMENT):
        if other.metadata.name == assignment["metadata"]["name"] or not marks.owns(other.metadata):
            continue
        if not is_supported_child(other, marks.prefix):
            # Ignore an assignment for another scope, user or group. It is kept, so it cannot revoke this role.
            continue
        spelling = _role_of(other, namespace, observed)
        if not spelling or keystone_name_key(spelling) != keystone_name_key(role):
            continue
        message = (
            f"{KORC_ROLE_ASSIGNMENT} {namespace}/{other.metadata.name} assigns the same role, spelled {spelling!r},"
            " and must be revoked first."
        )
        # Deleting the old assignment would silently revoke the new one's role too. Delete the new one as well, so that
        # it is recreated afterward.
        writes = (write(WriteOperation.DELETE, assignment),) if observed.get(assignment) else ()
        return ChildState(phase=Phase.WAITING, message=message, writes=writes, child=other)
    return None


def _role_of(assignment: Child, namespace: str, observed: Observed) -> str:
    """Returns the name of the role that a RoleAssignment binds. Empty if its Role import is missing."""
    role_ref = resource_of(assignment.spec).get("roleRef")
    role_import = observed.children.get(ObjectKey(KORC_ROLE, namespace, str(role_ref)))
    if role_import is None:
        return ""
    return str(resource_of(role_import.spec).get("name") or "")
