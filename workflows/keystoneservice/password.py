"""Decides which generation of its password an account is to have.

A new password ends the old one at once. So a rotation waits until the new password can be delivered.
"""

from __future__ import annotations

from enum import Enum

from workflows.api.child import Child
from workflows.api.kinds import KORC_USER
from workflows.api.meta import Model
from workflows.api.orders.keystoneservice import Account, AccountStatus
from workflows.children.state import ChildState, applies, blocking
from workflows.keystoneservice import delivery, rotation
from workflows.keystoneservice.manifests import ServiceOrder
from workflows.keystoneservice.preflight import decide_preflight
from workflows.keystoneservice.roles import decide_roles
from workflows.logins import passwords
from workflows.reconcile.decision import Decision
from workflows.reconcile.observed import Seen, mention


class Password(Model):
    """The wanted password generation, and the value for the managed User's annotation (`mark`).

    delayed    a rotation is due, and waits
    preflight  the unfinished test of the delivery for which it waits
    obstacle   why a scheduled rotation waits, while the account stays Ready
    """

    generation: int
    mark: str
    delayed: bool = False
    preflight: Decision | None = None
    obstacle: str = ""


class Cause(Enum):
    """Why an account needs a new password."""

    NONE = "it needs none"
    REQUESTED = "the User's annotation was emptied"
    UNUSABLE = "the applied password is lost, or may never have been set"
    SCHEDULED = "the schedule's time has come"


def wanted_password(
    order: ServiceOrder, account: Account, live: AccountStatus, seen: Seen, *, sweeping: bool
) -> Password:
    """The User's current generation, or the next one if a rotation is due and its password could be delivered."""
    user = order.children.own(KORC_USER, "user", seen)
    if user is None:
        return Password(generation=1, mark="1")
    cause = _cause(order, account, live, user, seen)
    if cause is Cause.NONE:
        return _current_password(user)

    delayed = _current_password(user).model_copy(update={"delayed": True})
    if sweeping or blocking(decide_roles(order, account, seen)):
        return delayed
    if cause is Cause.SCHEDULED and (obstacle := _immutable_secret(order, account, seen)):
        return delayed.model_copy(update={"obstacle": obstacle})
    if preflight := decide_preflight(order, user, delayed.generation, seen):
        return delayed.model_copy(update={"preflight": preflight})
    return _next_password(user)


def reported_password(
    order: ServiceOrder, account: Account, live: AccountStatus, wanted: Password, state: ChildState, seen: Seen
) -> Password:
    """A scheduled generation is reported only with the write to the User, because it is no longer due afterwards."""
    user = order.children.own(KORC_USER, "user", seen)
    if user is not None and not applies(state) and _cause(order, account, live, user, seen) is Cause.SCHEDULED:
        return _current_password(user)
    return wanted


def _cause(order: ServiceOrder, account: Account, live: AccountStatus, user: Child, seen: Seen) -> Cause:
    if not passwords.applied_password(user):
        return Cause.NONE  # K-ORC may only record the first password that it reads
    if user.metadata.annotations.get(passwords.GENERATION) == "":
        return Cause.REQUESTED
    if passwords.unusable(order.children, user, delivery.consumer(order.ref), seen):
        return Cause.UNUSABLE
    if rotation.due(order, account, live, user, seen.now):
        return Cause.SCHEDULED
    return Cause.NONE


def _current_password(user: Child) -> Password:
    """Keeps the User's annotation as it is, because an emptied one is a request that has not been served."""
    generation = passwords.generation_of(user)
    return Password(generation=generation, mark=user.metadata.annotations.get(passwords.GENERATION, str(generation)))


def _next_password(user: Child) -> Password:
    generation = passwords.generation_of(user) + 1
    return Password(generation=generation, mark=str(generation))


def _immutable_secret(order: ServiceOrder, account: Account, seen: Seen) -> str:
    """Names a Secret of the delivery that cannot take another password. Empty if there is none."""
    if not account.delivers_password:
        return ""
    for body in (delivery.source_secret(order), delivery.consumer(order.ref)):
        secret = seen.of(body)
        if secret is not None and secret.immutable:
            return f"The scheduled password rotation waits, because {mention(body)} is immutable. Delete that Secret."
    return ""
