"""The generations of a K-ORC User's password.

Each generation is a Secret of its own, because K-ORC applies a password only when the User's `passwordRef` changes. The
write that creates a Secret generates the password, which is never overwritten.

A Secret outlives an order whose finalizer was removed, and that order's owner knows the password. So the next order of
the name replaces it, unless its own delivered Secret has that password, as after a restore.
"""

from __future__ import annotations

from datetime import datetime, timedelta
from typing import Any

from workflows.api.child import Child
from workflows.api.kinds import SECRET
from workflows.api.rotation import whole_seconds
from workflows.children.manifests import Manifests, generation
from workflows.children.state import ChildState, Phase
from workflows.keystone import korc
from workflows.reconcile.decision import Act, Write, annotate, write
from workflows.reconcile.observed import Body, Seen, mention
from workflows.reconcile.ownership import refusal
from workflows.reconcile.times import rfc3339

STEM = "password-v"

GENERATION = "cobaltcore.c5c3.io/password-generation"
"""Annotation of the managed User. On the User of a KeystoneService, emptying it requests a new password."""

MAYBE_RECORDED = "c5c3.io/maybe-recorded-only"
"""Annotation of a password's Secret that was made for a user who may be in Keystone already."""

ORDER_UID = "c5c3.io/order-uid"
"""Annotation of a password's Secret: the uid of the order that has made or accepted the password."""

SURVIVORS = (
    "Application credentials that were made with the old password still work."
    " Log in as the user, and check `openstack application credential list`."
)

_SHORTEST_LIFE = timedelta(seconds=30)
"""With `change_password_upon_first_use` every password expires as it is set, and the next one would be no better."""


def secret(children: Manifests, number: int, *, taken_over: bool = False, uid: str = "") -> dict[str, Any]:
    """One generation's Secret, without its data.

    taken_over  K-ORC may find the user in Keystone, and then records the first password without setting it
    uid         the order's
    """
    annotations = {MAYBE_RECORDED: "true"} if taken_over else {}
    if uid:
        annotations[ORDER_UID] = uid
    return children.child(SECRET, f"{STEM}{number}", annotations)


def generation_of(user: Child) -> int:
    """The generation in the managed User's `passwordRef`; 1 if it cannot be parsed."""
    _, stem, number = ((user.spec.get("resource") or {}).get("passwordRef") or "").rpartition(f"-{STEM}")
    return max(generation(number), 1) if stem else 1


def subject_of(user: Child) -> str:
    """Identifies the User's current password in a preflight."""
    return f"{user.metadata.uid}/{generation_of(user)}"


def applied_password(user: Child) -> str:
    """The Secret whose password K-ORC has sent to Keystone."""
    return str(user.status.resource.get("appliedPasswordRef") or "")


def is_applied(children: Manifests, user: Child | None, number: int) -> bool:
    return user is not None and applied_password(user) == children.name(f"{STEM}{number}")


def unusable(children: Manifests, user: Child, delivered: Body, seen: Seen) -> bool:
    """True if the applied password is lost, may never have been set, or is an earlier order's. The next one mends that.

    delivered  the Secret beside the order
    """
    number = generation_of(user)
    if not is_applied(children, user, number):
        return False
    current = seen.of(secret(children, number))
    if current is None or not _filled(current) or MAYBE_RECORDED in current.metadata.annotations:
        return True
    return _inherited(current, delivered, seen)


def of_another_order(children: Manifests, seen: Seen) -> bool:
    """True if a password records another order's uid. The decisions then need the delivered Secret."""
    return any(_records_another(live, seen) for live in children.generations(SECRET, STEM, seen).values())


def accepted(children: Manifests, number: int, delivered: Body, seen: Seen) -> tuple[Write, ...]:
    """Records the order's uid on a password that stays."""
    live = children.own(SECRET, f"{STEM}{number}", seen)
    if live is None or live.deleting or live.metadata.annotations.get(ORDER_UID, "") == seen.uid:
        return ()
    if _inherited(live, delivered, seen):
        return ()
    return (annotate(secret(children, number), ORDER_UID, seen.uid),)


def _records_another(live: Child, seen: Seen) -> bool:
    return live.metadata.annotations.get(ORDER_UID, seen.uid) != seen.uid


