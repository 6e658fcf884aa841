"""Decides which generation of its password an account is to have. `workflows.logins.schedule` says when one is due.

A new password ends the old one at once. So a rotation waits until the new password can be delivered. The last test of
that is the *preflight*: External Secrets has to fetch the current password from OpenBao once more.
`workflows.delivery.external_secrets` explains how that fetch is requested and recognised.
"""

from __future__ import annotations

from dataclasses import dataclass, replace

from workflows.api.child import Child
from workflows.api.kinds import KORC_USER
from workflows.api.meta import is_condition_true
from workflows.api.orders.keystoneservice import Account, AccountStatus
from workflows.children.state import worst_unready_state
from workflows.delivery.external_secrets import preflight, ready_detail
from workflows.keystoneservice import reasons
from workflows.keystoneservice.accounts import rotation
from workflows.keystoneservice.accounts.previous_password import decide_previous_password
from workflows.keystoneservice.accounts.roles import decide_roles
from workflows.keystoneservice.delivering import delivery
from workflows.keystoneservice.manifests import ServiceOrder
from workflows.logins import passwords
from workflows.logins.schedule import RotationCause, delay_until_writable, is_revoked, rotation_cause
from workflows.reconcile.decision import Decision, Write, annotate
from workflows.reconcile.observed import Body, Observed, mention
from workflows.reconcile.verdict import not_ready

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
        scheduled=ends_previous or rotation.is_due(order, account, status, user, observed.now),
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
