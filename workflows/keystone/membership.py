"""The user or group, and the project, that a role assignment or an application credential refers to."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from workflows.api.kinds import KEYSTONE_PROJECT, KEYSTONE_USER
from workflows.api.orders.keystoneproject import KeystoneProjectStatus
from workflows.api.orders.keystoneuser import KeystoneUserStatus
from workflows.api.plane_spec import Group
from workflows.children.manifests import Manifests
from workflows.keystone import findings
from workflows.reconcile.observed import Body
from workflows.reconcile.order import plane_of
from workflows.reconcile.payloads import StepInput
from workflows.reconcile.verdict import REFRESH_SECONDS, Verdict, not_ready

USER_NOT_FOUND = "UserNotFound"
PROJECT_NOT_FOUND = "ProjectNotFound"
WAITING_FOR_USER = "WaitingForUser"
WAITING_FOR_PROJECT = "WaitingForProject"
PLANE_MISMATCH = "ControlPlaneMismatch"
NO_ROLE = "NoRoleOnProject"

REFERENCED_BY_ASSIGNMENTS = "ReferencedByRoleAssignments"
REFERENCED_BY_CREDENTIALS = "ReferencedByApplicationCredentials"

ROTATION_REFUSED = "RotationRefused"
"""The reason of a KeystoneUser whose next password Keystone keeps refusing."""
_KEEPS_PASSWORD = (ROTATION_REFUSED, "SecretStoreNotReady")
"""The reasons of a KeystoneUser that cannot rotate, but whose current password works."""

_REFERENCED = {
    "user": (KEYSTONE_USER.kind, "UserReady", USER_NOT_FOUND, WAITING_FOR_USER),
    "project": (KEYSTONE_PROJECT.kind, "ProjectReady", PROJECT_NOT_FOUND, WAITING_FOR_PROJECT),
}


@dataclass(frozen=True)
class Membership:
    """The two referenced orders: their status, and the names of their children."""

    user_name: str
    user: KeystoneUserStatus
    user_children: Manifests
    project: KeystoneProjectStatus
    project_children: Manifests

    def __str__(self) -> str:
        return f"user {self.user_name!r} on project {self.project.project_name!r}"


@dataclass(frozen=True)
class GroupMembership:
    """A group with its domain, and the referenced project's status and children."""

    group: Group
    project: KeystoneProjectStatus
    project_children: Manifests

    def __str__(self) -> str:
        return f"{self.group} on project {self.project.project_name!r}"


def refusal(type_: str, inputs: StepInput, references: Mapping[str, Sequence[Body]]) -> Verdict | None:
    """User, then project, must exist beside the order, belong to its plane, and be provisioned."""
    for noun in _REFERENCED:
        reference = inputs.order.spec.get(f"{noun}Ref")
        if reference is None:  # a group's assignment has no user
            continue
        if refused := unusable(type_, inputs, noun, reference["name"], references[noun]):
            return refused
    return None


def unusable(
    type_: str, inputs: StepInput, noun: str, name: str, orders: Sequence[Body], *, by_name: bool = False
) -> Verdict | None:
    """The same check for one reference. `noun` is `user` or `project`, and `orders` has the named order, if any.

    by_name  the order needs the resource's name in Keystone, and not only its id
    """
    kind, condition, not_found, waiting = _REFERENCED[noun]
    named = f"{kind} {inputs.ref.namespace}/{name}"
    if not orders:
        message = f"{named} does not exist on {inputs.ref.location}; the order is served once it does."
        return not_ready(type_, not_found, message, REFRESH_SECONDS)
    (found,) = orders
    if (plane := "/".join(plane_of(found))) != inputs.order.plane_key:
        message = f"{named} names ControlPlane {plane}, and this order {inputs.order.plane_key}; they must be equal."
        return not_ready(type_, PLANE_MISMATCH, message, REFRESH_SECONDS)
    if cause := _unready(found, condition, by_name=by_name):
        return not_ready(type_, waiting, f"{named} is not ready: {cause}.", REFRESH_SECONDS)
    return None


def bound(assignments: Sequence[Body]) -> list[Body]:
    """The assignments that have bound their role. The id counts, because a frozen order binds too."""
    return [each for each in assignments if (each.get("status") or {}).get("roleID")]


def withdrawn(type_: str, assignments: Sequence[Body]) -> Verdict | None:
    """The refusal if a resync has found each of the bound roles withdrawn in Keystone."""
    orders = bound(assignments)
    if not orders or any(condition_of(each, "AssignmentReady").get("reason") != findings.MISSING for each in orders):
        return None
    message = (
        f"The user has no role on the project, because KeystoneRoleAssignment {orders[0]['metadata']['name']!r} reads"
        f" {findings.MISSING}. The order goes on once that is undone."
    )
    return not_ready(type_, NO_ROLE, message, REFRESH_SECONDS)


def is_last_role(name: str, assignments: Sequence[Body]) -> bool:
    """True if all bound assignments of a user and project are being deleted, and this one was deleted last."""
    deletions = [(each["metadata"].get("deletionTimestamp"), each["metadata"]["name"]) for each in bound(assignments)]
    return bool(deletions) and all(time for time, _ in deletions) and max(deletions)[1] == name


def condition_of(order: Body, type_: str) -> Body:
    """Empty if the order does not have the condition."""
    conditions = (order.get("status") or {}).get("conditions") or ()
    return next((each for each in conditions if each.get("type") == type_), {})


def _unready(order: Body, type_: str, *, by_name: bool) -> str:
    found = condition_of(order, type_)
    password_works = found.get("reason") in _KEEPS_PASSWORD and order["status"].get("passwordGeneration")
    id_works = found.get("reason") == findings.CHANGED and not by_name
    if found.get("status") != "True" and not (password_works or id_works):
        return f"its {type_} reads {found.get('reason')}" if found else "not reconciled yet"
    return "it is being deleted" if order["metadata"].get("deletionTimestamp") else ""
