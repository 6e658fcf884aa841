"""K-ORC's rules for `workflows.children.waking`.

K-ORC reconciles a failing object after any change of it. It resets the object's pause only after a success.

A refused login is not repeated, because Keystone may lock the user out. K-ORC makes a user, a project, a service or an
endpoint match its whole spec, which could undo an administrator's change. So the decision on such a child wakes it,
behind the guards of `workflows.keystone.updates`. Every other child is woken without a guard.
"""

from __future__ import annotations

from datetime import datetime

from workflows.api.child import Child
from workflows.api.kinds import KORC_ENDPOINT
from workflows.children.waking import WAKE_UPS, wake, wake_if_due
from workflows.keystone import adoption, inherited_role, korc
from workflows.reconcile.decision import Write
from workflows.reconcile.observed import Seen

_UPDATED = (*adoption.BY_NAME, KORC_ENDPOINT)


def failed_at(child: Child) -> datetime | None:
    """When K-ORC reported the failure that a wake-up may end."""
    if korc.login_refused(child) or not (korc.retries(child) or inherited_role.blocks(child)):
        return None
    return korc.latched_since(child)


def is_retried(child: Child, now: datetime) -> bool:
    """True if the order wakes the child or clears its latch, and has not done so for hours."""
    if korc.transport_latched(child) and not korc.login_refused(child):
        return korc.CLEARINGS.go_on(child, now, korc.latched_since(child))
    return WAKE_UPS.go_on(child, now, failed_at(child))


def plain_wake_up(child: Child, seen: Seen, *, removing: bool) -> tuple[Write, ...]:
    """The due wake-up of a child that needs no guard. `removing` is True for a deleted order."""
    # The search for a service's foreign endpoints needs it Available. No decision guards it during a removal.
    is_leaving = removing and bool(child.status.id)
    return _due(child, seen) if is_leaving or not _needs_guard(child) else ()


def guarded_wake_up(child: Child, seen: Seen) -> tuple[Write, ...]:
    """The due wake-up of a child that needs a guard. The caller applies that guard."""
    return _due(child, seen) if _needs_guard(child) else ()


def _needs_guard(child: Child) -> bool:
    return child.kind in _UPDATED and "resource" in child.spec and not child.deleting


def _due(child: Child, seen: Seen) -> tuple[Write, ...]:
    if _admin_is_accepted_again(child, seen):
        return (wake(child, seen.now),)
    return wake_if_due(child, seen, failed_at(child))


def _admin_is_accepted_again(child: Child, seen: Seen) -> bool:
    """True if the plane's admin has logged in since the last attempt on this child was refused."""
    if seen.admin_since is None or not (korc.retries(child) and korc.login_refused(child)):
        return False
    if korc.has_users_login(child):
        return False
    attempts = (korc.latched_since(child), WAKE_UPS.last(child, seen.now))
    return max(filter(None, attempts), default=seen.now) < seen.admin_since <= seen.now
