"""Decides when K-ORC retries a user's password after Keystone has rejected it.

The rejection is recorded in annotations on the Secret that K-ORC authenticates with. Clearing them starts a retry.

Keystone returns the same error for a wrong password and a locked-out user. A lockout expires, so a retry can succeed,
but unlimited retries with a wrong password would cause a lockout. So there are three retries, spread over the grace
period before the delivered credential expires. A manual resync also retries, and does not count toward that limit.
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any

from activities.api.children.model import Child
from activities.api.steps.decision import Observed, Write, patch, reference_to
from activities.api.text.times import parse_rfc3339, rfc3339

REFUSED = "c5c3.io/refused-login"
"""Annotation of the Secret: the digest of the credential that Keystone has rejected."""

CAUSE = "c5c3.io/refused-for"
"""Annotation of the Secret: `user` or `project` if that was disabled, else `password`."""

REFUSED_AT = "c5c3.io/refused-at"
"""Annotation of the Secret: the time of the last rejection. Release 0.4.0 did not write it."""

_RETRIES = "c5c3.io/login-retries"
"""Annotation of the Secret: the number of automatic retries and the credential's digest, such as `2 for 0f3a…`."""

NO_REFUSAL: Mapping[str, None] = dict.fromkeys((REFUSED, CAUSE, REFUSED_AT))
"""The annotations for a merge patch that clears a recorded rejection, so that K-ORC logs in again."""

_MOST_RETRIES = 3
_SHORTEST_PAUSE = timedelta(minutes=1)
_CAUSES = "The user may be locked out for a while, have no role on the project, or have another password."


@dataclass(frozen=True)
class RejectedPasswordRetries:
    """Schedules the retries of a rejected password whose user and project are not known to be disabled.

    The annotations of `secret` record the rejection.
    """

    secret: Child
    grace_period: timedelta
    observed: Observed

    @property
    def next_try(self) -> datetime | None:
        """Returns the time of the next automatic retry, or None if no retries are left."""
        if self._retries >= _MOST_RETRIES:
            return None
        if self._rejected_at is None:
            return self.observed.now
        seconds = self.grace_period.total_seconds() // (_MOST_RETRIES + 1)
        return self._rejected_at + max(timedelta(seconds=seconds), _SHORTEST_PAUSE)

    def retry(self) -> Write | None:
        """Returns a patch that clears the Secret's `refused-login` annotations, so that K-ORC logs in again.

        It returns None until a retry is due or a resync requests one.
        """
        annotations: dict[str, str | None] = dict(NO_REFUSAL)
        if self.next_try is not None and self.next_try <= self.observed.now:
            annotations[_RETRIES] = f"{self._retries + 1} for {self._digest}"
        elif not self._is_resynced:
            return None
        change = {"metadata": {"annotations": annotations}}
        return patch(reference_to(self.secret), change, log="retrying authentication as the user")

    def message(self, order_id: str, user_order_id: str) -> str:
        """Describes the possible causes and fixes, given the workflow ids of this order and of the user's order."""
        resync = f"`c5c3-orders resync {order_id}`"
        if self.next_try is None:
            when = f"The operator has retried {_MOST_RETRIES} times, and now retries only when you run {resync}"
        else:
            when = f"The operator retries at {rfc3339(self.next_try)}, or when you run {resync}"
        return (
            f"{_CAUSES} {when}; more attempts could lock the user out. If the password was changed in Keystone, run"
            f" `c5c3-orders rotate {user_order_id}`."
        )

    @property
    def _is_resynced(self) -> bool:
        """True if this reconciliation is a manual resync that began after the last rejection."""
        resync_at = self.observed.resync_at
        return resync_at is not None and (self._rejected_at is None or self._rejected_at < resync_at)

    @property
    def _rejected_at(self) -> datetime | None:
        return parse_rfc3339(self.secret.metadata.annotations.get(REFUSED_AT, ""))

    @property
    def _digest(self) -> str:
        return self.secret.metadata.annotations[REFUSED]

    @property
    def _retries(self) -> int:
        """Returns the number of retries with the current credential. A new password resets it."""
        recorded = re.fullmatch(r"([0-9]) for (.*)", self.secret.metadata.annotations.get(_RETRIES, ""))
        return int(recorded[1]) if recorded and recorded[2] == self._digest else 0


def forget_retries(secret: Child | None) -> tuple[Write, ...]:
    """Returns a patch that resets the retry count, for use after K-ORC has authenticated successfully."""
    if secret is None or _RETRIES not in secret.metadata.annotations:
        return ()
    return (patch(reference_to(secret), {"metadata": {"annotations": {_RETRIES: None}}}),)


def is_reported(status: Mapping[str, Any]) -> bool:
    """True if an order's status reports a rejected password. It is for callers that cannot read the Secret."""
    return any(_CAUSES in condition.get("message", "") for condition in status.get("conditions") or ())
