"""Decides when to warn that a delivered credential expires. The watcher, the doctor and `explain` share this rule.

A healthy order replaces its credential some time before the expiry, such as one grace period. That time is the
*margin*. The time that is left proves nothing by itself, because a short schedule always has little of it. So the
warning begins once the replacement is overdue and the expiry is near.

A margin of minutes, or of zero, leaves no time to act on such a warning. So an order that stops being Ready before its
replacement is due, such as a frozen one, is also reported in its credential's last hour.

The rule reads only spec and status, because a frozen order runs no step that could report the expiry.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any

from activities.api.kubernetes.meta import Condition, find_condition, parse_conditions
from activities.api.orders.conditions import READY
from activities.api.orders.declaration import OrderKind
from activities.api.orders.gates import ACCESS_REVOKED
from activities.api.orders.references import Spec
from activities.api.orders.rotation import Lifetime

_NEAR = timedelta(days=7)
_LAST_HOUR = timedelta(hours=1)
_PASSING_WAIT = timedelta(seconds=30)
"""A healthy order may not be Ready for this long, for example after an edit."""
_SHORTEST_DELAY = timedelta(minutes=1)
"""A healthy rotation may take this long."""
_LONGEST_DELAY = timedelta(hours=2)


@dataclass(frozen=True)
class Expiry:
    """When the credential in an order's Secret expires, when the warning begins, and when its replacement is due."""

    at: datetime
    warn_from: datetime
    replace_at: datetime

    def needs_warning(self, now: datetime) -> bool:
        return self.warn_from <= now


def expiry_of(kind: OrderKind, spec: Spec, status: Mapping[str, Any], *, is_deleted: bool) -> Expiry | None:
    """Returns the expiry of the delivered credential. None if it has none, or if the order is deleted or revoked."""
    if kind.lifetime is None or is_deleted:
        return None
    conditions = parse_conditions(status)
    if any(condition.reason == ACCESS_REVOKED for condition in conditions):
        return None
    lifetime = kind.lifetime(spec, status)
    if lifetime is None:
        return None

    warn_from = max(_overdue_at(lifetime), lifetime.expires_at - _NEAR)
    unready_since = _unready_since(conditions)
    # Warn early only if the order stopped being Ready before its rotation was due. After that time, a normal rotation
    # could be the cause.
    if unready_since is not None and unready_since < lifetime.replace_at:
        stalled_at = max(unready_since + _PASSING_WAIT, lifetime.expires_at - _LAST_HOUR)
        warn_from = min(warn_from, stalled_at)
    return Expiry(lifetime.expires_at, warn_from, lifetime.replace_at)


def _unready_since(conditions: tuple[Condition, ...]) -> datetime | None:
    ready = find_condition(conditions, READY)
    if ready is None or ready.status == "True":
        return None
    return ready.last_transition_time


def _overdue_at(lifetime: Lifetime) -> datetime:
    """Returns the time at which half of the margin is used up, within the limits for the delay."""
    due = min(lifetime.replace_at, lifetime.expires_at)
    margin = lifetime.expires_at - due
    return due + min(max(margin / 2, _SHORTEST_DELAY), _LONGEST_DELAY)
