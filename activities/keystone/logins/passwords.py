"""Decides on a user's passwords: the Secrets that contain them, and when a new one is due."""

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime, timedelta
from enum import Enum
from typing import Any

from activities.api.children.manifests import ChildManifests, parse_generation, read_revoked_generation
from activities.api.children.model import Child
from activities.api.children.state import ChildState, Phase, check_foreign, has_apply_write, waiting_for_write
from activities.api.kubernetes.kinds import KORC_USER, SECRET
from activities.api.orders.identity import OrderRef
from activities.api.orders.rotation import Schedule, whole_seconds
from activities.api.orders.verdict import FROZEN_SECONDS, WAIT_SECONDS
from activities.api.steps.decision import Body, Observed, Write, WriteOperation, annotate, mention, write
from activities.api.text.times import rfc3339
from activities.keystone import korc

# -- Secrets -----------------------------------------------------------------------------------------------------------
# Decides on the Secrets that hold a K-ORC User's password.
#
# Each generation is a Secret of its own, because K-ORC applies a password only when the User's `passwordRef` changes.
# The write that creates a Secret generates the password, which is never overwritten.
#
# A Secret outlives an order whose finalizer was removed, and that order's owner knows the password. So the next order
# of the name replaces it, unless its own delivered Secret has that password, as after a restore.

STEM = "password-v"

GENERATION = "cobaltcore.c5c3.io/password-generation"
"""Annotation of the managed User. On the User of a KeystoneService, emptying it requests a new password."""

MAYBE_RECORDED = "c5c3.io/maybe-recorded-only"
"""Annotation of a password's Secret that was made for a user who may be in Keystone already.

K-ORC records the first password of such a user in its status, but does not set it in Keystone.
"""

ORDER_UID = "c5c3.io/order-uid"
"""Annotation of a password's Secret: the uid of the order that has made or accepted the password."""

HIDDEN = "c5c3.io/hidden-password"
"""Annotation of a service's password Secret: `<order's uid>/<generation>` of the last spec that kept it undelivered."""

MADE_BY_UNDO = "c5c3.io/made-by-undo"
"""Annotation of a password's Secret: the time of the `revoke --undo` that has created it."""

SURVIVORS = (
    "Application credentials that were created with the old password still work. Log in as the user, and check"
    " `openstack application credential list`. Earlier tokens may work until the caches of Keystone and the services"
    " expire, by default within 15 minutes."
)


def secret(children: ChildManifests, generation: int, *, taken_over: bool = False, uid: str = "") -> dict[str, Any]:
    """Builds the manifest of one generation's Secret. The step adds the password when it writes the Secret.

    taken_over  the user may exist in Keystone already
    uid         the order's uid, to record on the Secret
    """
    annotations = {MAYBE_RECORDED: "true"} if taken_over else {}
    if uid:
        annotations[ORDER_UID] = uid
    return children.child(SECRET, f"{STEM}{generation}", annotations)


def generation_of(user: Child) -> int:
    """Returns the number at the end of the User's `passwordRef`, or 1 if it has none."""
    _, stem, number = (korc.declared_resource(user).get("passwordRef") or "").rpartition(f"-{STEM}")
    return max(parse_generation(number), 1) if stem else 1


def password_identifier(user: Child) -> str:
    """Returns `<uid of the User>/<generation>`, which identifies the User's current password.

    The check that precedes a rotation (the preflight) is recorded under it, so that it counts for one rotation only.
    """
    return f"{user.metadata.uid}/{generation_of(user)}"


def applied_password(user: Child) -> str:
    """Returns the name of the Secret whose password K-ORC has sent to Keystone. Empty before the first."""
    return str(user.status.resource.get("appliedPasswordRef") or "")


def is_current_applied(children: ChildManifests, user: Child) -> bool:
    """True if K-ORC reports that Keystone has the generation of the password that the User refers to."""
    return applied_password(user) == children.name(f"{STEM}{generation_of(user)}")


