"""Decides on what is specific to a KeystoneApplicationCredential."""

from collections.abc import Mapping, Sequence
from datetime import datetime, timedelta
from functools import partial
from typing import Any

from activities.api.children.manifests import ChildManifests, read_requested_generation
from activities.api.children.model import Child
from activities.api.children.naming import keystone_name_key
from activities.api.children.removal import Keeps
from activities.api.children.state import Phase
from activities.api.kubernetes.kinds import KEYSTONE_USER, KORC_APPLICATION_CREDENTIAL
from activities.api.orders.identity import OrderRef
from activities.api.orders.references import Spec, name_at, referenced_orders
from activities.api.orders.rotation import CredentialStatus, Lifetime, Schedule
from activities.api.orders.verdict import REFRESH_SECONDS, Verdict, not_ready
from activities.api.planes.controlplane import is_paused
from activities.api.specs.keystoneapplicationcredential import KeystoneApplicationCredentialSpec
from activities.api.specs.keystoneuser import KeystoneUserSpec, KeystoneUserStatus
from activities.api.steps.decision import Body, Observed, fingerprint
from activities.api.steps.payloads import ObservedOrder, StepInput
from activities.api.text.times import parse_rfc3339
from activities.delivery.secret import delivered_reference, marks_with_delivered_secret
from activities.keystone import korc, membership, projects
from activities.keystone.children import ids
from activities.keystone.children.lifecycle import PROBING
from activities.keystone.logins import clouds, passwords
from activities.keystone.logins.clouds import layout
from activities.keystone.logins.condition import ConditionReasons
from activities.keystone.logins.credentials import generation_in
from activities.keystone.logins.generations import SCOPE, CredentialTerms, scope_digest
from activities.keystone.logins.login import PasswordState
from activities.keystone.logins.restriction import IMPORT, Restriction
from activities.keystone.membership import ASSIGNMENT_READY, DUPLICATE_ROLE, GRANTING_ROLE, ROTATION_REFUSED
from activities.keystone.messages import Edits, describe_edits, differences
from activities.kinds.keystoneapplicationcredential import reasons

# -- edits -------------------------------------------------------------------------------------------------------------
# Compares `userRef` and `projectRef` of a KeystoneApplicationCredential, which are immutable, with its children.
#
# A credential refers to its user's child by name, but knows only the id of its project. That id also changes without an
# edit, if the project is created again. So `projectRef` counts as edited only if another KeystoneProject has the id.


def newest_credential(children: ChildManifests, observed: Observed) -> Child | None:
    """Returns the child of the highest generation. Under an earlier release, an older one may have had another user."""
    marks = children.marks
    credentials = [
        child
        for child in observed.of_kind(KORC_APPLICATION_CREDENTIAL)
        if marks.may_sweep(child.kind, child.metadata) and korc.declared_resource(child)
    ]
    return max(
        credentials, key=lambda child: generation_in(child.metadata.name.removeprefix(marks.prefix)), default=None
    )


def is_for_project(credential: Child, user_id: str, project_id: str) -> bool:
    """True if the credential was created for this project."""
    if not project_id:
        return False
    if reported := credential.status.resource.get("projectID"):
        return bool(reported == project_id)
    # K-ORC reports no project before it has created the credential, and after a failed attempt.
    return credential.metadata.annotations.get(SCOPE) == scope_digest((user_id, project_id))


def find_edits(spec: Spec, credential: Child, project_orders: Sequence[str]) -> Edits:
    """Returns the fields that differ from the credential.

    project_orders  the names of the KeystoneProjects that have the credential's project
    """
    provisioned = {
        f"{field}.name": name for field, name in referenced_orders(korc.declared_resource(credential)).items()
    }
    if project_orders and name_at(spec, "projectRef") not in project_orders:
        provisioned["projectRef.name"] = min(project_orders)
    return differences(spec, provisioned)


def edited_verdict(edits: Edits) -> Verdict:
    message = describe_edits(edits, "application credential")
    return not_ready(reasons.CREDENTIAL_READY, reasons.ERROR, message, REFRESH_SECONDS)


# -- references and terms ----------------------------------------------------------------------------------------------
# Checks the references of a KeystoneApplicationCredential, and builds its input for
# `activities.keystone.logins.credentials`.

