"""Decides on an account's roles: one import and one RoleAssignment for each."""

from __future__ import annotations

from workflows.api.keystoneservice import Account
from workflows.api.korc import GROUP
from workflows.keystoneservice import manifests
from workflows.keystoneservice.identity import resource_of
from workflows.keystoneservice.manifests import Registration
from workflows.reconcile import korc
from workflows.reconcile.child import Body, ChildState, Phase, Seen, decide_child, key, write
from workflows.reconcile.naming import keystone_name_key
from workflows.reconcile.ownership import Marks
from workflows.reconcile.verdict import Act

ASSIGNMENT = "RoleAssignment"
"""Older versions of K-ORC lack this kind. An account without roles does not need it."""


def decide_roles(reg: Registration, account: Account, seen: Seen) -> list[ChildState]:
    """The states of each role's import and assignment. Every message names its role."""
    marks, states = manifests.marks(reg.order, reg.uid), list[ChildState]()
    if account.roles and ASSIGNMENT in seen.unserved:
        message = (
            f"{', '.join(map(repr, account.roles))} cannot be bound: the management cluster does not serve {ASSIGNMENT}"
            f" ({GROUP}/v1alpha1). Install a K-ORC that has it, with its CustomResourceDefinition, or declare no roles."
        )
        return [ChildState(phase=Phase.REFUSED, message=message)]
    joins = {"userID": manifests.user(reg, account, 1, None), "projectID": manifests.project(reg, account)}
    for role in manifests.roles(account):
        imported, assigned = manifests.role_import(reg, role), manifests.assignment(reg, role)
        import_state = decide_child(imported, marks, seen)
        if (lost := _lost(import_state, imported, assigned, marks, seen)) is not None:
            states.append(lost.model_copy(update={"message": f"Role {role!r}: {lost.message}"}))
            continue
        decided = [import_state]
        # A foreign import could resolve to any role.
        if import_state.phase is not Phase.REFUSED:
            decided.append(
                _respelled(role, assigned, marks, seen)
                or decide_child(assigned, marks, seen, {**joins, "roleID": imported})
            )
        for each in decided:
            hint = ""
            if each is import_state and each.child is not None and korc.stalled(each.child, seen.now):
                hint = " (it has been looked for for minutes and may not exist in Keystone)"
            states.append(each.model_copy(update={"message": f"Role {role!r}: {each.message}{hint}"}))
    return states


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