def is_unusable(children: ChildManifests, user: Child, delivered_secret: Body, observed: Observed) -> bool:
    """True if the User's current password has to be replaced, because it cannot be delivered or trusted.

    That is so if its Secret is lost, if K-ORC may never have set it in Keystone, or if an earlier order has made it.

    delivered_secret  the Secret in the order's namespace
    """
    if not is_current_applied(children, user):
        return False
    current = observed.get(secret(children, generation_of(user)))
    if current is None or not _has_password(current):
        return True
    return MAYBE_RECORDED in current.metadata.annotations or _is_from_earlier_order(current, delivered_secret, observed)


def has_secret_from_other_order(children: ChildManifests, observed: Observed) -> bool:
    """True if a password's Secret records another order's uid. The step then has to read the delivered Secret too."""
    return any(_records_another_uid(live, observed) for live in children.generations(SECRET, STEM, observed).values())


def needs_secret(user: ChildState, live_user: Child | None, applied_state: ChildState) -> bool:
    """True if the caller has to run `decide_secret`: the User is about to be written, or waits for its password.

    At any other time a lost Secret must not be made again, because it would hold a password that Keystone does not
    have.
    """
    return has_apply_write(user) or (live_user is not None and not applied_state.ready)


def decide_secret(
    children: ChildManifests,
    generation: int,
    user: Child | None,
    observed: Observed,
    *,
    adopt: bool = False,
    annotations: Mapping[str, str] | None = None,
) -> ChildState:
    """Creates or repairs this generation's Secret. The state is ready once the User may refer to it.

    annotations  further annotations for a Secret that gets a new password
    """
    # A User without an applied password may have been restored from a backup, so it may already exist in Keystone.
    taken_over = adopt if user is None else not applied_password(user)
    manifest = secret(children, generation, taken_over=taken_over, uid=observed.uid)
    if annotations:
        manifest["metadata"].setdefault("annotations", {}).update(annotations)
    live = observed.get(manifest)
    if live is None:
        message = f"A new password (generation {generation}) is about to be created."
        return ChildState(phase=Phase.WAITING, message=message, writes=(write(WriteOperation.CREATE, manifest),))
    if foreign := check_foreign(live, children.marks):
        return foreign
    if live.deleting:
        return ChildState(phase=Phase.READY)

    if user is None and adopt and MAYBE_RECORDED not in live.metadata.annotations:
        # The Secret predates `adopt`. Annotate it, because K-ORC records an adopted user's first password without
        # setting it in Keystone.
        message = f"Updating {mention(manifest)}, because the order is now set to adopt an existing Keystone user."
    elif not _has_password(live):
        # A missing password cannot have been applied, so it is safe to fill in.
        message = f"{mention(manifest)} contains no password; generating one."
    else:
        return ChildState(phase=Phase.READY)
    rewrite = write(WriteOperation.APPLY, manifest, if_unchanged=True)
    return waiting_for_write(live, message, rewrite)


def decide_applied(
    order: OrderRef, children: ChildManifests, generation: int, user: Child | None, now: datetime
) -> ChildState:
    """Returns a state that is ready while Keystone has this generation's password, and it has not expired."""
    name = children.name(f"{STEM}{generation}")
    if user is None or applied_password(user) != name:
        detail = f" {korc.quote_latest_message(user)}" if user else ""
        message = (
            f"The password (generation {generation}) has not been applied to the user yet (Secret {name}).{detail}"
        )
        return ChildState(phase=Phase.WAITING, message=message, child=user)

    expiry = korc.password_expiry(user)
    if expiry is None or expiry > now:
        return ChildState(phase=Phase.READY)
    message = (
        f"Keystone rejects the user's password, which expired at {rfc3339(expiry)} because of a rule in"
        " [security_compliance]. Exempt the user (openstack user set --ignore-password-expiry"
        f" --ignore-change-password-upon-first-use {user.status.id}), and then request a new password"
        f" (c5c3-orders rotate {order.workflow_id})."
    )
    return ChildState(phase=Phase.FAILED, message=message, child=user)


def has_expired(user: Child, now: datetime) -> bool:
    """True if Keystone no longer accepts the user's password because of its age."""
    expiry = korc.password_expiry(user)
    return expiry is not None and expiry <= now


