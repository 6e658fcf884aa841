"""Decides on a KeystoneRoleAssignment. The refusals precede every write, and leave an existing assignment in place."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import partial

from workflows.api.child import Child
from workflows.api.controlplane import ControlPlane
from workflows.api.kinds import KORC_DOMAIN, KORC_GROUP, KORC_KEYSTONE_GROUP, KORC_ROLE, KORC_ROLE_ASSIGNMENT
from workflows.api.plane_spec import Group
from workflows.children.manifests import Manifests
from workflows.children.removal import decide_removal
from workflows.children.state import Phase, blocking, writes_of
from workflows.keystone import binding, korc, membership
from workflows.keystone.answers import PROBE
from workflows.keystone.child import blocked, decide_child
from workflows.keystone.declared import ASSIGNMENTS, GROUPS, PROOFS
from workflows.keystone.membership import GroupMembership, Membership
from workflows.keystone.revocation import revocations
from workflows.keystoneroleassignment import manifests, reasons
from workflows.keystoneroleassignment.group import decide_group, group_key, imports_another
from workflows.reconcile import unknown
from workflows.reconcile.decision import Decision
from workflows.reconcile.naming import keystone_name_key
from workflows.reconcile.observed import Body, Seen
from workflows.reconcile.ownership import includes
from workflows.reconcile.payloads import StepInput
from workflows.reconcile.verdict import REFRESH_SECONDS, Verdict, not_ready

LONGEST_ROLE = 64
"""K-ORC's limit for the name of a role."""

CHILDREN = (ASSIGNMENTS, GROUPS, *PROOFS)
"""`PROOFS` includes the kinds of the imports of the role and of a group's domain."""

_SUFFIXES = {KORC_ROLE: "role", KORC_DOMAIN: "domain", KORC_KEYSTONE_GROUP: "group", KORC_ROLE_ASSIGNMENT: "assignment"}

_REASONS = {Phase.REFUSED: reasons.ERROR, Phase.FAILED: reasons.FAILED, Phase.WAITING: reasons.WAITING}
"""An assignment has no probe and claims no name, so the other phases do not occur."""
_GROUP_REASONS = _REASONS | {Phase.WAITING: reasons.WAITING_FOR_GROUP, Phase.COLLISION: reasons.GROUP_MISMATCH}

References = Mapping[str, Sequence[Body]]


def group_of(spec: Body, plane: ControlPlane) -> Group | None:
    """Returns the group that an order names, with its domain, or None if the order is for a user."""
    if "group" not in spec:
        return None
    return Group.model_validate(spec["group"]).with_default(plane.admin_domain)


def check_consent(inputs: StepInput) -> Verdict | None:
    """Refuses a role or a group that the plane does not allow for the order's namespace."""
    return _role_not_allowed(inputs) or _group_not_allowed(inputs)


def _role_not_allowed(inputs: StepInput) -> Verdict | None:
    """Refuses a role that is not, with exactly this spelling, in `allowedRoles` of the namespace's entry."""
    ref = inputs.ref
    plane = inputs.admitted_plane
    role = inputs.order.spec["role"]
    entry = plane.assignment(ref.namespace, ref.cluster)
    allowed = entry.allowed_roles if entry else ()
    if role in allowed:
        return None
    admitted = json.dumps(allowed, ensure_ascii=False)
    refused = json.dumps([role], ensure_ascii=False)
    return _refuse(
        reasons.NOT_ALLOWED,
        f'ControlPlane {plane.key} admits roles {admitted} for namespace "{ref.namespace}" on {ref.location}, not'
        f" {refused}; the order is frozen until allowedRoles of that entry in spec.namespaceAssignments has the role.",
    )


