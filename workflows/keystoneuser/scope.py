"""Finds the project to which a user's delivered login is scoped: the one in `spec.secret.projectRef`.

The first delivery waits for the project and a role on it, because many programs read their Secret only once. Later
passwords are delivered in any case, because a client with the former password could lock the user out.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from workflows.api.kinds import KEYSTONE_PROJECT, KEYSTONE_ROLE_ASSIGNMENT, KEYSTONE_USER
from workflows.api.orders.keystoneproject import KeystoneProjectStatus
from workflows.declaration.references import OWN_NAME, Reference
from workflows.delivery.backup import DELIVERY_READY
from workflows.keystone import membership
from workflows.reconcile.observed import Body
from workflows.reconcile.payloads import StepInput
from workflows.reconcile.verdict import REFRESH_SECONDS, Verdict, not_ready

_PROJECT = "secret.projectRef"

REFERENCES = (
    Reference(KEYSTONE_USER, (_PROJECT,), KEYSTONE_PROJECT, blocked_reason="", noun="project"),
    Reference(
        KEYSTONE_USER,
        (OWN_NAME, _PROJECT),
        KEYSTONE_ROLE_ASSIGNMENT,
        blocked_reason="",
        noun="role",
        shared_fields=("userRef", "projectRef"),
    ),
)
"""Neither delays the deletion of its target. The role assignment refers to the user too, so both would wait."""


@dataclass(frozen=True)
class ProjectScope:
    """The project that the delivered login names.

    project    its name in Keystone; None for an unscoped login
    domain     the name of its domain, which may be another than the user's
    rejection  the False condition while the user cannot log in to the project in the spec
    """

    project: str | None = None
    domain: str = ""
    rejection: Verdict | None = None


def project_scope(inputs: StepInput, name: str, references: Mapping[str, Sequence[Body]]) -> ProjectScope:
    """Checks that the KeystoneProject `name` is ready, and that the user has a role on it.

    references  that KeystoneProject under "project", and the user's KeystoneRoleAssignments on it under "role"
    """
    refused = membership.check_reference(
        DELIVERY_READY, inputs, "project", name, references["project"], needs_name=True
    )
    if refused and refused.reason != membership.WAITING_FOR_PROJECT:
        return ProjectScope(rejection=refused)

    # Keep the project in the credential even while it is not ready, so that a short outage does not change the Secret.
    status = KeystoneProjectStatus.read(references["project"][0].get("status") or {})
    project, domain = status.project_name or None, status.domain_name
    if refused:
        return ProjectScope(project, domain, refused)

    roles = references["role"]
    if not membership.granted_assignments(roles):
        message = (
            f"No KeystoneRoleAssignment in namespace {inputs.ref.namespace} has assigned a role to this user on"
            f" KeystoneProject {name!r}, which spec.secret.projectRef refers to. Order a role, or remove that field."
        )
        return ProjectScope(project, domain, not_ready(DELIVERY_READY, membership.NO_ROLE, message, REFRESH_SECONDS))
    return ProjectScope(project, domain, membership.check_all_roles_missing(DELIVERY_READY, roles))
