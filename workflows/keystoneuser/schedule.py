"""Decides which generation of its password a KeystoneUser is to have, by the rules of `workflows.logins.schedule`.

The old password ends at once. So the schedule waits until nothing depends on it and the new one can be delivered. A
plain `rotate` waits only until the Secrets can be written. `rotate --now`, a generation that is raised in the spec, and
a lost password do not wait.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import Any, NamedTuple

from workflows.api.child import Child
from workflows.api.kinds import KORC_USER
from workflows.api.orders.keystoneuser import KeystoneUserSpec, KeystoneUserStatus
from workflows.api.rotation import Lifetime, password_lifetime
from workflows.children.manifests import ChildManifests, read_requested_generation
from workflows.delivery.backup import Delivery, decide_delivery
from workflows.delivery.external_secrets import preflight
from workflows.logins import passwords, schedule
from workflows.logins.schedule import RotationCause, RotationDelay, delay_until_writable
from workflows.reconcile.observed import Body, Observed, mention
from workflows.reconcile.verdict import FROZEN_SECONDS, WAIT_SECONDS, Verdict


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
    at = schedule.next_rotation(spec.rotation, user, status.last_password_rotation)
    scheduled = schedule.is_due(children, user, at, status.password_generation, observed.now)
    requested = highest_requested > current
    cause = schedule.rotation_cause(
        children, user, delivered_secret, observed, requested=requested, scheduled=scheduled
    )
    if cause is RotationCause.REQUESTED:
        if spec.password_generation > current or schedule.is_revoked(user):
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


def last_rotation(children: ChildManifests, status: KeystoneUserStatus, observed: Observed) -> datetime | None:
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