def _group_not_allowed(inputs: StepInput) -> Verdict | None:
    """Refuses a group that is not, with this exact name and domain, in `allowedGroups` of the namespace's entry."""
    ref = inputs.ref
    plane = inputs.admitted_plane
    group = group_of(inputs.order.spec, plane)
    entry = plane.assignment(ref.namespace, ref.cluster)
    allowed = [listed.with_default(plane.admin_domain) for listed in entry.allowed_groups] if entry else []
    if group is None or group in allowed:
        return None
    message = (
        f'ControlPlane {plane.key} does not admit the {group} for namespace "{ref.namespace}" on {ref.location}; the'
        " order is frozen until allowedGroups of that entry in spec.namespaceAssignments has the group."
    )
    if allowed:
        message += f" It has {', '.join(map(str, allowed))}."
    else:
        # The API server drops an unknown field without a trace, and the worker may not read definitions.
        message += (
            " The entry has no allowedGroups. CobaltCore's definition of ControlPlane drops that field, so no group"
            " can be allowed on a cluster with that definition."
        )
    return _refuse(reasons.GROUP_NOT_ALLOWED, message)


def check_order(inputs: StepInput, references: References) -> Verdict | None:
    """Refuses an order whose user or project is not ready, that repeats an older one, or whose role is too long."""
    return (
        membership.check_references(reasons.ASSIGNMENT_READY, inputs, references)
        or _duplicate(inputs, references)
        or _too_long(inputs.order.spec["role"])
    )


def decide(role: str, children: Manifests, member: Membership | GroupMembership, seen: Seen) -> Decision:
    """Returns the order's condition, status and next writes."""
    group = member.group if isinstance(member, GroupMembership) else None
    if unserved := _check_kinds_are_served(role, group, seen):
        return Decision(verdict=unserved)

    wanted = manifests.assignment(children, member)
    joined = manifests.joined(children, member)
    unknown_children = unknown.unknown_children(children.marks, seen, partial(_could_make, children))
    if _is_left_by_earlier_order(role, group, wanted, children, seen):
        return replace(_remove_leftovers(children, unknown_children, seen), fields=dict.fromkeys(joined))

    if group is not None:
        group_state = decide_group(group, wanted, children, seen)
        if not group_state.ready:
            decision = blocked(reasons.ASSIGNMENT_READY, children.plane, group_state, _GROUP_REASONS)
            return replace(decision, writes=group_state.writes)

    # A new assignment is created at once, and K-ORC waits for the role. The joined ids matter only once it exists.
    assignment = decide_child(wanted, children.marks, seen, joined if seen.of(wanted) else None)
    states = binding.decide_binding(manifests.role(children, role), wanted, assignment, children.marks, seen)
    cleanup = decide_removal(CHILDREN, children.marks, children.plane, seen, lambda name: not name.endswith(PROBE))
    if blocker := blocking(states):
        decision = blocked(reasons.ASSIGNMENT_READY, children.plane, blocker, _REASONS)
        return replace(decision, writes=(*cleanup.writes, *writes_of(states)))

    ids = assignment.child.status.resource if assignment.child else {}
    message = f"Role {role!r} is assigned to {member}."
    assigned = Decision(
        verdict=Verdict(type=reasons.ASSIGNMENT_READY, status=True, reason=reasons.ASSIGNED, message=message),
        writes=cleanup.writes,
        fields={field: ids[field] for field in joined if ids.get(field)},
    )
    return unknown.with_remarks(assigned, unknown.describe(unknown.mentions(unknown_children)))


def _check_kinds_are_served(role: str, group: Group | None, seen: Seen) -> Verdict | None:
    """Refuses the order if the management cluster lacks a CRD of K-ORC that it needs."""
    if KORC_ROLE_ASSIGNMENT in seen.unserved:
        return not_ready(reasons.ASSIGNMENT_READY, reasons.ERROR, f"Role {role!r} {binding.UNSERVED}.")
    if group is not None and KORC_KEYSTONE_GROUP in seen.unserved:
        message = f"The management cluster does not serve Group ({KORC_GROUP}/v1alpha1). Install K-ORC's definition."
        return _refuse(reasons.ERROR, message)
    return None


def _could_make(children: Manifests, child: Child) -> bool:
    """True if a KeystoneRoleAssignment with some spec would create a child of this kind and name."""
    name = child.metadata.name
    return _SUFFIXES.get(child.kind) == name.removeprefix(children.marks.prefix) or name.endswith(PROBE)


