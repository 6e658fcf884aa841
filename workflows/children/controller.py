"""The policy for deleting and waking the children of one controller.

The plain policy deletes a child at once and waits until it is gone. A controller that needs more has a subclass:
`workflows.keystone.removal` for K-ORC, and `workflows.delivery.removal` for the PushSecrets of External Secrets.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime

from workflows.api.child import Child
from workflows.api.controlplane import ControlPlane
from workflows.api.meta import find
from workflows.children.state import ChildState, Phase
from workflows.children.waking import WAKE_UPS, wake_if_due
from workflows.reconcile.decision import Write
from workflows.reconcile.observed import Seen
from workflows.reconcile.ownership import Marks

Keeps = Callable[[str], bool]
"""True if the child of this name stays."""


@dataclass(frozen=True, kw_only=True)
class Sweep:
    """One removal of children, as the policies receive it.

    leaving  the children to remove
    plane    None if it is gone
    since    when the order was deleted; None if only undeclared children are removed
    """

    leaving: tuple[Child, ...]
    marks: Marks
    plane: ControlPlane | None
    seen: Seen
    keeps: Keeps
    since: datetime | None = None


@dataclass(frozen=True, kw_only=True)
class Pending:
    """Work of a removal that belongs to no leaving child.

    left   describes the work
    needs  the names of the children that stay until it is done
    """

    writes: tuple[Write, ...] = ()
    left: tuple[str, ...] = ()
    needs: frozenset[str] = frozenset()


@dataclass(frozen=True)
class Controller:
    """The plain policy.

    name            the controller in messages
    outlasts_plane  it can still finish a deletion after the ControlPlane is gone
    """

    name: str = "its controller"
    outlasts_plane: bool = False

    def pending(self, sweep: Sweep) -> Pending:
        return Pending()

    def may_delete(self, child: Child, sweep: Sweep) -> ChildState:
        """READY if deleting the child removes the order's own external resource and nothing else."""
        return ChildState(phase=Phase.READY)

    def needs(self, child: Child) -> set[str]:
        """The names of the children that stay while `may_delete` is not READY for this child."""
        return set()

    def while_deleting(self, child: Child, sweep: Sweep) -> tuple[Write, ...]:
        """The writes that the controller needs to finish a deletion."""
        return ()

    def describe(self, child: Child) -> str:
        """The cause of a pending deletion: the finalizers, and the controller's latest message."""
        cause = f"held by {', '.join(child.metadata.finalizers) or 'no finalizer'}"
        ready = find(child.status.conditions, "Ready")
        if ready is not None and ready.status != "True":
            cause += f"; {self.name}: {ready.message}"
        return cause

    def failed_at(self, child: Child) -> datetime | None:
        """The time of a failed attempt on the child. None if the controller is not failing on it."""
        return None

    def wake(self, child: Child, seen: Seen, *, removing: bool) -> tuple[Write, ...]:
        """The write that ends the controller's pause, if it is due. `removing` is True for a deleted order."""
        return wake_if_due(child, seen, self.failed_at(child))

    def is_retried(self, child: Child, now: datetime) -> bool:
        """True if the order causes attempts on the child, and should be reconciled often enough for that."""
        return WAKE_UPS.go_on(child, now, self.failed_at(child))


class Retrying(Controller):
    """A controller that reports on the condition `Ready`, and pauses longer after each failure."""

    def failed_at(self, child: Child) -> datetime | None:
        if child.deleting:
            return child.metadata.deletion_timestamp  # the topology operator reports no failed deletion
        ready = find(child.status.conditions, "Ready")
        if ready is None or ready.status != "False":
            return None
        return ready.last_transition_time or child.metadata.creation_timestamp


PLAIN = Controller()