def is_rotation_rejected(children: ChildManifests, user: Child, observed: Observed) -> bool:
    """True if Keystone has refused the User's next password for minutes, while the applied one has not expired."""
    is_changing = bool(applied_password(user)) and not is_current_applied(children, user)
    if not is_changing or has_expired(user, observed.now):
        return False
    if korc.http_status(korc.latest_message(user)) is None:
        # An error without an HTTP status means that Keystone did not respond, which is not a rejection.
        return False
    next_secret = observed.get(secret(children, generation_of(user)))
    created_at = next_secret.metadata.creation_timestamp if next_secret else None
    return created_at is not None and observed.now - created_at >= korc.REFUSAL_PATIENCE


def tidy_secrets(
    children: ChildManifests,
    generation: int,
    user: ChildState,
    applied_state: ChildState,
    delivered_secret: Body,
    observed: Observed,
) -> tuple[Write, ...]:
    """Returns the writes that delete all password Secrets but `generation`, and record the order's uid on it.

    The others are deleted once Keystone has this password, or while there is no User. The uid is recorded once the User
    is ready too.
    """
    writes: tuple[Write, ...] = ()
    if applied_state.ready or observed.get(children.child(KORC_USER, "user")) is None:
        writes += delete_other_generations(children, generation, observed)
    if applied_state.ready and user.ready:
        writes += _record_uid(children, generation, delivered_secret, observed)
    return writes


def delete_other_generations(children: ChildManifests, number: int, observed: Observed) -> tuple[Write, ...]:
    """Deletes the Secrets of all other generations. Call it once this one is applied, or while there is no User.

    This includes later generations, which a former User may have left. Future rotations must not reuse their passwords.
    """
    return tuple(
        write(WriteOperation.DELETE, secret(children, other))
        for other, live in children.generations(SECRET, STEM, observed).items()
        if other != number and not live.deleting
    )


def _record_uid(
    children: ChildManifests, generation: int, delivered_secret: Body, observed: Observed
) -> tuple[Write, ...]:
    live = children.find_owned(SECRET, f"{STEM}{generation}", observed)
    if live is None or live.deleting or live.metadata.annotations.get(ORDER_UID, "") == observed.uid:
        return ()
    if _is_from_earlier_order(live, delivered_secret, observed):
        # Do not mark an earlier order's password as ours, because it is about to be replaced.
        return ()
    return (annotate(secret(children, generation), ORDER_UID, observed.uid),)


def _records_another_uid(live: Child, observed: Observed) -> bool:
    return live.metadata.annotations.get(ORDER_UID, observed.uid) != observed.uid


def _is_from_earlier_order(live: Child, delivered_body: Body, observed: Observed) -> bool:
    """True if an earlier order of the same name has made the password in `live`, so that it has to be replaced.

    It is False if this order's `delivered_body` Secret has that password already, as after a restore.
    """
    if not _records_another_uid(live, observed):
        return False
    delivered_secret = observed.get(delivered_body)
    return delivered_secret is None or delivered_secret.data.get("password") != live.data.get("password")


def _has_password(live: Child) -> bool:
    if live.partial:
        # Only the Secret's metadata was read, so assume that it has a password.
        return True
    return bool(live.data.get("password"))


# -- schedule ----------------------------------------------------------------------------------------------------------
# Decides when a user needs a new password, for a KeystoneUser and for the account of a KeystoneService.
#
# Keystone holds one password for each user, so a new one ends the old one at once. Each kind therefore checks that it
# could deliver a password before a rotation begins. The kinds also keep their own status fields and their own
# annotation for a request, and pass the values to these functions.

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
    if not applied_password(user):
        # Wait until K-ORC reports a first password, because it may record that password without setting it in Keystone.
        return RotationCause.NONE
    if is_unusable(children, user, delivered_secret, observed):
        # Check this before a request, because a requested rotation may wait in order to protect the current password.
        return RotationCause.UNUSABLE
    if requested:
        return RotationCause.REQUESTED
    if scheduled:
        return RotationCause.SCHEDULED
    return RotationCause.NONE


def is_revoked(user: Child) -> bool:
    """True if `rotate --now` has asked to end the User's current password, even if no other can be delivered."""
    return read_revoked_generation(user) >= generation_of(user)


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
    return status_generation == generation_of(user) and is_current_applied(children, user)