LAYOUT = layout(clouds.CREDENTIAL_KEYS, "application-credential", reasons.WAITING)
REPORTING = ConditionReasons(
    reasons.CREDENTIAL_READY,
    {
        Phase.REFUSED: reasons.ERROR,
        Phase.FAILED: reasons.FAILED,
        Phase.WAITING: reasons.WAITING,
        Phase.READY: reasons.MINTED,
    },
)

_ABOUT_NOW = timedelta(seconds=10)
"""A password rotation that is this near counts as due, because it could begin while a credential is being made."""
_GRANT_PATIENCE = timedelta(minutes=2)
"""The first credential waits only this long for a grant, because K-ORC searches forever for a misspelled role."""

marks = partial(marks_with_delivered_secret, "applicationcredential")


def check_references(inputs: StepInput, references: Mapping[str, Sequence[Body]], now: datetime) -> Verdict | None:
    """Returns the False condition unless user and project are ready, and the user has a role on the project.

    references  the orders that this one refers to, under "user", "project" and "role"
    """
    assignments = references["role"]
    if refused := membership.check_references(reasons.CREDENTIAL_READY, inputs, references):
        return refused
    if refused := membership.check_all_roles_missing(reasons.CREDENTIAL_READY, assignments):
        return refused
    if not membership.granted_assignments(assignments):
        spec = KeystoneApplicationCredentialSpec.model_validate(inputs.order.spec)
        message = (
            f"No KeystoneRoleAssignment in namespace {inputs.ref.namespace} has assigned a role to KeystoneUser"
            f" {spec.user_ref.name!r} on KeystoneProject {spec.project_ref.name!r}. The credential will be created"
            " once a role is assigned."
        )
        return not_ready(reasons.CREDENTIAL_READY, reasons.NO_ROLE, message, REFRESH_SECONDS)
    return None if inputs.order.status.get("credentialID") else _check_other_roles(assignments, now)


def _check_other_roles(assignments: Sequence[Body], now: datetime) -> Verdict | None:
    """Holds the first credential until the other ordered roles are granted, because its roles are fixed at creation."""
    if pending := _pending_assignment(assignments):
        return _waiting_for_role(pending)
    for assignment in assignments:
        since = _being_granted_since(assignment)
        if since and now < since + _GRANT_PATIENCE:
            return _waiting_for_role(assignment["metadata"]["name"], until=since + _GRANT_PATIENCE)
    return None


def _waiting_for_role(assignment: str, until: datetime | None = None) -> Verdict:
    message = (
        f"Waiting for KeystoneRoleAssignment {assignment!r} to assign its role, so that the credential includes that"
        " role."
    )
    return not_ready(reasons.CREDENTIAL_READY, reasons.WAITING, message).model_copy(update={"until": until})


def _being_granted_since(assignment: Body) -> datetime | None:
    """Returns since when a KeystoneRoleAssignment has not been ready, if K-ORC is working on its grant."""
    condition = membership.condition_of(assignment, ASSIGNMENT_READY)
    if membership.granted_assignments([assignment]) or _is_deleting(assignment):
        return None
    if condition.get("reason") not in (PROBING, GRANTING_ROLE):
        return None
    return parse_rfc3339(condition.get("lastTransitionTime", ""))


def check_ids(member: membership.Membership, user: Child | None, project: Child | None) -> Verdict | None:
    """Returns the False condition unless the children of the user and the project have the ids that the orders report.

    A tenant can write a status on its own cluster. K-ORC would then send the tenant's password for somebody else's
    user, and Keystone could lock that user out.
    """
    reported = (
        ("KeystoneUser", "userID", member.user.user_id, user, membership.WAITING_FOR_USER),
        ("KeystoneProject", "projectID", member.project.project_id, project, membership.WAITING_FOR_PROJECT),
    )
    for kind, field, id_, child, reason in reported:
        if not id_ or child is None or ids.known_id(child) != id_:
            message = (
                f"K-ORC does not report the ID in status.{field} of the {kind} that this order refers to, so no"
                " credential is created. Check the conditions of that order."
            )
            return not_ready(reasons.CREDENTIAL_READY, reason, message)
    return None


