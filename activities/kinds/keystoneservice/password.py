"""Decides on an account's password and its rotation."""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Any

from activities.api.children.manifests import read_revoked_generation
from activities.api.children.model import Child
from activities.api.children.naming import keystone_name_key
from activities.api.children.state import Phase, worst_unready_state
from activities.api.kubernetes.kinds import KORC_USER, SECRET
from activities.api.kubernetes.meta import is_condition_true
from activities.api.orders.declaration import NextRotation
from activities.api.orders.references import Spec
from activities.api.orders.rotation import CredentialStatus, Lifetime, Schedule, password_lifetime, whole_seconds
from activities.api.orders.verdict import not_ready
from activities.api.specs.keystoneservice import Account, AccountStatus
from activities.api.steps.decision import Body, Decision, Observed, Write, annotate, mention, reference_to
from activities.api.text.times import jitter_fraction, parse_rfc3339, rfc3339
from activities.delivery.backup import preflight, ready_detail
from activities.keystone.deletion.choice_of_login import LOGIN
from activities.keystone.logins import passwords
from activities.keystone.logins.condition import ConditionReasons
from activities.keystone.logins.generations import CredentialTerms
from activities.keystone.logins.passwords import HIDDEN, RotationCause, delay_until_writable, is_revoked, rotation_cause
from activities.keystone.lookups import findings
from activities.kinds.keystoneservice import delivery, legacy, manifests, reasons
from activities.kinds.keystoneservice.manifests import ServiceOrder
from activities.kinds.keystoneservice.roles import decide_roles

# -- rotation ----------------------------------------------------------------------------------------------------------
# Translates an account's spec and status for the shared rules of rotation.
#
# An account delivers its password, or an application credential. In the second case the password is *hidden*: only
# K-ORC uses it, to make the credentials. `activities.keystone.logins` has the rules for both.

REPORTING = ConditionReasons(
    reasons.ACCOUNT_READY,
    {
        Phase.REFUSED: reasons.ACCOUNT_ERROR,
        Phase.FAILED: reasons.ACCOUNT_FAILED,
        Phase.WAITING: reasons.WAITING_FOR_ACCOUNT,
        Phase.READY: reasons.ACCOUNT_PROVISIONED,
    },
)


def scheduled_from(order: ServiceOrder, account: Account, status: AccountStatus, now: datetime) -> datetime | None:
    """Returns the time from which the first interval counts, for an account that existed before it had a schedule."""
    interval = account.password_schedule.interval
    if not interval or not status.password_generation:
        return None
    if status.next_password_rotation:
        # The schedule is already running, so keep its start time.
        return status.scheduled_from
    # Start each order at a different point in the interval, so that accounts do not all rotate at once.
    return now - interval * jitter_fraction(order.uid)


def next_rotation(account: Account, status: AccountStatus, user: Child) -> datetime | None:
    """Returns the time at which the password is to be replaced, or None if it stays."""
    if status.last_password_rotation:
        set_at: datetime | None = datetime.fromisoformat(status.last_password_rotation)
    else:
        set_at = user.metadata.creation_timestamp
    if not account.delivers_password:
        # Only K-ORC uses this password. It has no schedule, but must be rotated before Keystone expires it.
        return passwords.before_expiry(user, set_at)
    return passwords.next_rotation(account.schedule, user, set_at, status.scheduled_from)


def is_due(order: ServiceOrder, account: Account, status: AccountStatus, user: Child, now: datetime) -> bool:
    """True if the time of the password's next rotation has come."""
    if order.paused:
        return False
    if not status.next_password_rotation:
        # A newly enabled schedule is not due until `scheduled_from` has given it a start time.
        return False
    at = next_rotation(account, status, user)
    return passwords.is_due(order.children, user, at, status.password_generation, now)


def credential_terms(order: ServiceOrder, account: Account, status: AccountStatus) -> CredentialTerms:
    """Describes the application credentials that the account is to have."""
    # Keystone fixes a credential's roles at creation. Include them in `scope`, so that changing the roles replaces the
    # credential.
    roles = sorted(map(keystone_name_key, manifests.roles(account)))
    return CredentialTerms(
        children=order.children,
        title=f"{order.ref.kind} {order.ref.key}",
        order_id=order.ref.workflow_id,
        user_order_id=order.ref.workflow_id,
        holder=f"user {account.effective_user(order.ref.name)!r} on project {account.project.name!r}",
        user_ref=order.children.name("user"),
        scope=(status.user_id, status.project_id, *roles),
        delivered_secret=delivery.consumer_secret_reference(order.ref),
        schedule=account.schedule,
        paused=order.paused,
    )


