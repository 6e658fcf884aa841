"""Decides on a KeystoneUser's managed User and its password, as a pure function of the observed children."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import cached_property

from workflows.api.child import Child
from workflows.api.controlplane import BUILT_IN_SERVICES
from workflows.api.kinds import KORC_USER
from workflows.api.orders.keystoneuser import KeystoneUserSpec, KeystoneUserStatus
from workflows.children.manifests import ChildManifests
from workflows.children.state import ChildState, Phase, has_apply_write, worst_unready_state
from workflows.delivery.secret import delivered_reference
from workflows.keystone import korc
from workflows.keystone.child import blocked_decision, reasons_by_phase
from workflows.keystone.provision import adoption, edits, probing, provisioning
from workflows.keystoneuser import manifests, reasons, schedule
from workflows.logins import passwords
from workflows.logins.schedule import RotationDelay, next_rotation
from workflows.reconcile.decision import Decision
from workflows.reconcile.naming import keystone_name_key
from workflows.reconcile.observed import Body, Observed
from workflows.reconcile.payloads import StepInput
from workflows.reconcile.times import earliest_future_time
from workflows.reconcile.verdict import REFRESH_SECONDS, Verdict, not_ready

RESERVED = (*BUILT_IN_SERVICES, "neutron-nova", "hypervisor-operator")
"""The users that the plane creates itself, whether or not their service is enabled."""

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

    def desired_user(self, observed: Observed) -> schedule.DesiredGeneration:
        """Returns the generation of the password that the User is to have."""
        wanted = schedule.desired_generation(self.children, self.spec, self.status, self.delivered_secret, observed)
        if self.inputs.order.paused:
            return schedule.DesiredGeneration(max(wanted.lowest, wanted.requested))
        return wanted


def check_not_reserved(order: UserOrder) -> Verdict | None:
    """Refuses the plane's own users, in any spelling that Keystone treats as equal."""
    plane = order.children.plane
    if keystone_name_key(order.name) not in map(keystone_name_key, (plane.admin_user, *RESERVED)):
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
    if edited := edits.check_not_edited(order.inputs.ref, _managed_user(order, 1), observed):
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


def _managed_user(order: UserOrder, generation: int) -> probing.ManagedResource:
    children = order.children
    return probing.ManagedResource(
        child=manifests.user(children, order.name, generation),
        probe=manifests.probe(children, order.name),
        claim=manifests.claim(children.plane, order.name),
        immutable=probing.ImmutableName("userName", lambda _type, other: manifests.claim(children.plane, other)),
        marks=children.marks,
        wording=probing.MessageParts(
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
    last_rotation = schedule.last_rotation(order.children, order.status, observed)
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
