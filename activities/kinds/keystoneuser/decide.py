"""Decides on a KeystoneUser's User, its password and its scope."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from functools import cached_property
from typing import Any, NamedTuple

from activities.api.children.manifests import ChildManifests, read_requested_generation
from activities.api.children.model import Child
from activities.api.children.state import ChildState, Phase, has_apply_write, worst_unready_state
from activities.api.kubernetes.kinds import KEYSTONE_PROJECT, KEYSTONE_ROLE_ASSIGNMENT, KEYSTONE_USER, KORC_USER
from activities.api.orders.references import OWN_NAME, Reference
from activities.api.orders.rotation import Lifetime, password_lifetime
from activities.api.orders.verdict import FROZEN_SECONDS, REFRESH_SECONDS, WAIT_SECONDS, Verdict, not_ready
from activities.api.specs.keystoneproject import KeystoneProjectStatus
from activities.api.specs.keystoneuser import KeystoneUserSpec, KeystoneUserStatus
from activities.api.steps.decision import Body, Decision, Observed, mention
from activities.api.steps.payloads import StepInput
from activities.api.text.times import earliest_future_time
from activities.delivery.backup import DELIVERY_READY, Delivery, decide_delivery, preflight
from activities.delivery.secret import delivered_reference
from activities.keystone import korc, membership
from activities.keystone.children import adoption, provisioning, updates
from activities.keystone.children.lifecycle import blocked_decision, reasons_by_phase
from activities.keystone.logins import passwords
from activities.keystone.logins.passwords import RotationCause, RotationDelay, delay_until_writable, next_rotation
from activities.keystone.lookups import collisions
from activities.kinds.keystoneuser import manifests, reasons

# -- schedule ----------------------------------------------------------------------------------------------------------
# Decides which generation of its password a KeystoneUser is to have, by the rules of
# `activities.keystone.logins.passwords`.
#
# The old password ends at once. So the schedule waits until nothing depends on it and the new one can be delivered. A
# plain `rotate` waits only until the Secrets can be written. `rotate --now`, a generation that is raised in the spec,
# and a lost password do not wait for either.


class DesiredGeneration(NamedTuple):
    """The generation of its password that the User is to have.

    lowest     the generation that the User gets in any case
    is_due     True if the schedule asks for generation `lowest + 1`
    requested  the higher generation that a plain `rotate` asks for, or 0
    """

    lowest: int
    is_due: bool = False
    requested: int = 0

    @property
    def highest(self) -> int:
        """The generation that the User gets unless a `RotationDelay` prevents it."""
        return self.lowest + 1 if self.is_due else max(self.lowest, self.requested)


def desired_generation(
    children: ChildManifests,
    spec: KeystoneUserSpec,
    status: KeystoneUserStatus,
    delivered_secret: Body,
    observed: Observed,
) -> DesiredGeneration:
    """Returns the generation that the password is to have, from the spec, a request of `rotate`, and the schedule."""
    user = children.find_owned(KORC_USER, "user", observed)
    if user is None:
        # Start from the generation in the status, so that a recreated User does not go back to generation 1.
        return DesiredGeneration(max(spec.password_generation, status.password_generation or 1))

    current = passwords.generation_of(user)
    highest_requested = max(spec.password_generation, read_requested_generation(user))
    at = passwords.next_rotation(spec.rotation, user, status.last_password_rotation)
    scheduled = passwords.is_due(children, user, at, status.password_generation, observed.now)
    requested = highest_requested > current
    cause = passwords.rotation_cause(
        children, user, delivered_secret, observed, requested=requested, scheduled=scheduled
    )
    if cause is RotationCause.REQUESTED:
        if spec.password_generation > current or passwords.is_revoked(user):
            return DesiredGeneration(highest_requested)
        return DesiredGeneration(current, requested=highest_requested)
    if cause is RotationCause.UNUSABLE:
        return DesiredGeneration(max(highest_requested, current + 1))
    return DesiredGeneration(current, is_due=cause is RotationCause.SCHEDULED)


def scheduled_rotation_delay(
    namespace: str,
    deleting_credentials: Sequence[str],
    delivery: Delivery | Verdict,
    dry_run_error: str,
    user: Child,
    observed: Observed,
) -> RotationDelay | None:
    """Returns what a scheduled rotation has to wait for. None if it can begin.

    deleting_credentials  the names of the user's KeystoneApplicationCredentials that are being deleted
    delivery              the delivery of the current password, or the condition while there is nothing to deliver
    dry_run_error         the API server's refusal to put another password into a Secret of the delivery, or empty
    """
    if deleting_credentials:
        names = ", ".join(f'"{name}"' for name in sorted(deleting_credentials))
        until = f'KeystoneApplicationCredential(s) {names} in namespace "{namespace}" are deleted'
        return RotationDelay(f"{until}, because revoking them requires the current password", FROZEN_SECONDS)
    if isinstance(delivery, Verdict):
        return _delay_until_delivered(delivery)
    verdict = decide_delivery(delivery, observed).verdict
    if not verdict.status:
        return _delay_until_delivered(verdict)
    return delay_until_writable(dry_run_error) or _delay_until_pushed_again(delivery, user, observed)


def _delay_until_delivered(verdict: Verdict) -> RotationDelay:
    return RotationDelay(f"the current password is delivered ({verdict.reason})", verdict.requeue_after or WAIT_SECONDS)


def _delay_until_pushed_again(delivery: Delivery, user: Child, observed: Observed) -> RotationDelay | None:
    """Delays the rotation until the current password has been pushed to OpenBao once more. Returns None after that.

    This shows that OpenBao could take the next password. The PushSecret's `Ready` does not, as it may predate an
    outage.
    """
    push = delivery.push_secret()
    push_secret = observed.get(push)
    if not delivery.backup_enabled or push_secret is None:
        return None
    check = preflight(push, push_secret, passwords.password_identifier(user), observed.now)
    if check.passed:
        return None
    writes = () if check.pending else (check.request,)
    return RotationDelay(f"{mention(push)} has pushed to OpenBao again", writes=writes, linger=True)


def last_rotation_of(children: ChildManifests, status: KeystoneUserStatus, observed: Observed) -> datetime | None:
    """Returns the value for `status.lastPasswordRotation`, from which the schedule counts."""
    reported = status.last_password_rotation
    user = children.find_owned(KORC_USER, "user", observed)
    if user is None:
        return reported
    current = passwords.generation_of(user)
    if reported and status.password_generation == current:
        return reported
    if passwords.is_current_applied(children, user):
        return observed.now

    # While K-ORC applies the next password, report when the rotation started, which is when its Secret was created.
    secret = observed.get(passwords.secret(children, current))
    if reported is None or secret is None:
        return reported
    return secret.metadata.creation_timestamp


def lifetime(_spec: Mapping[str, Any], status: Mapping[str, Any]) -> Lifetime | None:
    """Returns the lifetime of the delivered password. None before the first delivery, or if it does not expire."""
    user = KeystoneUserStatus.read(status)
    if not user.secret_name:
        return None
    return password_lifetime(user.password_expires_at, user.next_password_rotation)


# -- scope -------------------------------------------------------------------------------------------------------------
# Finds the project to which a user's delivered login is scoped: the one in `spec.secret.projectRef`.
#
# The first delivery waits for the project and a role on it, because many programs read their Secret only once. Later
# passwords are delivered in any case, because a client with the former password could lock the user out.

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


# -- user and password -------------------------------------------------------------------------------------------------
# Decides on a KeystoneUser's managed User and its password, as a pure function of the observed children.


_REASONS = reasons_by_phase(
    error=reasons.ERROR, collision=reasons.COLLISION, failed_reason=reasons.FAILED, waiting_reason=reasons.WAITING
)

FindDelay = Callable[[Child, Observed], RotationDelay | None]
"""Returns what a rotation of this User's password has to wait for, or None."""