def check_project_allowed(inputs: StepInput, project: Child | None) -> Verdict | None:
    """Refuses an existing project that the plane no longer allows, even if its KeystoneProject claims to be ready."""
    if project is None or not projects.is_import(project):
        return None
    id_ = projects.imported_id(project)
    if projects.is_project_allowed(inputs.admitted_plane, inputs.ref, id_):
        return None
    message = (
        f"ControlPlane {inputs.order.plane_key} does not allow the existing project with ID {id_!r} for this namespace."
        " The order is frozen until the project is added to the namespace's allowedProjects in"
        " spec.namespaceAssignments."
    )
    return not_ready(reasons.CREDENTIAL_READY, membership.WAITING_FOR_PROJECT, message, REFRESH_SECONDS)


def _pending_assignment(assignments: Sequence[Body]) -> str:
    """Returns the name of a KeystoneRoleAssignment that has not tried to bind its role yet. Empty if there is none."""
    for assignment in assignments:
        status = assignment.get("status") or {}
        if status.get("roleID") or _is_deleting(assignment):
            continue
        reported = {condition.get("reason") for condition in status.get("conditions") or ()}
        if not reported or reported & {membership.WAITING_FOR_USER, membership.WAITING_FOR_PROJECT}:
            return str(assignment["metadata"]["name"])
    return ""


def _awaited_roles(assignments: Sequence[Body]) -> frozenset[str]:
    """Returns the names of the roles that these KeystoneRoleAssignments are allowed to grant, but have not yet."""
    return frozenset(
        keystone_name_key(assignment["spec"]["role"])
        for assignment in assignments
        if not _is_deleting(assignment)
        and not membership.granted_assignments([assignment])
        and membership.condition_of(assignment, ASSIGNMENT_READY).get("reason") in (DUPLICATE_ROLE, GRANTING_ROLE)
    )


def _finding_digest(assignment: Body) -> str:
    """Returns a text that changes with the assignment's finding, as when a revoked role is then deleted."""
    return fingerprint(membership.condition_of(assignment, ASSIGNMENT_READY).get("message", "").encode())[:8]


def _is_being_revoked(assignment: Body) -> bool:
    return _is_deleting(assignment) and not is_paused(assignment["metadata"].get("annotations"))


def _is_deleting(order: Body) -> bool:
    return bool(order["metadata"].get("deletionTimestamp"))


def _creation_blocker(inputs: StepInput, bound_assignments: Sequence[Body]) -> Verdict | None:
    """Returns the False condition while no new credential may be made, and otherwise None.

    A credential may get all of the user's roles. So none is made while the user has a role that the plane no longer
    allows, or while its last role is being deleted.

    bound_assignments  the KeystoneRoleAssignments whose role the user has
    """
    consent = inputs.admitted_plane.assignment(inputs.ref.namespace, inputs.ref.cluster)
    for assignment in bound_assignments:
        role = assignment["spec"]["role"]
        if consent is None or role not in consent.allowed_roles:
            message = (
                f"Cannot create a new credential while KeystoneRoleAssignment {assignment['metadata']['name']!r}"
                f" assigns the role {role!r}, which ControlPlane {inputs.order.plane_key} no longer allows. Delete"
                " that KeystoneRoleAssignment. If it is the user's last role, first order an allowed one."
            )
            return not_ready(reasons.CREDENTIAL_READY, reasons.ROLE_NOT_ALLOWED, message, REFRESH_SECONDS)
    if all(map(_is_deleting, bound_assignments)):
        message = (
            "Cannot create a new credential while the user's last role on the project is being deleted. Delete this"
            " order too, or order another role."
        )
        return not_ready(reasons.CREDENTIAL_READY, reasons.NO_ROLE, message, REFRESH_SECONDS)
    return None


def password_state(
    user_order: Body, user_children: ChildManifests, korc_user: Child | None, now: datetime
) -> PasswordState:
    """Returns whether the password in this KeystoneUser's status stays, is due to be replaced, or is being replaced."""
    if _keeps_password(user_order, user_children, korc_user):
        return PasswordState.CURRENT
    spec = KeystoneUserSpec.model_validate(user_order["spec"])
    status = KeystoneUserStatus.model_validate(user_order.get("status") or {})
    current = status.password_generation or 1
    if korc_user is not None and passwords.generation_of(korc_user) != current:
        return PasswordState.CHANGING
    if max(spec.password_generation, read_requested_generation(korc_user)) > current:
        return PasswordState.DUE
    if status.next_password_rotation is not None and status.next_password_rotation <= now + _ABOUT_NOW:
        return PasswordState.DUE
    return PasswordState.CURRENT


