"""The schedule of an account's password, and the account's input for `workflows.logins.credentials`."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from datetime import datetime
from typing import Any

from workflows.api.child import Child
from workflows.api.orders.keystoneservice import Account, AccountStatus
from workflows.api.requests import LiveCredential
from workflows.api.rotation import CredentialStatus
from workflows.children.state import Phase
from workflows.declaration.references import Spec
from workflows.declaration.steps import NextRotation
from workflows.keystoneservice import delivery, manifests, reasons
from workflows.keystoneservice.manifests import ServiceOrder
from workflows.logins import passwords
from workflows.logins.condition import Reporting
from workflows.logins.generations import Series
from workflows.reconcile.naming import keystone_name_key
from workflows.reconcile.payloads import StepInput
from workflows.reconcile.times import share

REPORTING = Reporting(
    reasons.ACCOUNT_READY,
    {
        Phase.REFUSED: reasons.ACCOUNT_ERROR,
        Phase.FAILED: reasons.ACCOUNT_FAILED,
        Phase.WAITING: reasons.WAITING_FOR_ACCOUNT,
        Phase.READY: reasons.ACCOUNT_PROVISIONED,
    },
)


def scheduled_from(order: ServiceOrder, account: Account, live: AccountStatus, now: datetime) -> datetime | None:
    """The start of the first interval of an account that existed before its schedule.

    It lies in the past by a share of the interval that depends on the order, so an upgrade does not rotate all at once.
    """
    interval = account.password_schedule.interval
    if not interval or not live.password_generation:
        return None
    return live.scheduled_from if live.next_password_rotation else now - interval * share(order.uid)


def next_rotation(account: Account, status: AccountStatus, user: Child) -> datetime | None:
    """The schedule's time, or earlier if Keystone lets the password expire. A hidden password needs no schedule."""
    rotated = status.last_password_rotation
    last = datetime.fromisoformat(rotated) if rotated else user.metadata.creation_timestamp
    times = [account.password_schedule.after(status.scheduled_from or last)]
    if account.schedule.interval or not account.delivers_password:
        times.append(passwords.before_expiry(user, last))
    return min(filter(None, times), default=None)


def due(order: ServiceOrder, account: Account, live: AccountStatus, user: Child, now: datetime) -> bool:
    """True if the schedule wants a new password. The times of a status that lags behind the User do not count."""
    current, at = passwords.generation_of(user), next_rotation(account, live, user)
    settled = live.password_generation == current and passwords.is_applied(order.children, user, current)
    return settled and not order.paused and bool(live.next_password_rotation) and at is not None and at <= now


def has_credentials(inputs: StepInput) -> bool:
    """True if the account declares application credentials, or still has some."""
    declared, status = (each.get("account") or {} for each in (inputs.order.spec, inputs.order.status))
    return declared.get("credentialType") == "ApplicationCredential" or "applicationCredential" in status


def series(order: ServiceOrder, account: Account, status: AccountStatus) -> Series:
    """Keystone fixes a credential's roles at its creation, so other roles need another credential."""
    return Series(
        children=order.children,
        title=f"{order.ref.kind} {order.ref.key}",
        holder=f"user {account.effective_user(order.ref.name)!r} on project {account.project.name!r}",
        user_ref=order.children.name("user"),
        scope=(status.user_id, status.project_id, *sorted(map(keystone_name_key, manifests.roles(account)))),
        delivered=delivery.consumer(order.ref),
        schedule=account.schedule,
        paused=order.paused,
    )


def live_credential(spec: Spec, status: Mapping[str, Any]) -> LiveCredential:
    """The credential that the account delivers. Generations begin again with a new account, or another type."""
    account = AccountStatus.model_validate(status.get("account") or {})
    if (spec.get("account") or {}).get("credentialType") == "ApplicationCredential":
        credential = account.application_credential or CredentialStatus()
        return replace(credential.live(), id=credential.id or "")
    generation = account.password_generation or 0
    # The status has a generation before Keystone has it, and keeps application credentials until they are revoked.
    is_applied = any(
        each.get("type") == reasons.ACCOUNT_READY and each.get("status") == "True"
        for each in status.get("conditions") or ()
    )
    has_ended = is_applied and account.application_credential is None
    revoked = generation - 1 if has_ended else 0
    return LiveCredential(generation=generation, id=account.user_id, revoked=revoked, caveat=passwords.SURVIVORS)


def announced(_spec: Spec, status: Mapping[str, Any]) -> NextRotation:
    account = status.get("account") or {}
    credential = account.get("applicationCredential") or {}
    return NextRotation((account.get("nextPasswordRotation"), credential.get("nextRotation")))
