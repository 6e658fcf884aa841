"""Records when an order delivered a new credential, and decides when the pods with an earlier one are evicted.

The record is the status field `workloads`, so the evictions continue after a restart, and a finished check is not
repeated. An order has no record before its first delivery, after a restore, and if 0.10.0 wrote its status.
"""

import re
from collections.abc import Mapping
from datetime import datetime, timedelta
from typing import Any, Self

from pydantic import Field

from activities.api.kubernetes.kinds import MARIADB_DATABASE
from activities.api.kubernetes.meta import Model
from activities.api.orders.conditions import (
    READY,
    WORKLOADS_CURRENT,
    false_condition_types,
    is_reported_true,
    stored_condition,
)
from activities.api.orders.declaration import OrderKind
from activities.api.orders.rotation import Schedule, Time, application_credential_of, credential_of, whole_seconds
from activities.api.orders.verdict import Verdict
from activities.api.steps.payloads import Activity, ObservedOrder
from activities.api.text.times import parse_rfc3339, rfc3339
from activities.delivery.secret import DELIVERY_READY

FIELD = "workloads"
CURRENT = "NoReplacedCredentials"
EVICTING = "Evicting"
NOT_EVICTED = "PodsNotEvicted"
NOT_CHECKED = "PodsNotChecked"

_HEAD_START = timedelta(seconds=30)
"""If the previous credential no longer works, a tool such as Reloader has this long to begin its restart."""
_FIRST_ISSUE = timedelta(minutes=2)
"""A database credential has no number. One that is issued this soon after its order was created is the first."""
_RETRY = timedelta(minutes=1)
_CHECKED_IN_MESSAGE = re.compile(r"a credential from before (\S{20})")
"""0.10.0 has stored only this time, in the message of the condition."""


class Progress(Model):
    """The status field `workloads`. The CRDs describe its fields. `evict_at` is None once no stale pod is left."""

    credential: str
    previous_credential: str = ""
    delivered_at: Time
    stale_before: Time
    evict_at: Time | None = None
    stale_pods: int | None = None
    last_progress_at: Time | None = None
    not_evicted_pod: str = ""
    waiting_since: dict[str, Time] = Field(default_factory=dict)
    replica_sets: tuple[str, ...] = ()

    @classmethod
    def read(cls, status: Mapping[str, Any]) -> Self | None:
        stored = status.get(FIELD) or {}
        return cls.model_validate(stored) if {"credential", "deliveredAt", "staleBefore"} <= stored.keys() else None

    @property
    def fields(self) -> dict[str, Any]:
        return {FIELD: self.model_dump(mode="json", by_alias=True, exclude_defaults=True)}

    def changed(self, **fields: Any) -> Self:
        return self.model_copy(update=fields)

    def finished(self) -> Progress:
        return Progress(credential=self.credential, delivered_at=self.delivered_at, stale_before=self.stale_before)

    def is_due(self, now: datetime) -> bool:
        """True if the pods have to be listed. A first credential is checked at once, which usually saves a timer."""
        is_first_check = not self.previous_credential and self.stale_pods is None
        return self.evict_at is not None and (self.evict_at <= now or is_first_check)

    def verdict(self, reason: str, message: str) -> Verdict:
        """Returns the condition. `{}` in the message stands for the replaced credential."""
        message = message.replace("{}", f"a credential from before {rfc3339(self.stale_before)}", 1)
        return Verdict(type=WORKLOADS_CURRENT, status=reason == CURRENT, reason=reason, message=message)

    def unchecked(self, error: Exception, now: datetime) -> EvictionResult:
        verdict = self.verdict(NOT_CHECKED, f"Pods may still use {{}}, and cannot be checked or evicted: {error}")
        pause = min(max(_RETRY, (now - self.delivered_at) / 100), 10 * _RETRY)
        return EvictionResult(progress=self, verdict=verdict, again_at=now + pause)


class EvictionResult(Model):
    """The record and the condition `WorkloadsCurrent`, each None if it is unchanged, and the time of the next check.

    is_off  eviction is turned off or not permitted, so the condition is removed
    """

    progress: Progress | None = None
    verdict: Verdict | None = None
    again_at: datetime | None = None
    is_off: bool = False

    @property
    def fields(self) -> dict[str, Any]:
        return self.progress.fields if self.progress else {}


EVICT_PODS = Activity("evict_pods", EvictionResult)


def track(kind: OrderKind, order: ObservedOrder, fields: Mapping[str, Any], now: datetime) -> Progress | None:
    """Returns the record of an order whose steps have reported these status fields and a delivered credential."""
    stored, reported = Progress.read(order.status), _identity(order.status)
    current = order.model_copy(update={"status": {**order.status, **fields}})
    credential, now = _identity(current.status), whole_seconds(now)
    if not credential:
        # Keep a record if a service loses its account, because a later account replaces that credential.
        return stored and stored.finished().changed(credential="")
    if stored and stored.credential == credential:
        if stored.evict_at is None or stored.evict_at <= now:
            return stored
        # A revocation or an edit can shorten the grace period.
        return stored.changed(evict_at=min(stored.evict_at, max(_due_at(kind, current, stored), now)))
    was_delivered = reported == credential and not false_condition_types(order.status, kind.credential_conditions)
    previous = stored.credential if stored else reported or credential
    if was_delivered or previous == credential:
        return _recover(kind, current, now, was_reported=bool(reported), was_delivered=was_delivered)
    progress = Progress(credential=credential, previous_credential=previous, delivered_at=now, stale_before=now)
    due = _due_at(kind, current, progress)
    if stored and stored.evict_at and not stored.not_evicted_pod:
        # Some pods are still waiting for their turn, and have an even older credential.
        due = min(due, max(stored.evict_at, now + _HEAD_START))
    return progress.changed(evict_at=due)