def _keeps_password(user_order: Body, user_children: ChildManifests, korc_user: Child | None) -> bool:
    """True if Keystone keeps rejecting the next password, and K-ORC can use the current one now.

    A credential waits while its User is not Available, for example because Keystone rejects the admin credential.
    K-ORC sets the next password just before that wait ends, and would then authenticate with the previous one.
    """
    if membership.condition_of(user_order, "UserReady").get("reason") != ROTATION_REFUSED or korc_user is None:
        return False
    return korc.is_available(korc_user) and not passwords.is_current_applied(user_children, korc_user)


def role_grant_times(assignments: Sequence[Body]) -> str:
    """Returns the times at which the user's roles were bound, as one text.

    A login that Keystone has refused is tried again when this text changes, because a missing role may be the cause.
    """
    conditions = (membership.condition_of(assignment, ASSIGNMENT_READY) for assignment in assignments)
    bound = (condition for condition in conditions if condition.get("status") == "True")
    return ",".join(sorted(condition.get("lastTransitionTime", "") for condition in bound))


def credential_terms(
    inputs: StepInput, children: ChildManifests, member: membership.Membership, assignments: Sequence[Body]
) -> CredentialTerms:
    """Describes the application credentials that the order is to have."""
    ref = inputs.ref
    spec = KeystoneApplicationCredentialSpec.model_validate(inputs.order.spec)
    bound_assignments = membership.granted_assignments(assignments)
    missing_roles = {
        assignment["status"]["roleID"]: _finding_digest(assignment)
        for assignment in bound_assignments
        if membership.is_role_missing_in_keystone(assignment)
    }
    # Count a role until its order is gone, because until then Keystone may add it to a new credential.
    roles = frozenset(assignment["status"]["roleID"] for assignment in bound_assignments).difference(missing_roles)
    return CredentialTerms(
        children=children,
        title=f"{ref.kind} {ref.key}",
        order_id=ref.workflow_id,
        user_order_id=ref.model_copy(update={"kind": KEYSTONE_USER.kind, "name": spec.user_ref.name}).workflow_id,
        holder=str(member),
        user_ref=member.user_children.name("user"),
        scope=(member.user.user_id or "", member.project.project_id),
        delivered_secret=delivered_reference(ref),
        schedule=spec.rotation,
        spec_generation=spec.credential_generation,
        paused=bool(inputs.order.paused),
        roles=roles,
        role_names={each["status"]["roleID"]: each["spec"]["role"] for each in bound_assignments},
        missing_roles=missing_roles,
        awaited_roles=_awaited_roles(assignments),
        role_is_pending=bool(_pending_assignment(assignments)) or any(map(_is_being_revoked, bound_assignments)),
        creation_blocker=_creation_blocker(inputs, bound_assignments),
        restriction=Restriction(spec.roles, spec.access_rules, inputs.order.generation),
    )


def lifetime(spec: Mapping[str, Any], status: Mapping[str, Any]) -> Lifetime | None:
    """Returns the lifetime of the delivered credential. None before the first delivery, or if it does not expire."""
    credential = CredentialStatus.model_validate(status)
    if not status.get("secretName") and credential.delivered_expires_at is None:
        return None
    return credential.lifetime(Schedule.model_validate(spec.get("rotation") or {}))


def is_inspected(child: Child, prefix: str) -> bool:
    """False for the import of a role or a service, because it is only used while a credential is made."""
    return not child.metadata.name.startswith(prefix + IMPORT)


def expected_children_filter(ref: OrderRef, order: ObservedOrder) -> Keeps:
    """Returns a predicate on a child's name: False if its generation is neither the live nor the previous one.

    The watcher treats such a child, for example a successor that is being made, as a reason to reconcile.
    """
    status = CredentialStatus.model_validate(order.status)
    prefix = marks(ref, "").prefix
    return lambda name: status.includes(generation_in(name.removeprefix(prefix)))
