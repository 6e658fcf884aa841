"""Decides when a user needs a new password, for a KeystoneUser and for the account of a KeystoneService.

Keystone holds one password for each user, so a new one ends the old one at once. Each kind therefore checks that it
could deliver a password before a rotation begins. The kinds also keep their own status fields and their own
annotation for a request, and pass the values to these functions.
"""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime, timedelta
from enum import Enum

from workflows.api.child import Child
from workflows.api.rotation import Schedule, whole_seconds
from workflows.children.manifests import ChildManifests, read_revoked_generation
from workflows.keystone import korc
from workflows.logins import passwords
from workflows.reconcile.decision import Write
from workflows.reconcile.observed import Body, Observed
from workflows.reconcile.verdict import FROZEN_SECONDS, WAIT_SECONDS

_SHORTEST_LIFE = timedelta(seconds=30)


class RotationCause(Enum):
    """Why a user needs a new password."""

    NONE = "it needs none"
    REQUESTED = "a person or a CredentialRotation has asked for one"
    UNUSABLE = "the current one is lost, may never have been set, or is known to an earlier order's owner"
    SCHEDULED = "the time of the next rotation has come"


@dataclass(frozen=True)
class RotationDelay:
    """Why a rotation cannot begin yet. `until` completes the text of `describe`."""

    until: str
    requeue_after: float = WAIT_SECONDS
    writes: tuple[Write, ...] = ()
    linger: bool = False

    def describe(self, *, scheduled: bool) -> str:
        return f"{'scheduled' if scheduled else 'requested'} password rotation waits until {self.until}"


def delay_until_writable(dry_run_error: str) -> RotationDelay | None:
    """Returns the delay for this reason why a Secret cannot be written. None if the reason is empty."""
    if not dry_run_error:
        return None
    return RotationDelay(f"the next password can be delivered. {dry_run_error.removesuffix('.')}", FROZEN_SECONDS)


def rotation_cause(
    children: ChildManifests,
    user: Child,
    delivered_secret: Body,
    observed: Observed,
    *,
    requested: bool,
    scheduled: bool,
) -> RotationCause:
    """Returns the first reason for which this K-ORC User needs a new password.

    delivered_secret  the Secret in the order's namespace
    requested         the kind's annotation or spec asks for a new password
    scheduled         the result of `is_due`
    """
    if not passwords.applied_password(user):
        # Wait until K-ORC reports a first password, because it may record that password without setting it in Keystone.
        return RotationCause.NONE
    if passwords.is_unusable(children, user, delivered_secret, observed):
        # Check this before a request, because a requested rotation may wait in order to protect the current password.
        return RotationCause.UNUSABLE
    if requested:
        return RotationCause.REQUESTED
    if scheduled:
        return RotationCause.SCHEDULED
    return RotationCause.NONE


def is_revoked(user: Child) -> bool:
    """True if `rotate --now` has asked to end the User's current password, even if no other can be delivered."""
    return read_revoked_generation(user) >= passwords.generation_of(user)


def next_rotation(
    schedule: Schedule, user: Child | None, set_at: datetime | None, counted_from: datetime | None = None
) -> datetime | None:
    """Returns the time of the next rotation, which is early if the password would expire. None without a schedule.

    set_at        when the current password was set
    counted_from  when the running interval began, if not at `set_at`
    """
    scheduled = schedule.after(counted_from or set_at)
    if scheduled is None or user is None:
        return scheduled
    early = before_expiry(user, set_at)
    return min(scheduled, early) if early else scheduled


def before_expiry(user: Child, set_at: datetime | None) -> datetime | None:
    """Returns the time at which to replace a password that Keystone lets expire. None if it does not expire."""
    expiry = korc.password_expiry(user)
    if expiry is None or set_at is None:
        return None
    life = expiry - set_at
    if life < _SHORTEST_LIFE:
        # With `change_password_upon_first_use`, every password expires immediately, so rotating would not help.
        return None
    # Rotate after 80% of the password's lifetime, which leaves time to fix a failed rotation.
    return whole_seconds(expiry - life / 5)


def is_due(
    children: ChildManifests, user: Child, at: datetime | None, status_generation: int | None, now: datetime
) -> bool:
    """True if the rotation that is scheduled for `at` may begin.

    `status_generation` is the generation in the order's status.
    """
    if at is None or at > now:
        return False
    # Wait until Keystone has the current password and the order's status reports it. Until then, `at` refers to the
    # rotation that has just happened.
    return status_generation == passwords.generation_of(user) and passwords.is_current_applied(children, user)