def _identity(status: Mapping[str, Any]) -> str:
    """Returns a text that changes with the credential, or "". A database credential only has its time of issue."""
    dates = credential_of(status)
    issued = rfc3339(dates.last_rotation) if dates and dates.last_rotation else ""
    return application_credential_of(status).id or str((dates and dates.generation) or issued)


def _recover(
    kind: OrderKind, order: ObservedOrder, now: datetime, *, was_reported: bool, was_delivered: bool
) -> Progress:
    """Returns the record for a first credential, or for a status that has none of this credential."""
    status, created = order.status, order.created or now
    dates, replaced = credential_of(status), replaced_at(order.spec, status, None)
    issued = replaced or (dates and dates.last_rotation) or created
    is_first_lease = kind.resource == MARIADB_DATABASE and (not was_reported or issued < created + _FIRST_ISSUE)
    is_first = not replaced or is_first_lease
    delivered = max(issued, _last_change(status, DELIVERY_READY) or issued) if was_delivered else now
    # A pod that is applied together with its order starts just before `now`. Only a deleted order of the same name can
    # have delivered an earlier credential.
    stale_before = min(issued, created) if is_first or issued < created else delivered
    progress = Progress(credential=_identity(status), delivered_at=delivered, stale_before=stale_before)
    condition = stored_condition(status, WORKLOADS_CURRENT)
    match = _CHECKED_IN_MESSAGE.search(condition.get("message", ""))
    checked = parse_rfc3339(match[1]) if match else None
    if checked and checked >= min(issued, stale_before):
        began = _last_change(status, WORKLOADS_CURRENT) or now
        return progress.changed(evict_at=None if condition["status"] == "True" else min(max(began, delivered), now))
    if is_first and was_delivered:
        return progress
    progress = progress.changed(previous_credential=rfc3339(checked) if checked else "")
    return progress.changed(evict_at=_due_at(kind, order, progress))


def _due_at(kind: OrderKind, order: ObservedOrder, progress: Progress) -> datetime:
    """Returns the middle of the grace period, or a time soon after the delivery if there is none."""
    delivered = progress.delivered_at
    is_lease = kind.resource == MARIADB_DATABASE
    ends = _lease_end(kind, order, progress) if is_lease else min(grace_periods(order.status), default=None)
    if ends is None or ends <= delivered:
        return delivered + _HEAD_START
    return whole_seconds(delivered + (ends - delivered) / 2)


def _lease_end(kind: OrderKind, order: ObservedOrder, progress: Progress) -> datetime | None:
    """Returns when the previous database credential expires, or None if it has stopped working."""
    status = order.status
    lifetime, issued = kind.lifetime and kind.lifetime(order.spec, status), parse_rfc3339(progress.credential)
    if not (lifetime and issued):
        return None
    duration = lifetime.expires_at - issued
    previous = parse_rfc3339(progress.previous_credential)
    revoked_up_to = parse_rfc3339(status.get("credentialsRevokedUpTo") or "")
    if revoked_up_to and revoked_up_to >= (previous or issued - duration):
        return None
    if progress.evict_at is None and not is_reported_true(status, READY):
        # The record is new, and the order becomes Ready with this credential, so the previous one may not work.
        return None
    usual_end = issued + (lifetime.expires_at - lifetime.replace_at)
    return min(usual_end, min(previous, issued) + duration) if previous else usual_end


def _last_change(status: Mapping[str, Any], type_: str) -> datetime | None:
    return parse_rfc3339(stored_condition(status, type_).get("lastTransitionTime", ""))


def replaced_at(spec: Mapping[str, Any], status: Mapping[str, Any], created: datetime | None) -> datetime | None:
    """Returns when the credential was replaced, for a status without a record. For a first one, that is `created`."""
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
    # A vhost has this field at the top. A service has it after a switch to an application credential.
    password = parse_rfc3339((status.get("account") or status).get("previousPasswordDeleteAt") or "")
    return list(filter(None, (password, application.previous_delete_at, application.older_delete_at)))


def unevicted_pod(status: Mapping[str, Any]) -> str | None:
    """Returns the first pod that the status names as not evicted, "" if that is unknown, and else None."""
    if stored_condition(status, WORKLOADS_CURRENT).get("reason") not in (NOT_EVICTED, NOT_CHECKED):
        return None
    progress = Progress.read(status)
    return progress.not_evicted_pod if progress else ""
