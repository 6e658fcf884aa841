"""Decides on the Secrets that hold a K-ORC User's password.

Each generation is a Secret of its own, because K-ORC applies a password only when the User's `passwordRef` changes. The
write that creates a Secret generates the password, which is never overwritten.

A Secret outlives an order whose finalizer was removed, and that order's owner knows the password. So the next order of
the name replaces it, unless its own delivered Secret has that password, as after a restore.
"""

from __future__ import annotations

from collections.abc import Mapping
from datetime import datetime
from typing import Any

from workflows.api.child import Child
from workflows.api.kinds import KORC_USER, SECRET
from workflows.children.manifests import ChildManifests, parse_generation
from workflows.children.state import ChildState, Phase, check_foreign, has_apply_write, waiting_for_write
from workflows.keystone import korc
from workflows.reconcile.decision import Write, WriteOperation, annotate, write
from workflows.reconcile.observed import Body, Observed, mention
from workflows.reconcile.order import OrderRef
from workflows.reconcile.times import rfc3339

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
