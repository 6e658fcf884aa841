"""Decides when the `expiresAt` of a namespace assignment revokes the namespace's access, and when it gives it back.

An expiry is a revoke request with `expired_at`. Only a future date on a valid entry undoes it, so that no accident
does, such as a lost entry. A person's `revoke` replaces the request with one that has no date, which no edit undoes.
"""

from collections.abc import Sequence
from datetime import datetime

from activities.api.planes.plane_spec import NamespaceAssignment
from activities.api.revoke.request import RevokeRequest


def next_request(
    blank: RevokeRequest, entries: Sequence[NamespaceAssignment], recorded: RevokeRequest | None
) -> RevokeRequest | None:
    """Returns the request to write for one namespace, or None if the recorded one stays.

    blank    a request for that namespace at the current time
    entries  those that apply to it, from each ControlPlane in the request's `plane_namespace`
    """
    now = blank.requested
    is_revoked = recorded is not None and not recorded.undo
    if date := passed_date(entries, now):
        # An unfinished undo may have left projects disabled, which the next undo has to enable.
        has_projects = recorded is not None and recorded.is_closed and recorded.disable_projects
        return None if is_revoked else blank.model_copy(update={"expired_at": date, "disable_projects": has_projects})
    if (
        recorded
        and is_revoked
        and recorded.expired_at
        and any(each.expires_at and not each.mistake for each in entries)
    ):
        return recorded.model_copy(update={"undo": True, "since": now, "requested": now})
    return None


def passed_date(entries: Sequence[NamespaceAssignment], now: datetime) -> datetime | None:
    """Returns the earliest end date of these entries that has passed."""
    return min((entry.expires_at for entry in entries if entry.expires_at and entry.has_expired(now)), default=None)
