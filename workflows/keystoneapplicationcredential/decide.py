"""The refusals of a KeystoneApplicationCredential, and its input for `workflows.logins.credentials`."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import datetime, timedelta
from functools import partial
from typing import Any

from workflows.api.child import Child
from workflows.api.orders.keystoneapplicationcredential import KeystoneApplicationCredentialSpec
from workflows.api.orders.keystoneuser import KeystoneUserSpec, KeystoneUserStatus
from workflows.api.rotation import CredentialStatus
from workflows.children.controller import Keeps
from workflows.children.manifests import Manifests, requested
from workflows.children.state import Phase
from workflows.declaration.references import Spec
from workflows.declaration.steps import NextRotation
from workflows.delivery.secret import delivered_reference, delivering_marks
from workflows.keystone import membership
from workflows.keystone.membership import ROTATION_REFUSED
from workflows.keystoneapplicationcredential import reasons
from workflows.logins import clouds, passwords
from workflows.logins.condition import Reporting
from workflows.logins.credentials import generation_in
from workflows.logins.delivery import layout
from workflows.logins.generations import Series
from workflows.logins.login import Password
from workflows.reconcile.observed import Body
from workflows.reconcile.order import OrderRef
from workflows.reconcile.payloads import OrderSeen, StepInput
from workflows.reconcile.verdict import REFRESH_SECONDS, Verdict, not_ready

LAYOUT = layout(clouds.CREDENTIAL_KEYS, "application-credential", reasons.WAITING)
REPORTING = Reporting(
    reasons.CREDENTIAL_READY,
    {
        Phase.REFUSED: reasons.ERROR,
        Phase.FAILED: reasons.FAILED,
        Phase.WAITING: reasons.WAITING,
        Phase.READY: reasons.MINTED,
    },
)

_ABOUT_NOW = timedelta(seconds=10)
"""A scheduled password rotation that is this near could meet a credential that is being made."""

marks = partial(delivering_marks, "applicationcredential")


def refusal(inputs: StepInput, references: Mapping[str, Sequence[Body]]) -> Verdict | None:
    """User, project and a bound role. The first credential also waits for the roles that are about to be bound."""
    if refused := membership.refusal(reasons.CREDENTIAL_READY, inputs, references):
        return refused
    if refused := membership.withdrawn(reasons.CREDENTIAL_READY, references["role"]):
        return refused
    if membership.bound(references["role"]):
        if inputs.order.status.get("credentialID") or not (name := _about_to_bind(references["role"])):
            return None
        message = f"KeystoneRoleAssignment {name!r} is about to bind another role."
        return not_ready(reasons.CREDENTIAL_READY, reasons.WAITING, message)
    spec = KeystoneApplicationCredentialSpec.model_validate(inputs.order.spec)
    message = (
        f"No KeystoneRoleAssignment in namespace {inputs.ref.namespace} has bound a role of KeystoneUser"
        f" {spec.user_ref.name!r} on KeystoneProject {spec.project_ref.name!r}; the credential is made once one has."
    )
    return not_ready(reasons.CREDENTIAL_READY, reasons.NO_ROLE, message, REFRESH_SECONDS)


def _about_to_bind(assignments: Sequence[Body]) -> str:
    """The name of an assignment that has not had its turn, or empty."""
    for each in assignments:
        status = each.get("status") or {}
        reported = {condition.get("reason") for condition in status.get("conditions") or ()}
        untried = not reported or reported & {membership.WAITING_FOR_USER, membership.WAITING_FOR_PROJECT}
        if untried and not status.get("roleID") and not each["metadata"].get("deletionTimestamp"):
            return str(each["metadata"]["name"])
    return ""


def _barred(inputs: StepInput, bound: Sequence[Body]) -> Verdict | None:
    """No credential is made while it would get a role that is being taken away, because it gets all of the user's."""
    entry = inputs.admitted_plane.assignment(inputs.ref.namespace, inputs.ref.cluster)
    for each in bound:
        role = each["spec"]["role"]
        if entry is None or role not in entry.allowed_roles:
            message = (
                f"No new credential is made while KeystoneRoleAssignment {each['metadata']['name']!r} binds the role"
                f" {role!r}, which ControlPlane {inputs.order.plane_key} no longer allows. Delete that order."
            )
            return not_ready(reasons.CREDENTIAL_READY, reasons.ROLE_NOT_ALLOWED, message, REFRESH_SECONDS)
    if all(each["metadata"].get("deletionTimestamp") for each in bound):
        message = (
            "No new credential is made while the user's last role on the project is being deleted. Delete this order"
            " too, or order another role."
        )
        return not_ready(reasons.CREDENTIAL_READY, reasons.NO_ROLE, message, REFRESH_SECONDS)
    return None


def password_state(order: Body, user: Child | None, now: datetime) -> Password:
    """Whether the password in the status of this KeystoneUser is about to end. `user` is its K-ORC User."""
    if membership.condition_of(order, "UserReady").get("reason") == ROTATION_REFUSED:
        return Password.CURRENT
    spec, status = (
        KeystoneUserSpec.model_validate(order["spec"]),
        KeystoneUserStatus.model_validate(order.get("status") or {}),
    )
    current = status.password_generation or 1
    if user is not None and passwords.generation_of(user) != current:
        return Password.CHANGING
    scheduled = status.next_password_rotation is not None and status.next_password_rotation <= now + _ABOUT_NOW
    return Password.DUE if scheduled or max(spec.password_generation, requested(user)) > current else Password.CURRENT


def grants(assignments: Sequence[Body]) -> str:
    """A text that changes whenever a role is bound, or bound again."""
    conditions = (membership.condition_of(each, "AssignmentReady") for each in assignments)
    return ",".join(sorted(each["lastTransitionTime"] for each in conditions if each.get("status") == "True"))


def series(
    inputs: StepInput, children: Manifests, member: membership.Membership, assignments: Sequence[Body]
) -> Series:
    bound = membership.bound(assignments)
    ref, spec = inputs.ref, KeystoneApplicationCredentialSpec.model_validate(inputs.order.spec)
    return Series(
        children=children,
        title=f"{ref.kind} {ref.key}",
        holder=str(member),
        user_ref=member.user_children.name("user"),
        scope=(member.user.user_id or "", member.project.project_id),
        delivered=delivered_reference(ref),
        schedule=spec.rotation,
        declared=spec.credential_generation,
        paused=bool(inputs.order.paused),
        roles=frozenset(each["status"]["roleID"] for each in bound if not each["metadata"].get("deletionTimestamp")),
        binding=bool(_about_to_bind(assignments)),
        barred=_barred(inputs, bound),
    )


def keeps(ref: OrderRef, order: OrderSeen) -> Keeps:
    """The generations in the status. Every change of a successor or a stray is then a reason to reconcile."""
    status, prefix = CredentialStatus.model_validate(order.status), marks(ref, "").prefix
    live, previous = status.generation, status.previous_generation
    return lambda name: not live or generation_in(name.removeprefix(prefix)) in (0, live, previous)


def announced(spec: Spec, status: Mapping[str, Any]) -> NextRotation:
    live = status.get("credentialGeneration") or 0
    return NextRotation((status.get("nextRotation"),), requested=0 < live < spec.get("credentialGeneration", 1))
