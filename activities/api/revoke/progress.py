"""Lets a kind report its progress in revoking an order's access during `revoke` (`c5c3-orders revoke`)."""

from collections.abc import Sequence
from dataclasses import dataclass

from activities.api.children.removal import RemovalDecision
from activities.api.revoke.request import AccessEntry
from activities.api.steps.decision import Write


@dataclass(frozen=True)
class CutoffProgress:
    """Lists which kinds of access are revoked and which are pending, with the next writes.

    accesses  the caller adds the order's name to each
    """

    accesses: tuple[AccessEntry, ...] = ()
    writes: tuple[Write, ...] = ()

    @property
    def linger(self) -> bool:
        """True if a controller may respond within seconds."""
        return any(access.pending for access in self.accesses)


def nothing_to_do() -> CutoffProgress:
    """Reports no access, and requests no write."""
    return CutoffProgress()


def access_done(title: str, remark: str = "", writes: Sequence[Write] = ()) -> CutoffProgress:
    """Reports that the access named by `title`, such as "database users", is revoked."""
    return CutoffProgress((AccessEntry(order="", what=title, done=True, message=remark),), tuple(writes))


def access_pending(title: str, message: str, writes: Sequence[Write] = ()) -> CutoffProgress:
    """Reports that the access is not revoked yet, and what it waits for."""
    # The message may end with a controller's error text, so make sure that it has exactly one final period.
    sentence = f"{message.rstrip('.')}."
    return CutoffProgress((AccessEntry(order="", what=title, message=sentence),), tuple(writes))


def access_unchangeable(title: str, message: str, writes: Sequence[Write] = ()) -> CutoffProgress:
    """Reports an access that c5c3-orders cannot revoke. The revoke request names it, and does not wait for it."""
    return CutoffProgress((AccessEntry(order="", what=title, final=True, message=message),), tuple(writes))


def progress_from_removal(title: str, removal: RemovalDecision, remark: str = "") -> CutoffProgress:
    """Reports the access as revoked if the removal of its children is complete, and otherwise as pending."""
    if removal.blockers:
        return access_pending(title, removal.blockers[0].message)
    if removal.remaining:
        return access_pending(title, f"Waiting for {removal.remaining[0]}", removal.writes)
    return access_done(title, remark, removal.writes)


def merge_progress(parts: Sequence[CutoffProgress]) -> CutoffProgress:
    accesses = tuple(access for part in parts for access in part.accesses)
    return CutoffProgress(accesses, tuple(write for part in parts for write in part.writes))