def _is_left_by_earlier_order(role: str, group: Group | None, wanted: Body, children: Manifests, seen: Seen) -> bool:
    """True if the children are for another role, user, group or project, or are being revoked.

    Children outlive an order whose finalizer was removed by hand. They cannot be edited for the next order of that
    name, because K-ORC keeps the id of an import whose filter changes.
    """
    if _imports_another_role(role, children, seen):
        return True
    if group is not None and imports_another(group, children, seen):
        return True
    assignment = children.own(KORC_ROLE_ASSIGNMENT, "assignment", seen)
    if assignment is not None and not includes(korc.declared_resource(assignment), wanted["spec"]["resource"]):
        return True
    return bool(revocations(children.marks, seen))


def _imports_another_role(role: str, children: Manifests, seen: Seen) -> bool:
    imported = children.own(KORC_ROLE, "role", seen)
    if imported is None:
        return False
    names = (korc.import_filter(imported).get("name"), imported.status.resource.get("name"))
    return any(keystone_name_key(name) != keystone_name_key(role) for name in names if name)


def _remove_leftovers(children: Manifests, unknown_children: Sequence[Child], seen: Seen) -> Decision:
    """Removes the children that an earlier order of this name has left, and returns the False condition meanwhile.

    `unknown_children`, which this kind would never create, stay unless they refer to a child that is removed.
    """
    own_names = {children.name(suffix) for suffix in _SUFFIXES.values()}
    kept = unknown.names_to_keep(unknown_children, must_go=lambda name: name in own_names)
    removing = decide_removal(CHILDREN, children.marks, children.plane, seen, lambda name: name in kept)
    message = (
        f"An earlier order of this name has left another assignment. The order waits for {'; '.join(removing.left)}."
    )
    verdict = not_ready(reasons.ASSIGNMENT_READY, reasons.WAITING, message)
    return Decision(verdict=verdict, writes=removing.writes, linger=True)


def granted_by_another(inputs: StepInput, references: References) -> bool:
    """True if another order, which is not being deleted, has granted the same role. The teardown must then leave it.

    Duplicates are refused, yet two orders can have granted one role. Creation times have whole seconds and the name
    breaks a tie, so an order that has granted its role can lose against one that was created just after it.
    """
    for order in membership.granted(_same_role(inputs, references)):
        meta = order["metadata"]
        if meta["name"] != inputs.ref.name and not meta.get("deletionTimestamp"):
            return True
    return False


def _same_role(inputs: StepInput, references: References) -> list[Body]:
    """Returns the orders for the same role of the same user or group on the same project, including this one."""
    role = keystone_name_key(inputs.order.spec["role"])
    siblings = [order for order in references["siblings"] if keystone_name_key(order["spec"]["role"]) == role]
    return [order for order in siblings if _same_actor(inputs, order)]


def _same_actor(inputs: StepInput, sibling: Body) -> bool:
    """True if both orders are for the same user, or for the same group."""
    own_group = group_of(inputs.order.spec, inputs.admitted_plane)
    other_group = group_of(sibling["spec"], inputs.admitted_plane)
    if own_group is None or other_group is None:
        return True  # siblings have the same `userRef`
    if group_key(own_group) == group_key(other_group):
        return True
    # After a rename in Keystone, two names can lead to one group.
    own_id = inputs.order.status.get("groupID")
    return own_id is not None and own_id == (sibling.get("status") or {}).get("groupID")


def _duplicate(inputs: StepInput, references: References) -> Verdict | None:
    """Refuses all but the oldest order for one role, because deleting either of two would withdraw it for both."""
    metadata = [order["metadata"] for order in _same_role(inputs, references)]
    if not metadata:
        return None
    oldest = min(metadata, key=lambda meta: (meta["creationTimestamp"], meta["name"]))["name"]
    if oldest == inputs.ref.name:
        return None
    actor = "group" if "group" in inputs.order.spec else "user"
    return _refuse(
        reasons.DUPLICATE,
        f"KeystoneRoleAssignment {inputs.ref.namespace}/{oldest} is older and names the same {actor}, project and role;"
        " delete one of the two.",
    )


def _too_long(role: str) -> Verdict | None:
    if len(role) <= LONGEST_ROLE:
        return None
    message = f"spec.role has {len(role)} characters, and K-ORC accepts at most {LONGEST_ROLE}; order another role."
    return _refuse(reasons.ERROR, message)


def _refuse(reason: str, message: str) -> Verdict:
    return not_ready(reasons.ASSIGNMENT_READY, reason, message, REFRESH_SECONDS)
