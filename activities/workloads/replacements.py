"""When an order's credential was replaced, and when the pods that still have an earlier one are evicted.

Everything follows from the order's status. Its condition `WorkloadsCurrent` names the replacement that it is about, so
a finished check is not repeated, even after a restart.
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any

from activities.api.conditions import READY, WORKLOADS_CURRENT, stored_condition
from activities.api.declaration import OrderKind
from activities.api.kinds import MARIADB_DATABASE
from activities.api.meta import Model
from activities.api.payloads import Activity, ObservedOrder
from activities.api.rotation import Schedule, application_credential_of, credential_of
from activities.api.times import parse_rfc3339, rfc3339
from activities.api.verdict import Verdict
from activities.delivery.secret import DELIVERY_READY

CURRENT = "NoReplacedCredentials"
EVICTING = "Evicting"
NOT_EVICTED = "PodsNotEvicted"
NOT_CHECKED = "PodsNotChecked"

HEAD_START = timedelta(minutes=5)
"""If the previous credential no longer works, a tool such as Reloader has this long to restart the pods."""
_FIRST_ISSUE = timedelta(minutes=2)
"""A database credential has no number. One that is issued this soon after its order was created is the first."""
_USUAL_DELIVERY = timedelta(minutes=1)
_RETRY = timedelta(minutes=1)
_REPLACED = re.compile(r"a credential from before (\S{20})")
_POD = re.compile(r"Pod ([-.a-z0-9]{1,253}) ")


class EvictionResult(Model):
    """The condition `WorkloadsCurrent`, or None to leave it unchanged, and the time of the next check.

    is_off  eviction is turned off or not permitted, so the condition is removed
    """

    verdict: Verdict | None = None
    again_at: datetime | None = None
    is_off: bool = False


EVICT_PODS = Activity("evict_pods", EvictionResult)


def replaced_at(spec: Mapping[str, Any], status: Mapping[str, Any], created: datetime | None) -> datetime | None:
    """Returns when the order's credential was last replaced, or None if it has no credential.

    For the first one, it returns `created`, because that can only have replaced the credential of a deleted order.
    """
    application = application_credential_of(status)
    account = spec.get("account")
    if account and application.previous_delete_at and not application.id:
        # The service switched from an application credential back to its password when the grace period started.
        return application.previous_delete_at - Schedule.model_validate(account.get("rotation") or {}).grace_period
    if account and application.id and status.get("observedGeneration", 1) > 1:
        # After an edit, even the first application credential of a service may have replaced its password.
        return application.last_rotation
    dates = credential_of(status)
    if dates is None:
        return None
    return created if dates.generation == 1 else dates.last_rotation


def grace_periods(status: Mapping[str, Any]) -> list[datetime]:
    """Returns the ends of the running grace periods of a credential in Keystone or RabbitMQ."""
    application = application_credential_of(status)
    # A password has a grace period only after a service has switched to an application credential.
    password = parse_rfc3339((status.get("account") or {}).get("previousPasswordDeleteAt") or "")
    return list(filter(None, (password, application.previous_delete_at, application.older_delete_at)))


@dataclass(frozen=True)
class Replacement:
    """The latest replacement of a credential, whose pods are not known to have the new one yet.

    grace_ends  when the first of the replaced credentials stops working, or None if it has already
    began_at    set if pods are already being evicted for it
    """

    at: datetime
    grace_ends: datetime | None
    began_at: datetime | None = None

    def due_at(self, written: datetime | None = None) -> datetime:
        """Returns when the evictions begin. `written` is when the Secret last changed."""
        if self.began_at:
            return self.at
        delivered = max(self.at, written or self.at)
        if self.grace_ends is None or self.grace_ends <= delivered:
            return delivered + HEAD_START
        return delivered + (self.grace_ends - delivered) / 2

    def verdict(self, reason: str, message: str) -> Verdict:
        """Returns the condition. `{}` in the message becomes the words by which it is recognized later."""
        message = message.replace("{}", f"a credential from before {rfc3339(self.at)}", 1)
        return Verdict(type=WORKLOADS_CURRENT, status=reason == CURRENT, reason=reason, message=message)

    def unchecked(self, error: Exception, now: datetime) -> EvictionResult:
        verdict = self.verdict(NOT_CHECKED, f"Pods may still use {{}}, and cannot be checked or evicted: {error}")
        return EvictionResult(verdict=verdict, again_at=now + min(max(_RETRY, (now - self.at) / 100), 10 * _RETRY))


def pending_replacement(kind: OrderKind, order: ObservedOrder, now: datetime) -> Replacement | None:
    """Returns the replacement for which pods have to be checked, if any. The order's credential must be delivered."""
    status = order.status
    at = replaced_at(order.spec, status, None) if order.evicts and kind.delivers_secret else None
    if at is None:
        return None
    condition = stored_condition(status, WORKLOADS_CURRENT)
    match = _REPLACED.search(condition.get("message", ""))
    checked = parse_rfc3339(match[1]) if match else None
    if checked and checked > at:
        # The status is forged, or comes from a backup.
        checked = None
    is_this = checked == at.replace(microsecond=0)
    if is_this and condition.get("status") == "True":
        return None
    if is_this and condition.get("reason") in (EVICTING, NOT_EVICTED):
        began_at = parse_rfc3339(condition.get("lastTransitionTime", "")) or at
        return Replacement(at, None, began_at if at <= began_at <= now else at)
    if kind.resource != MARIADB_DATABASE:
        return Replacement(at, min(grace_periods(status), default=None))
    return _replaced_lease(kind, order, at, None if is_this else checked, now)


def _replaced_lease(
    kind: OrderKind, order: ObservedOrder, at: datetime, previous: datetime | None, now: datetime
) -> Replacement | None:
    """A database credential has a fixed lifetime. `previous` is when the replaced one was issued, if that is known."""
    lifetime = kind.lifetime(order.spec, order.status) if kind.lifetime else None
    if lifetime is None:
        return None
    duration = lifetime.expires_at - at
    revoked_up_to = parse_rfc3339(order.status.get("credentialsRevokedUpTo") or "")
    if revoked_up_to and revoked_up_to >= (previous or at - duration):
        return Replacement(at, None)
    if order.created and at - order.created < _FIRST_ISSUE:
        return None
    if order.created and at - order.created < duration:
        previous = previous or order.created
    ready = stored_condition(order.status, READY)
    ready_since = parse_rfc3339(ready.get("lastTransitionTime", "")) if ready.get("status") == "True" else now
    if ready_since and at <= ready_since < at + _FIRST_ISSUE:
        # The order became Ready with this credential, so the previous one had stopped working.
        return Replacement(at, None)
    usual_end = at + (lifetime.expires_at - lifetime.replace_at)
    return Replacement(at, min(usual_end, previous + duration) if previous else usual_end)


def delivered_by(replacement: Replacement, status: Mapping[str, Any]) -> datetime:
    """Returns the latest time at which the Secret can have received the new credential, given that it has it."""
    recovered = parse_rfc3339(stored_condition(status, DELIVERY_READY).get("lastTransitionTime", ""))
    return max(replacement.at + _USUAL_DELIVERY, recovered or replacement.at)


def unevicted_pod(status: Mapping[str, Any]) -> str | None:
    """Returns the first pod that the status names as not evicted, "" if pods cannot be checked, and else None."""
    condition = stored_condition(status, WORKLOADS_CURRENT)
    if condition.get("reason") not in (NOT_EVICTED, NOT_CHECKED):
        return None
    match = _POD.match(str(condition.get("message")))
    return match[1] if match else ""
