"""Translates an account's spec and status for the shared rules of rotation.

An account delivers its password, or an application credential. In the second case the password is *hidden*: only K-ORC
uses it, to make the credentials. `workflows.logins` has the rules for both.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from datetime import datetime
from typing import Any

from workflows.api.child import Child
from workflows.api.orders.keystoneservice import Account, AccountStatus
from workflows.api.rotation import Lifetime, Schedule, password_lifetime
from workflows.children.state import Phase
from workflows.declaration.references import Spec
from workflows.declaration.steps import NextRotation
from workflows.keystone.resync import record
from workflows.keystoneservice import manifests, reasons
from workflows.keystoneservice.delivering import delivery
from workflows.keystoneservice.manifests import ServiceOrder
from workflows.logins import schedule
from workflows.logins.condition import ConditionReasons
from workflows.logins.generations import CredentialTerms
from workflows.reconcile.naming import keystone_name_key
from workflows.reconcile.observed import Observed
from workflows.reconcile.times import jitter_fraction, parse_rfc3339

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
        return schedule.before_expiry(user, set_at)
    return schedule.next_rotation(account.schedule, user, set_at, status.scheduled_from)


def is_due(order: ServiceOrder, account: Account, status: AccountStatus, user: Child, now: datetime) -> bool:
    """True if the time of the password's next rotation has come."""
    if order.paused:
        return False
    if not status.next_password_rotation:
        # A newly enabled schedule is not due until `scheduled_from` has given it a start time.
        return False
    at = next_rotation(account, status, user)
    return schedule.is_due(order.children, user, at, status.password_generation, now)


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
    missing = {id_: "" for id_, assignment in by_id.items() if record.is_missing(assignment)}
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
