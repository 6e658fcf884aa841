"""Decides on an account's roles: one import and one RoleAssignment for each."""

from __future__ import annotations

from workflows.api.keystoneservice import Account
from workflows.keystone.binding import ASSIGNMENT, UNSERVED, decide_binding
from workflows.keystone.child import Body, ChildState, Phase, Seen, decide_child, key, write
from workflows.keystone.revocation import revocations
from workflows.keystoneservice import manifests
from workflows.keystoneservice.identity import resource_of
from workflows.keystoneservice.manifests import Registration
from workflows.reconcile.naming import keystone_name_key
from workflows.reconcile.ownership import Marks
from workflows.reconcile.verdict import Act


def decide_roles(reg: Registration, account: Account, seen: Seen) -> list[ChildState]:
    """The states of each role's import and assignment."""
    marks, states = reg.children.marks, list[ChildState]()
    if account.roles and ASSIGNMENT in seen.unserved:
        message = f"{', '.join(map(repr, account.roles))} {UNSERVED}, or declare no roles."
        return [ChildState(phase=Phase.REFUSED, message=message)]
    joins = {"userID": manifests.user(reg, account, 1, None), "projectID": manifests.project(reg, account)}
    for role in manifests.roles(account):
        imported, assigned = manifests.role_import(reg, role), manifests.assignment(reg, role)
        assignment = (
            _respelled(role, assigned, marks, seen)
            or _after_revocations(assigned, marks, seen)
            or decide_child(assigned, marks, seen, {**joins, "roleID": imported})
        )
        states += decide_binding(imported, assigned, assignment, marks, seen)
    return states


def _after_revocations(assigned: Body, marks: Marks, seen: Seen) -> ChildState | None:
    """Delays a new assignment, because the search of a revocation could find it and would revoke it."""
    pending = [each.name for each in revocations(marks, seen) if each.kind == ASSIGNMENT]
    if not pending or seen.of(assigned) is not None:
        return None
    return ChildState(phase=Phase.WAITING, message=f"It is bound once {ASSIGNMENT} {pending[0]} is revoked.")


def _respelled(role: str, assigned: Body, marks: Marks, seen: Seen) -> ChildState | None:
    """Waits until an assignment of the same role under a former spelling is gone.

    K-ORC revokes the role when that assignment is deleted, even if another assignment grants it.
    """
    namespace, name = assigned["metadata"]["namespace"], assigned["metadata"]["name"]
    for each, other in seen.children.items():
        if not each.startswith(f"{ASSIGNMENT}/") or other.metadata.name == name or not marks.own(other.metadata):
            continue
        binds = other.spec.get("resource") or {}
        imported = seen.children.get(key("Role", namespace, str(binds.get("roleRef"))))
        spelling = resource_of(imported.spec).get("name") if imported else None
        if spelling and keystone_name_key(str(spelling)) == keystone_name_key(role):
            message = (
                f"{ASSIGNMENT} {namespace}/{other.metadata.name} binds it as {spelling!r} and is taken back first."
            )
            do = (write(Act.DELETE, assigned),) if seen.of(assigned) else ()
            return ChildState(phase=Phase.WAITING, message=message, do=do, child=other)
    return None
