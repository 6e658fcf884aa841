"""Which generation of a KeystoneUser's password is wanted, and what a scheduled rotation waits for.

The old password ends at once. So the schedule waits until nothing depends on it and the new one can be delivered. A
raised generation and a lost password do not wait.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from workflows.api.child import Child
from workflows.api.kinds import KORC_USER
from workflows.api.orders.keystoneuser import KeystoneUserSpec, KeystoneUserStatus
from workflows.api.requests import LiveCredential
from workflows.children.manifests import Manifests, requested
from workflows.declaration.references import Spec
from workflows.declaration.steps import NextRotation
from workflows.delivery.backup import Delivery, decide_delivery
from workflows.delivery.external_secrets import preflight
from workflows.logins import passwords
from workflows.reconcile.decision import Write
from workflows.reconcile.observed import Body, Seen, mention
from workflows.reconcile.verdict import FROZEN_SECONDS, WAIT_SECONDS, Verdict


@dataclass(frozen=True)
class Delay:
    """Why a due rotation waits. `until` completes "the scheduled password rotation waits until"."""

    until: str
    requeue_after: float = WAIT_SECONDS
    writes: tuple[Write, ...] = ()
    linger: bool = False


def lowest(children: Manifests, spec: KeystoneUserSpec, status: KeystoneUserStatus, delivered: Body, seen: Seen) -> int:
    """The wanted generation, apart from the schedule."""
    user = children.own(KORC_USER, "user", seen)
    if user is None:
        return max(spec.password_generation, status.password_generation or 1)
    current = passwords.generation_of(user)
    if not passwords.applied_password(user):  # K-ORC may only record the first password that it reads
        return current
    if passwords.unusable(children, user, delivered, seen):
        current += 1
    return max(spec.password_generation, requested(user), current)


def next_rotation(spec: KeystoneUserSpec, last: datetime | None, user: Child | None) -> datetime | None:
    """The schedule's time, or earlier if Keystone lets the password expire."""
    scheduled = spec.rotation.after(last)
    early = passwords.before_expiry(user, last) if user else None
    return min(scheduled, early) if scheduled and early else scheduled


def due(children: Manifests, spec: KeystoneUserSpec, status: KeystoneUserStatus, delivered: Body, seen: Seen) -> bool:
    """True if only the schedule wants a new password. The times of a status that lags behind the User do not count."""
    user = children.own(KORC_USER, "user", seen)
    at = next_rotation(spec, status.last_password_rotation, user)
    if user is None or at is None or at > seen.now:
        return False
    current = passwords.generation_of(user)
    settled = status.password_generation == current and passwords.is_applied(children, user, current)
    return settled and lowest(children, spec, status, delivered, seen) == current


def delay(
    namespace: str, deleting: Sequence[str], delivery: Delivery | Verdict, unwritable: str, user: Child, seen: Seen
) -> Delay | None:
    """The obstacle to a due rotation.

    deleting    the user's application credentials that are being deleted
    delivery    of the current password, or the reason why there is none
    unwritable  the API server's refusal to put another password into a Secret of the delivery
    """
    if deleting:
        names = ", ".join(f'"{name}"' for name in sorted(deleting))
        until = f'KeystoneApplicationCredential(s) {names} in namespace "{namespace}" are deleted'
        return Delay(f"{until}, because their teardown logs in with the current password", FROZEN_SECONDS)
    verdict = delivery if isinstance(delivery, Verdict) else decide_delivery(delivery, seen).verdict
    if isinstance(delivery, Verdict) or not verdict.status:
        return Delay(f"the current password is delivered ({verdict.reason})", verdict.requeue_after or WAIT_SECONDS)
    if unwritable:
        return Delay(f"the next password could be delivered. {unwritable}", FROZEN_SECONDS)
    if not delivery.backs_up or (pushed := seen.of(delivery.push())) is None:
        return None
    check = preflight(delivery.push(), pushed, passwords.subject_of(user), seen.now)
    if check.passed:
        return None
    writes = () if check.pending else (check.request,)
    return Delay(f"{mention(delivery.push())} has reached OpenBao again", writes=writes, linger=True)


def last_rotation(children: Manifests, status: KeystoneUserStatus, seen: Seen) -> datetime | None:
    """Set when the User is pointed at a password, and again when K-ORC has applied it."""
    user, last = children.own(KORC_USER, "user", seen), status.last_password_rotation
    if user is None:
        return last
    current = passwords.generation_of(user)
    if passwords.is_applied(children, user, current):
        return last if last and status.password_generation == current else seen.now
    made = seen.of(passwords.secret(children, current))
    return made.metadata.creation_timestamp if made and last and status.password_generation != current else last


def live_password(_spec: Spec, status: Mapping[str, Any]) -> LiveCredential:
    """The status has the generation that Keystone holds, and Keystone holds only one."""
    generation = status.get("passwordGeneration") or 0
    return LiveCredential(generation=generation, revoked=generation - 1, caveat=passwords.SURVIVORS)


def announced(spec: Spec, status: Mapping[str, Any]) -> NextRotation:
    live = status.get("passwordGeneration") or 0
    return NextRotation((status.get("nextPasswordRotation"),), requested=0 < live < spec.get("passwordGeneration", 1))
