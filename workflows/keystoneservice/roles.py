"""Decides on an account's roles: one import and one RoleAssignment for each."""

from __future__ import annotations

from workflows.api.kinds import KORC_ROLE, KORC_ROLE_ASSIGNMENT
from workflows.api.orders.keystoneservice import Account
from workflows.children.state import ChildState, Phase
from workflows.keystone.binding import UNSERVED, decide_binding
from workflows.keystone.child import decide_child
from workflows.keystone.revocation import revocations
from workflows.keystoneservice import manifests
from workflows.keystoneservice.identity import resource_of
from workflows.keystoneservice.manifests import ServiceOrder
from workflows.keystoneservice.unserved import could_make
from workflows.reconcile.decision import Act, write
from workflows.reconcile.naming import keystone_name_key
from workflows.reconcile.observed import Body, Key, Seen
from workflows.reconcile.ownership import Marks


def decide_roles(order: ServiceOrder, account: Account, seen: Seen) -> list[ChildState]:
    """The states of each role's import and assignment."""
    marks, states = order.children.marks, list[ChildState]()
    if account.roles and KORC_ROLE_ASSIGNMENT in seen.unserved:
        message = f"{', '.join(map(repr, account.roles))} {UNSERVED}, or declare no roles."
        return [ChildState(phase=Phase.REFUSED, message=message)]
    joins = {"userID": manifests.user_reference(order), "projectID": manifests.project(order, account)}
    for role in manifests.roles(account):
        imported, assigned = manifests.role_import(order, role), manifests.assignment(order, role)
        assignment = (
            _respelled(role, assigned, marks, seen)
            or _after_revocations(assigned, marks, seen)
            or decide_child(assigned, marks, seen, {**joins, "roleID": imported})
        )
        states += decide_binding(imported, assigned, assignment, marks, seen)
    return states


def _after_revocations(assigned: Body, marks: Marks, seen: Seen) -> ChildState | None:
    """Delays a new assignment, because the search of a revocation could find it and would revoke it."""
    pending = [each.name for each in revocations(marks, seen) if each.kind == KORC_ROLE_ASSIGNMENT]
    if not pending or seen.of(assigned) is not None:
        return None
    return ChildState(phase=Phase.WAITING, message=f"It is bound once {KORC_ROLE_ASSIGNMENT} {pending[0]} is revoked.")


def _respelled(role: str, assigned: Body, marks: Marks, seen: Seen) -> ChildState | None:
    """Waits until an assignment of the same role under a former spelling is gone.

    K-ORC revokes the role when that assignment is deleted, even if another assignment grants it.
    """
    namespace, name = assigned["metadata"]["namespace"], assigned["metadata"]["name"]
    for other in seen.of_kind(KORC_ROLE_ASSIGNMENT):
        if other.metadata.name == name or not marks.own(other.metadata):
            continue
        if not could_make(other, marks.prefix):
            continue  # it binds the role on another scope or for another actor, and stays
        binds = other.spec.get("resource") or {}
        imported = seen.children.get(Key(KORC_ROLE, namespace, str(binds.get("roleRef"))))
        spelling = resource_of(imported.spec).get("name") if imported else None
        if spelling and keystone_name_key(str(spelling)) == keystone_name_key(role):
            message = (
                f"{KORC_ROLE_ASSIGNMENT} {namespace}/{other.metadata.name} binds it as {spelling!r} and is taken back"
                " first."
            )
            writes = (write(Act.DELETE, assigned),) if seen.of(assigned) else ()
            return ChildState(phase=Phase.WAITING, message=message, writes=writes, child=other)
    return None