@dataclass(frozen=True)
class UserOrder:
    """A KeystoneUser with its parsed spec and status."""

    inputs: StepInput

    @cached_property
    def spec(self) -> KeystoneUserSpec:
        return KeystoneUserSpec.model_validate(self.inputs.order.spec)

    @cached_property
    def status(self) -> KeystoneUserStatus:
        return KeystoneUserStatus.model_validate(self.inputs.order.status)

    @cached_property
    def children(self) -> ChildManifests:
        return ChildManifests(manifests.marks(self.inputs.ref, self.inputs.order.uid), self.inputs.admitted_plane)

    @property
    def name(self) -> str:
        return self.spec.effective_name(self.inputs.ref.name)

    @property
    def delivered_secret(self) -> Body:
        return delivered_reference(self.inputs.ref)

    def desired_user(self, observed: Observed) -> DesiredGeneration:
        """Returns the generation of the password that the User is to have."""
        wanted = desired_generation(self.children, self.spec, self.status, self.delivered_secret, observed)
        if self.inputs.order.paused:
            return DesiredGeneration(max(wanted.lowest, wanted.requested))
        return wanted

    def is_about_to_rotate(self, observed: Observed) -> bool:
        """True if the User is to get a new password, unless a `RotationDelay` prevents it."""
        user = self.children.find_owned(KORC_USER, "user", observed)
        return user is not None and self.desired_user(observed).highest > passwords.generation_of(user)


