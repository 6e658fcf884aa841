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
from workflows.keystone import binding, membership
from workflows.keystone.answers import PROBE
from workflows.keystone.child import blocked, decide_child
from workflows.keystone.declared import ASSIGNMENTS, GROUPS, PROOFS
from workflows.keystone.membership import GroupMembership, Membership
from workflows.keystone.revocation import revocations
from workflows.keystoneroleassignment import manifests, reasons
from workflows.keystoneroleassignment.group import decide_group, imports_another, key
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
    """The group of an order, with its domain. None if the order is for a user."""
    if "group" not in spec:
        return None
    return Group.model_validate(spec["group"]).with_default(plane.admin_domain)


def not_allowed(inputs: StepInput) -> Verdict | None:
    return _role_not_allowed(inputs) or _group_not_allowed(inputs)


def _role_not_allowed(inputs: StepInput) -> Verdict | None:
    """The role must be in `allowedRoles` of the order's entry, spelled exactly."""
    ref, plane, role = inputs.ref, inputs.admitted_plane, inputs.order.spec["role"]
    entry = plane.assignment(ref.namespace, ref.cluster)
    allowed = entry.allowed_roles if entry else ()
    if role in allowed:
        return None
    admitted, refused = (json.dumps(roles, ensure_ascii=False) for roles in (allowed, [role]))
    return _refuse(
        reasons.NOT_ALLOWED,
        f'ControlPlane {plane.key} admits roles {admitted} for namespace "{ref.namespace}" on {ref.location}, not'
        f" {refused}; the order is frozen until allowedRoles of that entry in spec.namespaceAssignments has the role.",
    )


def _group_not_allowed(inputs: StepInput) -> Verdict | None:
    """The group and its domain must be in `allowedGroups` of the order's entry, spelled exactly."""
    ref, plane = inputs.ref, inputs.admitted_plane
    group = group_of(inputs.order.spec, plane)
    entry = plane.assignment(ref.namespace, ref.cluster)
    allowed = [each.with_default(plane.admin_domain) for each in entry.allowed_groups] if entry else []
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


def refusal(inputs: StepInput, references: References) -> Verdict | None:
    return (
        membership.refusal(reasons.ASSIGNMENT_READY, inputs, references)
        or _duplicate(inputs, references)
        or _too_long(inputs.order.spec["role"])
    )


def decide(role: str, children: Manifests, member: Membership | GroupMembership, seen: Seen) -> Decision:
    """The order's condition, status and next writes."""
    if KORC_ROLE_ASSIGNMENT in seen.unserved:
        return Decision(
            verdict=not_ready(reasons.ASSIGNMENT_READY, reasons.ERROR, f"Role {role!r} {binding.UNSERVED}.")
        )
    group = member.group if isinstance(member, GroupMembership) else None
    if group and KORC_KEYSTONE_GROUP in seen.unserved:
        message = f"The management cluster does not serve Group ({KORC_GROUP}/v1alpha1). Install K-ORC's definition."
        return Decision(verdict=_refuse(reasons.ERROR, message))
    wanted, joined = manifests.assignment(children, member), manifests.joined(children, member)
    unserved = unknown.unknown_children(children.marks, seen, partial(_could_make, children))
    if _left_by_another(role, children, wanted, seen) or (group and imports_another(group, children, seen)):
        own = {children.name(suffix) for suffix in _SUFFIXES.values()}
        spared = unknown.names_to_keep(unserved, must_go=own.__contains__)
        removing = decide_removal(CHILDREN, children.marks, children.plane, seen, spared.__contains__)
        message = (
            "An earlier order of this name has left another assignment. The order waits for"
            f" {'; '.join(removing.left)}."
        )
        verdict = not_ready(reasons.ASSIGNMENT_READY, reasons.WAITING, message)
        return Decision(verdict=verdict, writes=removing.writes, fields=dict.fromkeys(joined), linger=True)
    if group and not (found := decide_group(group, wanted, children, seen)).ready:
        return replace(blocked(reasons.ASSIGNMENT_READY, children.plane, found, _GROUP_REASONS), writes=found.writes)
    assignment = decide_child(wanted, children.marks, seen, joined if seen.of(wanted) else None)
    states = binding.decide_binding(manifests.role(children, role), wanted, assignment, children.marks, seen)
    probes = decide_removal(
        CHILDREN, children.marks, children.plane, seen, lambda name: not name.endswith(PROBE)
    ).writes
    if blocker := blocking(states):
        decision = blocked(reasons.ASSIGNMENT_READY, children.plane, blocker, _REASONS)
        return replace(decision, writes=(*probes, *writes_of(states)))
    bound = assignment.child.status.resource if assignment.child else {}
    message = f"Role {role!r} is assigned to {member}."
    assigned = Decision(
        verdict=Verdict(type=reasons.ASSIGNMENT_READY, status=True, reason=reasons.ASSIGNED, message=message),
        writes=probes,
        fields={field: bound[field] for field in joined if bound.get(field)},
    )
    return unknown.with_remarks(assigned, unknown.describe(unknown.mentions(unserved)))