def with_granted_roles(
    terms: CredentialTerms, order: ServiceOrder, account: Account, observed: Observed
) -> CredentialTerms:
    """Adds the ids of the account's roles, so that a role that was recreated under its name causes a rotation."""
    assignments = (observed.get(manifests.assignment(order, role)) for role in manifests.roles(account))
    by_id = {live.status.resource.get("roleID", ""): live for live in assignments if live is not None}
    missing = {id_: "" for id_, assignment in by_id.items() if findings.is_missing(assignment)}
    return replace(terms, roles=frozenset(by_id).difference(missing, [""]), missing_roles=missing)


def lifetime(spec: Spec, status: Mapping[str, Any]) -> Lifetime | None:
    """Returns the lifetime of the delivered password or application credential, or None if it does not expire.

    The status decides which of the two is delivered, because a frozen order does not follow a new `credentialType`.
    """
    account = AccountStatus.model_validate(status.get("account") or {})
    credential = account.application_credential
    if credential is not None and (credential.id or credential.delivered_expires_at):
        declared = spec.get("account") or {}
        return credential.lifetime(Schedule.model_validate(declared.get("rotation") or {}))
    return password_lifetime(parse_rfc3339(account.password_expires_at or ""), account.next_password_rotation)


def next_rotation_from_status(_spec: Spec, status: Mapping[str, Any]) -> NextRotation:
    """Returns the times in the status at which the password and the application credential are rotated next."""
    account = status.get("account") or {}
    credential = account.get("applicationCredential") or {}
    return NextRotation(
        (account.get("nextPasswordRotation"), credential.get("nextRotation"), account.get("previousPasswordDeleteAt")),
        grace_ends=credential.get("previousCredentialDeleteAt"),
    )


# -- previous password -------------------------------------------------------------------------------------------------
# Decides when a password ends that an account delivered before it switched to application credentials.
#
# K-ORC still needs a password to create the credentials, so the *previous password* ends by being replaced with a
# hidden one. Its grace period starts once the delivered Secret no longer contains it, and `rotate --now` skips that
# period.
#
# Every password counts as delivered unless its Secret proves otherwise with the annotation `HIDDEN`. That proof lasts
# for one more edit of the spec, and the step renews it after each. After two unseen edits, the spec may have declared a
# password in between, which an earlier release could have delivered after a rollback.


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


# -- generations -------------------------------------------------------------------------------------------------------
# Decides which generation of its password an account is to have. `activities.keystone.logins.passwords` says when one
# is due.
#
# A new password ends the old one at once. So a rotation waits until the new password can be delivered. The last test of
# that is the *preflight*: External Secrets has to fetch the current password from OpenBao once more.
# `activities.delivery.backup` explains how that fetch is requested and recognised.

_RETRY_SECONDS = 5
"""Shorter than the poll interval, so each poll repeats a failed fetch. External Secrets would back off for minutes."""
_NOT_FETCHED = " (External Secrets has not synced yet)"


@dataclass(frozen=True, kw_only=True)
class DesiredPassword:
    """The password that the User is to refer to.

    annotation  the value for the User's annotation `passwords.GENERATION`
    cause       why a new password is needed, whether or not it can be made now
    is_delayed  a new password is needed, but has to wait, so `generation` is still the current one
    preflight   the condition and the writes while it waits for the preflight
    obstacle    the message while a rotation waits for a Secret that cannot be written. The account stays Ready
    """

    generation: int
    annotation: str
    cause: RotationCause = RotationCause.NONE
    is_delayed: bool = False
    preflight: Decision | None = None
    obstacle: str = ""


def desired_password(
    order: ServiceOrder,
    account: Account,
    status: AccountStatus,
    observed: Observed,
    *,
    is_sweeping: bool,
    dry_run_error: str = "",
) -> DesiredPassword:
    """Returns the User's current generation, or the next one if it is needed and could be delivered.

    is_sweeping    undeclared children are still being removed
    dry_run_error  why a dry run could not write the next password to a Secret, or empty
    """
    user = order.children.find_owned(KORC_USER, "user", observed)
    if user is None:
        # A new account starts with password generation 1.
        return DesiredPassword(generation=1, annotation="1")

    generation = passwords.generation_of(user)
    ends_previous = decide_previous_password(order, account, status, observed).is_due
    cause = rotation_cause(
        order.children,
        user,
        delivery.consumer_secret_reference(order.ref),
        observed,
        requested=is_rotation_requested(user),
        scheduled=ends_previous or is_due(order, account, status, user, observed.now),
    )
    # An empty annotation is a request for a rotation, so keep it empty until the rotation actually starts.
    annotation = user.metadata.annotations.get(passwords.GENERATION, str(generation))
    current = DesiredPassword(generation=generation, annotation=annotation, cause=cause)
    if cause is RotationCause.NONE:
        return current

    successor = DesiredPassword(generation=generation + 1, annotation=str(generation + 1), cause=cause)
    if ends_previous:
        # Clients no longer get a password, so there is no delivery to wait for.
        return successor

    # A new password invalidates the old one immediately, so delay the rotation while anything would block its delivery.
    delayed = replace(current, is_delayed=True)
    if is_sweeping or worst_unready_state(decide_roles(order, account, observed)):
        # AccountReady is False in these cases, so the workflow would skip the delivery of a new password.
        return delayed
    secret = observed.get(delivery.password_secret(order, generation))
    if secret is None or cause is RotationCause.UNUSABLE or passwords.has_expired(user, observed.now):
        # The current password is lost, untrusted or expired, so waiting would protect nothing.
        return successor
    if delay := delay_until_writable(dry_run_error):
        if is_revoked(user):
            # `rotate --now` does not wait. Skip the preflight too, because it needs a writable Secret.
            return successor
        return replace(delayed, obstacle=f"The {delay.describe(scheduled=cause is RotationCause.SCHEDULED)}.")
    if unfinished := _decide_preflight(order, user, secret, observed):
        # Delay the rotation until the test sync succeeds, because OpenBao or External Secrets may be down.
        return replace(delayed, preflight=unfinished)
    return successor