def check_not_reserved(order: UserOrder) -> Verdict | None:
    """Refuses the plane's own users, in any spelling that Keystone treats as equal."""
    plane = order.children.plane
    if not plane.reserves_user(order.name):
        return None
    if order.status.user_id:
        remedy = (
            "This order created the user, and deleting the order would delete it. First change userName in the"
            " ControlPlane's spec.korc.adminCredential."
        )
    else:
        remedy = "Delete this order and create one with another userName."
    message = (
        f"User {order.name!r} in domain {plane.admin_domain!r} is reserved by ControlPlane {plane.key}, as its admin"
        f" identity or as a built-in service account. {remedy}"
    )
    return not_ready(reasons.USER_READY, reasons.COLLISION, message, REFRESH_SECONDS)


def check_name(order: UserOrder, observed: Observed) -> Decision | None:
    """Rejects a `userName` that differs from the order's User, or is reserved. The status fields stay as they are."""
    if edited := updates.check_not_edited(order.inputs.ref, _managed_user(order, 1), observed):
        decision = blocked_decision(reasons.USER_READY, order.children.plane, edited, _REASONS)
        return replace(decision, writes=edited.writes)
    reserved = check_not_reserved(order)
    return Decision(verdict=reserved) if reserved else None


def decide(order: UserOrder, find_delay: FindDelay, observed: Observed) -> Decision:
    """Returns the order's condition, its new status and the next writes."""
    if rejection := check_name(order, observed):
        return rejection

    children = order.children
    live = children.find_owned(KORC_USER, "user", observed)
    wanted = order.desired_user(observed)
    generation = wanted.lowest
    delay = None
    if live is not None and wanted.highest > generation:
        # Never delay the rotation of an expired password, because no workload can use it anyway.
        if not passwords.has_expired(live, observed.now):
            delay = find_delay(live, observed)
        if delay is None:
            generation = wanted.highest

    user = provisioning.decide_managed_resource(order.inputs.ref, _managed_user(order, generation), observed)
    applied = passwords.decide_applied(order.inputs.ref, children, generation, live, observed.now)
    secret = ChildState(phase=Phase.READY)
    if passwords.needs_secret(user, live, applied):
        secret = passwords.decide_secret(children, generation, live, observed)

    writes = secret.writes
    # Apply the User only after its password Secret exists.
    if secret.ready or not has_apply_write(user):
        writes += user.writes
    if delay:
        writes += delay.writes
    writes += passwords.tidy_secrets(children, generation, user, applied, order.delivered_secret, observed)

    status = _user_status(order, live, observed)
    if (
        live is not None
        and passwords.is_rotation_rejected(children, live, observed)
        and not adoption.declares_disabled(live)
    ):
        # Report a separate reason, so that dependent orders know that the old password still works.
        decision = _report_rejected_rotation(live, status)
    elif blocker := worst_unready_state([secret, user, applied]):
        decision = blocked_decision(reasons.USER_READY, children.plane, blocker, _REASONS)
    else:
        decision = _report_provisioned(order, status, delay, observed)
    return replace(decision, writes=writes, fields=status.model_dump(mode="json", by_alias=True))