def _inherited(live: Child, delivered: Body, seen: Seen) -> bool:
    if not _records_another(live, seen):
        return False
    beside = seen.of(delivered)
    return beside is None or beside.data.get("password") != live.data.get("password")


def decide_secret(
    children: Manifests, number: int, user: Child | None, seen: Seen, *, adopt: bool = False
) -> ChildState:
    """The generation's Secret must exist before the User refers to it."""
    # A User that waits for its first password may have come out of a backup, without its Secrets and its status.
    taken_over = adopt if user is None else not applied_password(user)
    body = secret(children, number, taken_over=taken_over, uid=seen.uid)
    live = seen.of(body)
    if live is None:
        message = f"Generation {number} of the password is about to be made."
        return ChildState(phase=Phase.WAITING, message=message, writes=(write(Act.CREATE, body),))
    if not children.marks.own(live.metadata):
        return ChildState(phase=Phase.REFUSED, message=refusal(SECRET, live.metadata.namespace, live.metadata.name))
    if user is None and taken_over and MAYBE_RECORDED not in live.metadata.annotations and not live.deleting:
        # The Secret predates `adopt`, and K-ORC will only record its password.
        message = f"{mention(body)} is about to be written again, because the user is adopted."
        return ChildState(
            phase=Phase.WAITING, message=message, writes=(write(Act.APPLY, body, exact=True),), child=live
        )
    if not _filled(live) and not live.deleting:
        # A missing password cannot have been applied, so it is safe to fill in.
        message = f"{mention(body)} has no password in it; one is about to be made."
        return ChildState(
            phase=Phase.WAITING, message=message, writes=(write(Act.APPLY, body, exact=True),), child=live
        )
    return ChildState(phase=Phase.READY)


def decide_applied(children: Manifests, number: int, user: Child | None, now: datetime) -> ChildState:
    """Ready once Keystone has this generation's password, and until that expires."""
    if user is not None and is_applied(children, user, number):
        expiry = korc.password_expiry(user)
        return _expired(expiry, user) if expiry is not None and expiry <= now else ChildState(phase=Phase.READY)
    name, detail = children.name(f"{STEM}{number}"), f": {korc.words(user)}" if user else "."
    message = f"Generation {number} of the password is not applied to the user yet (Secret {name}){detail}"
    return ChildState(phase=Phase.WAITING, message=message, child=user)


def before_expiry(user: Child, set_at: datetime | None) -> datetime | None:
    """When to replace a password that Keystone lets expire. The last fifth of its life is left for repairs."""
    expiry = korc.password_expiry(user)
    if expiry is None or set_at is None or expiry - set_at < _SHORTEST_LIFE:
        return None
    return whole_seconds(expiry - (expiry - set_at) / 5)


def keeps_refusing(children: Manifests, user: Child, seen: Seen) -> bool:
    """True if Keystone has refused the User's next password for minutes, while the applied one has not expired."""
    number, expiry = generation_of(user), korc.password_expiry(user)
    made = seen.of(secret(children, number))
    if made is None or made.metadata.creation_timestamp is None or (expiry is not None and expiry <= seen.now):
        return False
    pending = bool(applied_password(user)) and not is_applied(children, user, number)
    refused = korc.http_status(korc.words(user)) is not None
    return pending and refused and seen.now - made.metadata.creation_timestamp >= korc.REFUSAL_PATIENCE


def superseded(children: Manifests, number: int, seen: Seen) -> tuple[Write, ...]:
    """Deletes the Secrets of all other generations. Call it once this one is applied, or while there is no User.

    This includes later generations, which a former User may have left. Future rotations must not reuse their passwords.
    """
    return tuple(
        write(Act.DELETE, secret(children, other))
        for other, live in children.generations(SECRET, STEM, seen).items()
        if other != number and not live.deleting
    )


def _filled(live: Child) -> bool:
    """A Secret that was read without its data is assumed to have a password."""
    return live.partial or bool(live.data.get("password"))


def _expired(expiry: datetime, user: Child) -> ChildState:
    message = (
        f"Keystone refuses the user's password, which expired at {rfc3339(expiry)}, by a rule under"
        " [security_compliance]. Exempt the user (openstack user set --ignore-password-expiry"
        f" --ignore-change-password-upon-first-use {user.status.id}), and then ask for a new password"
        " (c5c3-orders rotate)."
    )
    return ChildState(phase=Phase.FAILED, message=message, child=user)
