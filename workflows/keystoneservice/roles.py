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
"""The kind that an account without roles can do without: K-ORC has come to serve it late."""


def decide_roles(reg: Registration, account: Account, seen: Seen) -> list[ChildState]:
    """For each role its import and its assignment, with the role's name in what is said of them (row A15)."""
    marks, found = manifests.marks(reg.order, reg.uid), list[ChildState]()
    if account.roles and ASSIGNMENT in seen.unserved:
        message = (
            f"{', '.join(map(repr, account.roles))} cannot be bound: the management cluster does not serve {ASSIGNMENT}"
            f" ({GROUP}/v1alpha1). Install a K-ORC that has it, with its CustomResourceDefinition, or declare no roles."
        )
        return [ChildState(phase=Phase.REFUSED, message=message)]
    whose = {"userID": manifests.user(reg, account, 1, None), "projectID": manifests.project(reg, account)}
    for role in manifests.roles(account):
        imported, assigned = manifests.role_import(reg, role), manifests.assignment(reg, role)
        asked = decide_child(imported, marks, seen)
        if (lost := _lost(asked, imported, assigned, marks, seen)) is not None:
            found.append(lost.model_copy(update={"message": f"Role {role!r}: {lost.message}"}))
            continue
        decided = [asked]
        # Nobody knows what a stranger's import stands for.
        if asked.phase is not Phase.REFUSED:
            decided.append(
                _respelled(role, assigned, marks, seen)
                or decide_child(assigned, marks, seen, {**whose, "roleID": imported})
            )
        for each in decided:
            hint = ""
            if each is asked and each.child is not None and korc.stalled(each.child, seen.now):
                hint = " (it has been looked for for minutes and may not exist in Keystone)"
            found.append(each.model_copy(update={"message": f"Role {role!r}: {each.message}{hint}"}))
    return found


def _respelled(role: str, assigned: Body, marks: Marks, seen: Seen) -> ChildState | None:
    """An assignment that binds the very role as it was spelled before. It is swept, and K-ORC takes the role from the
    user then, whoever else binds it: so the declared one is made after it is gone.
    """
    namespace, name = assigned["metadata"]["namespace"], assigned["metadata"]["name"]
    for each, other in seen.children.items():
        if not each.startswith(f"{ASSIGNMENT}/") or other.metadata.name == name or not marks.own(other.metadata):
            continue
        binds = other.spec.get("resource") or {}
        imported = seen.children.get(key("Role", namespace, str(binds.get("roleRef"))))
        asked = resource_of(imported.spec).get("name") if imported else None
        if asked and keystone_name_key(str(asked)) == keystone_name_key(role):
            message = f"{ASSIGNMENT} {namespace}/{other.metadata.name} binds it as {asked!r} and is taken back first."
            do = (write(Act.DELETE, assigned),) if seen.of(assigned) else ()
            return ChildState(phase=Phase.WAITING, message=message, do=do, child=other)
    return None


def _lost(found: ChildState, imported: Body, assigned: Body, marks: Marks, seen: Seen) -> ChildState | None:
    """A role that was deleted in Keystone after its import had found it: K-ORC does not look again, so the import is
    made anew and waits. Its assignment goes first, and comes back after it: K-ORC holds a Role that one refers to."""
    bound = seen.of(assigned)
    if found.child is None or (bound is not None and not marks.own(bound.metadata)):
        return None
    if found.child.deleting and bound is None:
        return found
    if found.phase is not Phase.FAILED or not korc.vanished(found.child):
        return None
    first = imported if bound is None else assigned
    do = () if bound is not None and bound.deleting else (write(Act.DELETE, first),)
    return found.model_copy(update={"message": f"{found.message} (it is about to be looked for anew)", "do": do})
