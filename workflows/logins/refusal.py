"""The record of a refused login on the login's Secret, and when that login is tried again.

Keystone refuses a wrong password and a locked-out user in the same words. A lockout passes, and unbounded tries with a
wrong password would cause one. So the login is tried three more times, spread over the grace period, at whose end the
delivered credential expires. A person's resync tries it too, and does not count.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any

from workflows.api.child import Child
from workflows.reconcile.decision import Write, patch
from workflows.reconcile.observed import Seen, reference_to
from workflows.reconcile.times import parsed, rfc3339

REFUSED = "c5c3.io/refused-login"
"""Annotation of the Secret: the digest of the login that Keystone has refused."""

CAUSE = "c5c3.io/refused-for"
"""Annotation of the Secret: `user` or `project` if that was disabled, else `password`."""

REFUSED_AT = "c5c3.io/refused-at"
"""Annotation of the Secret: the time of the last refusal. 0.4.0 wrote none."""

_RETRIES = "c5c3.io/login-retries"
"""Annotation of the Secret: the number of automatic tries and the login's digest, such as `2 for 0f3a…`."""

NO_REFUSAL: Mapping[str, None] = dict.fromkeys((REFUSED, CAUSE, REFUSED_AT))
"""The annotations of a patch that removes the record, so that the login is offered again."""

_MOST_RETRIES = 3
_SHORTEST_PAUSE = timedelta(minutes=1)
_CAUSES = "The user may be locked out for a while, have no role on the project, or have another password."


@dataclass(frozen=True)
class Refusal:
    """A refused login whose user and project are not known to be disabled. `secret` has its record."""

    secret: Child
    grace_period: timedelta
    seen: Seen

    @property
    def next_try(self) -> datetime | None:
        """Returns the time of the next automatic try, or None if they are used up."""
        if self._retries >= _MOST_RETRIES:
            return None
        if self._refused_at is None:
            return self.seen.now
        seconds = self.grace_period.total_seconds() // (_MOST_RETRIES + 1)
        return self._refused_at + max(timedelta(seconds=seconds), _SHORTEST_PAUSE)

    def retry(self) -> Write | None:
        """Returns the patch that removes the record, if a try is due."""
        annotations: dict[str, str | None] = dict(NO_REFUSAL)
        if self.next_try is not None and self.next_try <= self.seen.now:
            annotations[_RETRIES] = f"{self._retries + 1} for {self._digest}"
        elif not self._is_resynced:
            return None
        change = {"metadata": {"annotations": annotations}}
        return patch(reference_to(self.secret), change, log="trying the user's refused login again")

    def message(self, order_id: str, user_order_id: str) -> str:
        """Returns the causes and next steps. The arguments are the workflow ids of this order and of its user's."""
        resync = f"`c5c3-orders resync {order_id}`"
        if self.next_try is None:
            when = f"It was tried {_MOST_RETRIES} more times, and only {resync} tries it again"
        else:
            when = f"It is tried again at {rfc3339(self.next_try)}, or by {resync}"
        return (
            f"{_CAUSES} {when}; more tries could lock the user out. If the password was changed in Keystone, run"
            f" `c5c3-orders rotate {user_order_id}`."
        )

    @property
    def _is_resynced(self) -> bool:
        """True if a person has asked for this reconciliation, and the refusal is not the result of that."""
        resync_at = self.seen.resync_at
        return resync_at is not None and (self._refused_at is None or self._refused_at < resync_at)

    @property
    def _refused_at(self) -> datetime | None:
        return parsed(self.secret.metadata.annotations.get(REFUSED_AT, ""))

    @property
    def _digest(self) -> str:
        return self.secret.metadata.annotations[REFUSED]

    @property
    def _retries(self) -> int:
        """Returns the tries with this login. Those with an earlier password do not count."""
        recorded = re.fullmatch(r"([0-9]) for (.*)", self.secret.metadata.annotations.get(_RETRIES, ""))
        return int(recorded[1]) if recorded and recorded[2] == self._digest else 0


def forget_retries(secret: Child | None) -> tuple[Write, ...]:
    """Returns the patch that clears the count, for a login with which K-ORC has just made a credential."""
    if secret is None or _RETRIES not in secret.metadata.annotations:
        return ()
    return (patch(reference_to(secret), {"metadata": {"annotations": {_RETRIES: None}}}),)


def is_reported(status: Mapping[str, Any]) -> bool:
    """True if an order's status reports a login that a resync would try again. The audit cannot read the Secret."""
    return any(_CAUSES in condition.get("message", "") for condition in status.get("conditions") or ())
