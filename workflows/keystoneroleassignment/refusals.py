"""Refuses a KeystoneRoleAssignment before any child is read. A refusal leaves an existing assignment in place."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence

from workflows.keystone import membership
from workflows.keystoneroleassignment import reasons
from workflows.keystoneroleassignment.group import group_of
from workflows.reconcile.observed import Body
from workflows.reconcile.payloads import StepInput
from workflows.reconcile.verdict import REFRESH_SECONDS, Verdict, not_ready

LONGEST_ROLE = 64
"""K-ORC's limit for the name of a role."""
References = Mapping[str, Sequence[Body]]


def check_role_and_group_allowed(inputs: StepInput) -> Verdict | None:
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
    refused = json.dumps(role, ensure_ascii=False)
    return rejection_verdict(
        reasons.NOT_ALLOWED,
        f'Role {refused} is not allowed in namespace "{ref.namespace}" on {ref.location}. ControlPlane {plane.key}'
        f" allows roles {admitted}. The order is frozen until the role is added to the namespace's allowedRoles in"
        " spec.namespaceAssignments. Order an allowed role instead, or ask the platform team to allow this one.",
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
        f'ControlPlane {plane.key} does not allow the {group} for namespace "{ref.namespace}" on {ref.location}. The'
        " order is frozen until the group is added to the namespace's allowedGroups in spec.namespaceAssignments."
    )
    if allowed:
        message += f" Allowed: {', '.join(map(str, allowed))}."
    else:
        # We cannot tell whether the field was never set or was pruned, because the worker has no permission to read
        # CRDs.
        message += (
            " The namespace assignment has no allowedGroups. CobaltCore's ControlPlane CRD drops that field, so no"
            " group can be allowed on a cluster with that CRD."
        )
    return rejection_verdict(reasons.GROUP_NOT_ALLOWED, message)


def check_order(inputs: StepInput, references: References) -> Verdict | None:
    """Refuses an order whose user or project is not ready, or whose role is too long."""
    refused = membership.check_references(reasons.ASSIGNMENT_READY, inputs, references)
    return refused or _check_role_length(inputs.order.spec["role"])


def _check_role_length(role: str) -> Verdict | None:
    if len(role) <= LONGEST_ROLE:
        return None
    message = f"spec.role has {len(role)} characters, but K-ORC accepts at most {LONGEST_ROLE}; order another role."
    return rejection_verdict(reasons.ERROR, message)


def rejection_verdict(reason: str, message: str) -> Verdict:
    return not_ready(reasons.ASSIGNMENT_READY, reason, message, REFRESH_SECONDS)
