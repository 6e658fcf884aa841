"""The policy for deleting and waking the children of one controller.

The plain policy deletes a child at once and waits until it is gone. A controller that needs more has a subclass:
`workflows.keystone.teardown.removal` for K-ORC, and `workflows.delivery.removal` for the PushSecrets of External
Secrets.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime

from workflows.api.child import Child
from workflows.api.controlplane import ControlPlane
from workflows.api.meta import find_condition
from workflows.children.state import ChildState, Phase
from workflows.children.waking import WAKE_UPS, wake_if_due
from workflows.reconcile.decision import Write
from workflows.reconcile.observed import Observed
from workflows.reconcile.ownership import OwnershipMarks

Keeps = Callable[[str], bool]
"""A function that returns True for the name of a child that is not to be removed."""


@dataclass(frozen=True, kw_only=True)
class RemovalScope:
    """Describes one removal of children. The methods of `ControllerPolicy` receive it to decide on each child.

    children     the children to remove
    plane        None if it is gone
    should_keep  identifies the children that stay
    deleted_at   when the order was deleted; None if only undeclared children are removed
    """

    children: tuple[Child, ...]
    marks: OwnershipMarks
    plane: ControlPlane | None
    observed: Observed
    should_keep: Keeps
    deleted_at: datetime | None = None


@dataclass(frozen=True, kw_only=True)
class PendingRemovalWork:
    """Describes work that a removal has to finish besides deleting children.

    remaining        describes the work
    needed_children  the names of the children that stay until it is done
    """

    writes: tuple[Write, ...] = ()
    remaining: tuple[str, ...] = ()
    needed_children: frozenset[str] = frozenset()


@dataclass(frozen=True)
class ControllerPolicy:
    """Defines how the children of one controller are deleted and retried. This base class deletes them at once.

    name            what messages call the controller
    outlasts_plane  it can still finish a deletion after the ControlPlane is gone
    """

    name: str = "its controller"
    outlasts_plane: bool = False

    def pending(self, scope: RemovalScope) -> PendingRemovalWork:
        """Returns the work that the removal has to finish besides deleting the leaving children."""
        return PendingRemovalWork()

    def may_delete(self, child: Child, scope: RemovalScope) -> ChildState:
        """Returns READY if deleting the child would remove the order's own external resource and nothing else."""
        return ChildState(phase=Phase.READY)

    def needs(self, child: Child) -> set[str]:
        """Returns the names of other children that must be kept until `may_delete` allows deleting this child."""
        return set()

    def while_deleting(self, child: Child, scope: RemovalScope) -> tuple[Write, ...]:
        """Returns the writes that help the controller finish the deletion of this child."""
        return ()

    def describe(self, child: Child) -> str:
        """Returns why a deleted child still exists: its finalizers, and the controller's latest message."""
        cause = f"finalizers: {', '.join(child.metadata.finalizers) or 'none'}"
        ready = find_condition(child.status.conditions, "Ready")
        if ready is not None and ready.status != "True":
            cause += f"; {self.name}: {ready.message}"
        return cause

    def failed_at(self, child: Child) -> datetime | None:
        """Returns when the controller has failed on this child, or None if it is not failing."""
        return None

    def wake(self, child: Child, observed: Observed, *, is_teardown: bool) -> tuple[Write, ...]:
        """Returns the write that makes a failing controller try again, if one is due.

        is_teardown  the order is being deleted
        """
        return wake_if_due(child, observed, self.failed_at(child))

    def is_retried(self, child: Child, now: datetime) -> bool:
        """True if the order keeps waking the controller for this child, and so needs a reconciliation every minute."""
        return WAKE_UPS.should_continue(child, now, self.failed_at(child))


class RetryingControllerPolicy(ControllerPolicy):
    """Wakes a controller that is failing on a child, with a backoff between the wake-ups.

    It is for controllers that report a failure by setting the child's `Ready` to False. A deleted child that still
    exists counts as failing too. Children are deleted at once, as in the base class.
    """

    def failed_at(self, child: Child) -> datetime | None:
        if child.deleting:
            # The topology operator does not report failed deletions, so treat every unfinished deletion as failing.
            return child.metadata.deletion_timestamp
        ready = find_condition(child.status.conditions, "Ready")
        if ready is None or ready.status != "False":
            return None
        return ready.last_transition_time or child.metadata.creation_timestamp


PLAIN = ControllerPolicy()
