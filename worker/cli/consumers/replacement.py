"""Reads from an order's status when its credential was last replaced, and how long an earlier one can work."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import UTC, datetime

from worker.cli.cluster.orders import Order, format_time_with_distance
from worker.cli.cluster.rotations import credential_of
from workflows.api.kinds import MARIADB_DATABASE, RABBITMQ_VHOST
from workflows.api.orders.rabbitmqvhost import CONNECTED_USERS, users_from_status
from workflows.api.rotation import Schedule, application_credential_of
from workflows.declaration.kind import OrderKind
from workflows.reconcile.times import parse_rfc3339


@dataclass(frozen=True)
class Deadline:
    """When a replaced credential stops working, as a time and in words. `at` is None if no such time lies ahead."""

    at: datetime | None
    text: str


_ENDED = Deadline(None, "no longer works")
_WHILE_CONNECTED = "a scheduled rotation keeps it until its last connection closes"


def replaced_at(order: Order) -> datetime | None:
    """Returns when the order's credential was last replaced, or None if it has no credential."""
    application = application_credential_of(order.status)
    account = order.spec.get("account")
    if account and application.previous_delete_at and not application.id:
        # The service switched from an application credential back to its password when the grace period started.
        return application.previous_delete_at - Schedule.model_validate(account.get("rotation") or {}).grace_period
    if account and application.id and order.status.get("observedGeneration", 1) > 1:
        # After an edit, even the first application credential of a service may have replaced its password.
        return application.last_rotation
    dates = credential_of(order.status)
    if dates is None:
        return None
    # For the first credential, use the order's creation time: it can only have replaced the credential of a deleted
    # order with the same name.
    return order.created if dates.generation == 1 else dates.last_rotation


def deadline(order: Order, kind: OrderKind, started: datetime) -> Deadline:
    """Returns the deadline of the replaced credential that a container received at `started`."""
    if order.kind == MARIADB_DATABASE.kind:
        return _lease_deadline(order, kind, started)
    if order.kind == RABBITMQ_VHOST.kind:
        return _broker_user_deadline(order)
    # A password has a grace period only after a service has switched to an application credential.
    password_ends = parse_rfc3339((order.status.get("account") or {}).get("previousPasswordDeleteAt") or "")
    credential_ends = application_credential_of(order.status).previous_delete_at
    return _deadline_at(max(filter(None, (password_ends, credential_ends)), default=None))


def _broker_user_deadline(order: Order) -> Deadline:
    if grace_ends := users_from_status(order.status).previous_delete_at:
        when = format_time_with_distance(grace_ends)
        return Deadline(grace_ends, f"can stop working at {when} or earlier, but {_WHILE_CONNECTED}")
    if order.status.get(CONNECTED_USERS):
        return Deadline(None, f"is past its grace period, but {_WHILE_CONNECTED}")
    return _ENDED


def _lease_deadline(order: Order, kind: OrderKind, started: datetime) -> Deadline:
    """A database credential has a fixed lifetime, which began at an unknown time before the container started."""
    lifetime = kind.lifetime(order.spec, order.status) if kind.lifetime else None
    assert lifetime is not None, "every issued database credential expires"
    duration = lifetime.expires_at - datetime.fromisoformat(order.status["credentialsRefreshedAt"])
    revoked_up_to = parse_rfc3339(order.status.get("credentialsRevokedUpTo") or "")
    if revoked_up_to and started <= revoked_up_to:
        return _ENDED
    if revoked_up_to and started < revoked_up_to + duration:
        return _deadline_at(started + duration, ", and `rotate --now` may have revoked it already")
    if order.created and started < order.created:
        return _deadline_at(
            started + duration, ", and was revoked already if an earlier order of this name was deleted"
        )
    return _deadline_at(started + duration, ", or up to a day earlier if it was already old when the container started")


def _deadline_at(time: datetime | None, remark: str = "") -> Deadline:
    if time is None or time <= datetime.now(UTC):
        return _ENDED
    return Deadline(time, f"stops working by {format_time_with_distance(time)}{remark}")