def _could_make(children: Manifests, child: Child) -> bool:
    name = child.metadata.name
    return _SUFFIXES.get(child.kind) == name.removeprefix(children.marks.prefix) or name.endswith(PROBE)


def _left_by_another(role: str, children: Manifests, wanted: Body, seen: Seen) -> bool:
    """True if the children are for another role, user or project, or are being revoked.

    They outlive an order whose finalizer was removed by hand. K-ORC keeps the id of an import whose filter changes.
    """
    imported, bound = children.own(KORC_ROLE, "role", seen), children.own(KORC_ROLE_ASSIGNMENT, "assignment", seen)
    names = (
        (imported.spec["import"].get("filter", {}).get("name"), imported.status.resource.get("name"))
        if imported
        else ()
    )
    other_role = any(keystone_name_key(name) != keystone_name_key(role) for name in names if name)
    other_member = bound is not None and not includes(bound.spec.get("resource") or {}, wanted["spec"]["resource"])
    return other_role or other_member or bool(revocations(children.marks, seen))


def bound_by_another(inputs: StepInput, references: References) -> bool:
    """True if an order that stays has bound the same role.

    Creation times have whole seconds, so an order that has bound its role can become the duplicate of a later one.
    """
    return any(
        (each.get("status") or {}).get("roleID")
        and each["metadata"]["name"] != inputs.ref.name
        and not each["metadata"].get("deletionTimestamp")
        for each in _same_role(inputs, references)
    )


def _same_role(inputs: StepInput, references: References) -> list[Body]:
    role = keystone_name_key(inputs.order.spec["role"])
    siblings = [each for each in references["siblings"] if keystone_name_key(each["spec"]["role"]) == role]
    return [each for each in siblings if _same_group(inputs, each)]


def _same_group(inputs: StepInput, sibling: Body) -> bool:
    """True also if both orders are for a user, because a user's siblings have the same user."""
    own = group_of(inputs.order.spec, inputs.admitted_plane)
    other = group_of(sibling["spec"], inputs.admitted_plane)
    if own is None or other is None:
        return True
    # After a rename in Keystone, two names have led to one group.
    id_ = inputs.order.status.get("groupID")
    return key(own) == key(other) or (id_ is not None and id_ == (sibling.get("status") or {}).get("groupID"))


def _duplicate(inputs: StepInput, references: References) -> Verdict | None:
    """The oldest order binds, because deleting either of two would unbind the role for both."""
    ages = (
        (each["metadata"]["creationTimestamp"], each["metadata"]["name"]) for each in _same_role(inputs, references)
    )
    _, oldest = min(ages, default=("", inputs.ref.name))
    if oldest == inputs.ref.name:
        return None
    actor = "group" if "group" in inputs.order.spec else "user"
    return _refuse(
        reasons.DUPLICATE,
        f"KeystoneRoleAssignment {inputs.ref.namespace}/{oldest} is older and names the same {actor}, project and role;"
        " delete one of the two.",
    )


def _too_long(role: str) -> Verdict | None:
    message = f"spec.role has {len(role)} characters, and K-ORC accepts at most {LONGEST_ROLE}; order another role."
    return _refuse(reasons.ERROR, message) if len(role) > LONGEST_ROLE else None


def _refuse(reason: str, message: str) -> Verdict:
    return not_ready(reasons.ASSIGNMENT_READY, reason, message, REFRESH_SECONDS)
