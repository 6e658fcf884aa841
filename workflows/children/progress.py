"""Lets a kind report its progress in revoking an order's access during a lockout (`c5c3-orders revoke`)."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from workflows.api.lockout import AccessEntry
from workflows.children.removal import RemovalDecision
from workflows.reconcile.decision import Write


@dataclass(frozen=True)
class LockoutProgress:
    """Lists which kinds of access are revoked and which are pending, with the next writes.

    accesses  the caller adds the order's name to each
    """

    accesses: tuple[AccessEntry, ...] = ()
    writes: tuple[Write, ...] = ()

    @property
    def linger(self) -> bool:
        """True if a controller may respond within seconds."""
        return any(access.pending for access in self.accesses)


def nothing_to_do() -> LockoutProgress:
    """Reports no access, and requests no write."""
    return LockoutProgress()


def access_done(title: str, remark: str = "", writes: Sequence[Write] = ()) -> LockoutProgress:
    """Reports that the access named by `title`, such as "database users", is revoked."""
    return LockoutProgress((AccessEntry(order="", what=title, done=True, message=remark),), tuple(writes))


def access_pending(title: str, message: str, writes: Sequence[Write] = ()) -> LockoutProgress:
    """Reports that the access is not revoked yet, and what it waits for."""
    # The message may end with a controller's error text, so make sure that it has exactly one final period.
    sentence = f"{message.rstrip('.')}."
    return LockoutProgress((AccessEntry(order="", what=title, message=sentence),), tuple(writes))


def access_unchangeable(title: str, message: str, writes: Sequence[Write] = ()) -> LockoutProgress:
    """Reports an access that c5c3-orders cannot revoke. The lockout names it, and does not wait for it."""
    return LockoutProgress((AccessEntry(order="", what=title, final=True, message=message),), tuple(writes))


def progress_from_removal(title: str, removal: RemovalDecision, remark: str = "") -> LockoutProgress:
    """Reports the access as revoked if the removal of its children is complete, and otherwise as pending."""
    if removal.blockers:
        return access_pending(title, removal.blockers[0].message)
    if removal.remaining:
        return access_pending(title, f"Waiting for {removal.remaining[0]}", removal.writes)
    return access_done(title, remark, removal.writes)


def merge_progress(parts: Sequence[LockoutProgress]) -> LockoutProgress:
    accesses = tuple(access for part in parts for access in part.accesses)
    return LockoutProgress(accesses, tuple(write for part in parts for write in part.writes))
