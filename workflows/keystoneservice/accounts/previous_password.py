"""Decides when a password ends that an account delivered before it switched to application credentials.

K-ORC still needs a password to create the credentials, so the *previous password* ends by being replaced with a hidden
one. Its grace period starts once the delivered Secret no longer contains it, and `rotate --now` skips that period.

Every password counts as delivered unless its Secret proves otherwise with the annotation `HIDDEN`. That proof lasts for
one more edit of the spec, and the step renews it after each. After two unseen edits, the spec may have declared a
password in between, which an earlier release could have delivered after a rollback.
"""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime

from workflows.api.child import Child
from workflows.api.kinds import KORC_USER, SECRET
from workflows.api.orders.keystoneservice import Account, AccountStatus
from workflows.api.rotation import CredentialStatus, whole_seconds
from workflows.children.manifests import read_revoked_generation
from workflows.keystone.teardown.users_login import LOGIN
from workflows.keystoneservice import legacy
from workflows.keystoneservice.delivering import delivery
from workflows.keystoneservice.manifests import ServiceOrder
from workflows.logins import passwords
from workflows.logins.passwords import HIDDEN
from workflows.reconcile.decision import Write, annotate
from workflows.reconcile.observed import Observed, reference_to
from workflows.reconcile.times import rfc3339


@dataclass(frozen=True, kw_only=True)
class PreviousPassword:
    """A password that Keystone still accepts, although the account now delivers application credentials.

    generation  None if there is no such password
    delete_at   the end of its grace period, or None if that has not started
    is_due      the password has to be replaced now
    writes      the renewal of `HIDDEN` on a password that was never delivered
    """

    generation: int | None = None
    delete_at: datetime | None = None
    is_due: bool = False
    writes: tuple[Write, ...] = ()


def annotations_of_new_secret(order: ServiceOrder, account: Account) -> dict[str, str]:
    return {} if account.delivers_password else {HIDDEN: _spec_version(order, order.generation)}


def needs_consumer_secret(order: ServiceOrder, account: Account, observed: Observed) -> bool:
    """True if the step has to read the consumer Secret for `decide_previous_password`."""
    secret = _current_secret(order, observed)
    return not account.delivers_password and secret is not None and not _is_marked_hidden(order, secret)


def decide_previous_password(
    order: ServiceOrder, account: Account, status: AccountStatus, observed: Observed
) -> PreviousPassword:
    """Returns the account's previous password and the end of its grace period, if it has one."""
    user = order.children.find_owned(KORC_USER, "user", observed)
    secret = _current_secret(order, observed)
    if account.delivers_password or user is None or secret is None:
        return PreviousPassword()

    generation = passwords.generation_of(user)
    is_hidden = _is_hidden(order, status, generation, secret, observed)
    version = _spec_version(order, order.generation)
    writes: tuple[Write, ...] = ()
    if is_hidden and secret.metadata.annotations.get(HIDDEN) != version:
        writes = (annotate(reference_to(secret), HIDDEN, version),)

    if not passwords.is_current_applied(order.children, user):
        # Keystone may still have the password that the status reports.
        return PreviousPassword(
            generation=status.previous_password_generation, delete_at=status.previous_password_delete_at, writes=writes
        )
    if is_hidden:
        return PreviousPassword(writes=writes)
    if _may_be_in_consumer_secret(order, secret, observed):
        # Clients have no application credential to switch to yet.
        return PreviousPassword(generation=generation)

    delete_at = end_of_grace(account, observed.now)
    if status.previous_password_generation == generation and status.previous_password_delete_at:
        # A shortened `gracePeriod` applies to the running period too, but a longer one does not.
        delete_at = min(delete_at, status.previous_password_delete_at)
    has_ended = delete_at <= observed.now or _is_revocation_requested(order, status, observed)
    return PreviousPassword(generation=generation, delete_at=delete_at, is_due=has_ended and not order.paused)


def end_of_grace(account: Account, start: datetime) -> datetime:
    return whole_seconds(start + account.rotation.grace_period)


def describe(delete_at: datetime) -> str:
    return f"Any password that the Secret contained earlier will be revoked at {rfc3339(delete_at)}."


def _current_secret(order: ServiceOrder, observed: Observed) -> Child | None:
    user = order.children.find_owned(KORC_USER, "user", observed)
    if user is None:
        return None
    return order.children.find_owned(SECRET, f"{passwords.STEM}{passwords.generation_of(user)}", observed)


def _spec_version(order: ServiceOrder, generation: int) -> str:
    return f"{order.uid}/{generation}"


def _is_marked_hidden(order: ServiceOrder, secret: Child) -> bool:
    recent = (_spec_version(order, order.generation), _spec_version(order, order.generation - 1))
    return secret.metadata.annotations.get(HIDDEN) in recent


def _is_hidden(order: ServiceOrder, status: AccountStatus, generation: int, secret: Child, observed: Observed) -> bool:
    """True if the password in `secret` has never been delivered. The spec must declare application credentials."""
    if _is_marked_hidden(order, secret):
        return True
    if status.previous_password_generation == generation or _may_be_in_consumer_secret(order, secret, observed):
        return False
    # `revoke --undo` does not read the order, so it cannot mark its password. No step has reported that password yet.
    is_new = status.password_generation is not None and status.password_generation < generation
    if is_new and passwords.MADE_BY_UNDO in secret.metadata.annotations:
        return True
    return HIDDEN not in secret.metadata.annotations and legacy.has_always_delivered_credentials(order, observed)


def _may_be_in_consumer_secret(order: ServiceOrder, secret: Child, observed: Observed) -> bool:
    reference = delivery.consumer_secret_reference(order.ref)
    if not observed.has_read(reference):
        return True
    consumer = observed.get(reference)
    return consumer is not None and consumer.data.get("password") == secret.data.get("password")


def _is_revocation_requested(order: ServiceOrder, status: AccountStatus, observed: Observed) -> bool:
    """True during a `rotate --now`, which the status confirms only once the previous password is replaced."""
    credential = status.application_credential or CredentialStatus()
    requested = read_revoked_generation(order.children.find_owned(SECRET, LOGIN, observed))
    return requested > (credential.revoked_generation or 0)
