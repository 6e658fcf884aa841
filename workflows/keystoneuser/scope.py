"""The project of a user's delivered login: `spec.secret.projectRef`.

The first delivery waits for the project and a role on it, because many programs read their Secret only once. Later
passwords are delivered in any case, because a client with the former password could lock the user out.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from workflows.api.kinds import KEYSTONE_PROJECT, KEYSTONE_ROLE_ASSIGNMENT, KEYSTONE_USER
from workflows.declaration.references import Reference
from workflows.delivery.backup import DELIVERY_READY
from workflows.keystone import membership
from workflows.reconcile.observed import Body
from workflows.reconcile.payloads import StepInput
from workflows.reconcile.verdict import REFRESH_SECONDS, Verdict, not_ready

_FIELDS = ("secret.projectRef",)

REFERENCES = (
    Reference(KEYSTONE_USER, _FIELDS, KEYSTONE_PROJECT, hold="", noun="project"),
    Reference(KEYSTONE_USER, _FIELDS, KEYSTONE_ROLE_ASSIGNMENT, hold="", noun="role", shared=("projectRef",)),
)
"""They hold no deletion, because the role assignment refers to the user in turn."""


@dataclass(frozen=True)
class Scope:
    """`project` is its name in Keystone, None for an unscoped login. `refused` is set if the login lacks it."""

    project: str | None = None
    refused: Verdict | None = None


def scope_of(inputs: StepInput, name: str, references: Mapping[str, Sequence[Body]]) -> Scope:
    """`name` is that of the KeystoneProject. `references` has it, and all role assignments on it."""
    refused = membership.unusable(DELIVERY_READY, inputs, "project", name, references["project"], by_name=True)
    if refused and refused.reason != membership.WAITING_FOR_PROJECT:
        return Scope(refused=refused)
    project = (references["project"][0].get("status") or {}).get("projectName")
    roles = [each for each in references["role"] if each["spec"].get("userRef", {}).get("name") == inputs.ref.name]
    if refused is None and not membership.bound(roles):
        message = (
            f"No KeystoneRoleAssignment in namespace {inputs.ref.namespace} has bound a role of this user on"
            f" KeystoneProject {name!r}, which spec.secret.projectRef names. Order a role, or remove that field."
        )
        refused = not_ready(DELIVERY_READY, membership.NO_ROLE, message, REFRESH_SECONDS)
    return Scope(project, refused or membership.withdrawn(DELIVERY_READY, roles))