def is_rotation_requested(user: Child) -> bool:
    """True if a person or `rotate` has asked for a new password, by emptying the annotation `passwords.GENERATION`."""
    return user.metadata.annotations.get(passwords.GENERATION) == ""


def preflight_objects(order: ServiceOrder, generation: int) -> tuple[Body, ...]:
    """Returns the objects that the step has to read before it replaces this generation's password."""
    return (
        delivery.password_secret(order, generation),
        *delivery.sync_object_references(order.ref),
        delivery.consumer_secret_reference(order.ref),
        delivery.source_secret(order),
    )


def fetch_has_failed(order: ServiceOrder, observed: Observed) -> bool:
    """True if the ExternalSecret was read and is not Ready."""
    external_secret = observed.get(delivery.external_reference(order.ref))
    return external_secret is not None and not is_condition_true(external_secret.status.conditions, "Ready")


def _decide_preflight(order: ServiceOrder, user: Child, current: Child, observed: Observed) -> Decision | None:
    """Makes External Secrets fetch the `current` password once more, and returns the False condition until it has.

    It returns None once that fetch has succeeded, or if clients have no working password to lose.
    """
    fetch = delivery.external_reference(order.ref)
    if not observed.has_read(fetch):
        # The rotation request arrived during this step, so the ExternalSecret was not read. The next reconciliation
        # reads it.
        return _wait_for_sync(fetch, "")
    external_secret = observed.get(fetch)
    if external_secret is None or not order.marks.owns(external_secret.metadata):
        # Skip the preflight, because the order has no ExternalSecret to test.
        return None
    delivered = observed.get(delivery.consumer_secret_reference(order.ref))
    if delivered is None or delivered.data.get("password") != current.data.get("password"):
        # Skip the preflight: clients do not have the current password, so a rotation cannot break them.
        return None

    check = preflight(fetch, external_secret, passwords.password_identifier(user), observed.now)
    if check.age is None:
        # No test sync has been requested for this password yet, so request one.
        return _wait_for_sync(fetch, _NOT_FETCHED, check.request)
    if fetch_has_failed(order, observed):
        if check.age < _RETRY_SECONDS:
            return _wait_for_sync(fetch, ready_detail(external_secret))
        return _wait_for_sync(fetch, ready_detail(external_secret), *_push_again(order, observed), check.request)
    if check.pending:
        return _wait_for_sync(fetch, _NOT_FETCHED, linger=True)
    if not check.passed:
        # The last successful sync is too old to show that OpenBao is up, so request another.
        return _wait_for_sync(fetch, _NOT_FETCHED, check.request)
    return None


def _push_again(order: ServiceOrder, observed: Observed) -> tuple[Write, ...]:
    """Makes External Secrets repeat the push, because a fetch also fails if OpenBao has lost its copy."""
    push = delivery.push_reference(order.ref)
    push_secret = observed.get(push)
    if push_secret is None or not order.marks.owns(push_secret.metadata):
        return ()
    return (annotate(push, delivery.PUSH_AGAIN, str(int(observed.now.timestamp()))),)


def _wait_for_sync(external_secret: Body, detail: str, *writes: Write, linger: bool = False) -> Decision:
    message = (
        f"The rotation waits until {mention(external_secret)} has synced from OpenBao again{detail}. The old password"
        " stays valid until then."
    )
    verdict = not_ready(reasons.ACCOUNT_READY, reasons.WAITING_FOR_ACCOUNT, message)
    return Decision(verdict=verdict, writes=writes, linger=linger)