def report_store_fault(order: UserOrder, fault: str, observed: Observed) -> Verdict:
    """Returns the condition of a provisioned user while the secret store is not ready.

    Other orders keep using a user that reports `SecretStoreNotReady`, so a problem of the user itself takes precedence.
    """
    own = decide(order, lambda _user, _seen: None, observed).verdict
    has_failed = own.reason in (reasons.FAILED, reasons.COLLISION, reasons.ERROR)
    if has_failed or not _may_log_in(order.children.find_owned(KORC_USER, "user", observed), observed):
        message = f"{own.message} The order is also waiting for its secret store: {fault}"
        return not_ready(reasons.USER_READY, own.reason, message)
    return not_ready(reasons.USER_READY, reasons.STORE_NOT_READY, fault)


def _may_log_in(user: Child | None, observed: Observed) -> bool:
    if user is None or user.deleting:
        return False
    return not adoption.declares_disabled(user) and not passwords.has_expired(user, observed.now)


def _managed_user(order: UserOrder, generation: int) -> collisions.ManagedResource:
    children = order.children
    return collisions.ManagedResource(
        child=manifests.user(children, order.name, generation),
        probe=manifests.probe(children, order.name),
        claim=manifests.claim(children.plane, order.name),
        immutable=collisions.ImmutableName("userName", lambda _type, other: manifests.claim(children.plane, other)),
        marks=children.marks,
        wording=collisions.MessageParts(
            title=f"user {order.name!r}",
            scope=f"domain {children.plane.admin_domain!r}",
            remedy="An order never takes over an existing user. Delete this order and pick another userName.",
            remedy_if_claimed=(
                "An order never takes over an existing user. This order resumes if the other order is deleted."
                " Otherwise, delete this order and pick another userName."
            ),
            remedy_if_deleted="Delete this order and create it again.",
        ),
        any_generation=True,
    )


def _user_status(order: UserOrder, live: Child | None, observed: Observed) -> KeystoneUserStatus:
    # Keep the reported generation until K-ORC has set the next password in Keystone.
    generation = order.status.password_generation
    if live is not None and passwords.is_current_applied(order.children, live):
        generation = passwords.generation_of(live)
    last_rotation = last_rotation_of(order.children, order.status, observed)
    return KeystoneUserStatus(
        user_id=adoption.reported_id(live, manifests.user(order.children, order.name, 1), observed.ids) or None,
        password_generation=generation,
        password_expires_at=korc.password_expiry(live) if live else None,
        last_password_rotation=last_rotation,
        next_password_rotation=next_rotation(order.spec.rotation, live, last_rotation),
    )


def _report_rejected_rotation(user: Child, status: KeystoneUserStatus) -> Decision:
    message = (
        f"Keystone keeps rejecting the new password (generation {passwords.generation_of(user)}). The current password"
        f" (generation {status.password_generation}) stays valid meanwhile. {korc.quote_latest_message(user)}"
    )
    return Decision(verdict=not_ready(reasons.USER_READY, reasons.ROTATION_REFUSED, message))


def _report_provisioned(
    order: UserOrder, status: KeystoneUserStatus, delay: RotationDelay | None, observed: Observed
) -> Decision:
    waits = f"; the {delay.describe(scheduled=not order.desired_user(observed).requested)}" if delay else ""
    verdict = Verdict(
        type=reasons.USER_READY,
        status=True,
        reason=reasons.PROVISIONED,
        message=f"User {order.name!r} exists in domain {order.children.plane.admin_domain!r} with password generation"
        f" {status.password_generation}{waits}.",
        requeue_after=delay.requeue_after if delay else None,
        until=earliest_future_time(observed.now, status.next_password_rotation, status.password_expires_at),
    )
    return Decision(verdict=verdict, linger=delay is not None and delay.linger)
