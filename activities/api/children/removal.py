"""Decides on the removal of an order's children, for a teardown, an edit or `revoke`."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import KW_ONLY, dataclass
from datetime import datetime
from enum import Enum

from activities.api.children.model import Child
from activities.api.children.ownership import OwnershipMarks
from activities.api.children.state import ChildState, Phase
from activities.api.children.waking import WAKE_UPS, wake_if_due
from activities.api.kubernetes.kinds import SECRET, Kind
from activities.api.kubernetes.meta import find_condition
from activities.api.orders.identity import OrderRef
from activities.api.orders.verdict import Verdict
from activities.api.planes.controlplane import ControlPlane
from activities.api.steps.decision import Observed, Write, WriteOperation, mention, reference_to, write

# -- controllers -------------------------------------------------------------------------------------------------------
# The policy for deleting and waking the children of one controller.
#
# The plain policy deletes a child at once and waits until it is gone. A controller that needs more has a subclass:
# `activities.keystone.deletion.policy` for K-ORC, and `activities.delivery.external_secrets` for the PushSecrets of
# External Secrets.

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
    needs_reads     a function `implements` it, and reads the other objects that a deletion depends on
    """

    name: str = "its controller"
    outlasts_plane: bool = False
    needs_reads: bool = False

    def pending(self, scope: RemovalScope) -> PendingRemovalWork:
        """Returns the work that the removal has to finish besides deleting the leaving children."""
        return PendingRemovalWork()

    def may_delete(self, child: Child, scope: RemovalScope) -> ChildState:
        """Returns READY if, after the state's writes, deleting the child removes only the order's own resource."""
        return ChildState(phase=Phase.READY)

    def deletion(self, child: Child, scope: RemovalScope) -> Write:
        """Returns the write that deletes the child."""
        log = ""
        if _is_delivered_secret(child, scope.marks) and child.metadata.finalizers:
            log = f"deletion of the delivered Secret is blocked by {', '.join(child.metadata.finalizers)}"
        return write(WriteOperation.DELETE, reference_to(child), log=log)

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


# -- declarations ------------------------------------------------------------------------------------------------------
# Lets a kind declare its children: their resource, their controller and their place.


class ChildLocation(Enum):
    """The namespace and cluster in which a child is created."""

    PLANE = "the plane's namespace on the management cluster"
    KEYSTONE = "Keystone's namespace on Keystone's cluster"
    ORDER = "the order's namespace on the order's cluster"


@dataclass(frozen=True)
class ChildDeclaration:
    """Declares that an order has children of one kind in one place. The order is reconciled when one changes.

    controller  decides when they may be deleted, and when their controller is woken
    name        returns the name of the only child. Without it, children are found by the order's labels
    optional    the kind's CRD may be missing, in which case the order has no such children
    """

    resource: Kind
    location: ChildLocation = ChildLocation.PLANE
    _: KW_ONLY
    controller: ControllerPolicy = PLAIN
    name: Callable[[OrderRef], str] | None = None
    optional: bool = False

    @property
    def is_secret_beside_order(self) -> bool:
        return self.resource == SECRET and self.location is ChildLocation.ORDER


# -- removal -----------------------------------------------------------------------------------------------------------
# Decides on the removal of an order's children: the next deletes, and what the removal still waits for.
#
# The policy of each child's controller decides whether the child may be deleted, and explains why a deletion is still
# pending.

SWEPT_WITH = "c5c3.io/swept-with"
"""Annotation of a helper child, such as a probe: the kind of children together with which it is removed."""


@dataclass(frozen=True, kw_only=True)
class RemovalDecision:
    """The progress of a removal, and its next writes.

    remaining            describes what the removal still waits for. The removal is complete when this is empty
    linger               a controller may finish within seconds, so a step that has just written waits for it
    blockers             verdicts that keep the later compensations from starting
    blocks_later         False if the later compensations may start although something is left. The order still waits
                         for all of it
    done                 names the work that a later compensation of this reconciliation need not repeat
    """

    writes: tuple[Write, ...] = ()
    remaining: tuple[str, ...] = ()
    linger: bool = False
    blockers: tuple[Verdict, ...] = ()
    blocks_later: bool = True
    done: tuple[str, ...] = ()

    @property
    def is_pending(self) -> bool:
        return bool(self.remaining or self.blockers)


def decide_removal(
    declarations: Sequence[ChildDeclaration],
    marks: OwnershipMarks,
    plane: ControlPlane | None,
    observed: Observed,
    should_keep: Keeps = lambda _name: False,
    since: datetime | None = None,
) -> RemovalDecision:
    """Decides which of the order's children can be deleted now.

    `declarations` lists the kinds to remove, dependents first. `RemovalScope` describes the other arguments.
    """
    controllers: dict[Kind, ControllerPolicy] = {}
    for declaration in declarations:
        controllers.setdefault(declaration.resource, declaration.controller)
    leaving = _children_to_remove(controllers, marks, observed, should_keep)
    scope = RemovalScope(
        children=leaving, marks=marks, plane=plane, observed=observed, should_keep=should_keep, deleted_at=since
    )
    writes: list[Write] = []
    deletes: list[Write] = []
    left: list[str] = []
    needed: set[str] = set()
    for controller in dict.fromkeys(controllers.values()):
        pending = controller.pending(scope)
        writes += pending.writes
        left += pending.remaining
        needed |= pending.needed_children
    for child in leaving:
        controller = _controller_of(child, controllers)
        body = reference_to(child)
        if child.deleting:
            writes += controller.while_deleting(child, scope)
        elif child.metadata.name in needed:
            # Keep this child, because another deletion still needs it. `left` already reports that deletion.
            continue
        elif (state := controller.may_delete(child, scope)).ready:
            # The state's writes record the deletion. All records go first, so that the deletes can run concurrently.
            needed |= controller.needs(child) if state.writes else set()
            writes += state.writes
            deletes.append(controller.deletion(child, scope))
        else:
            # Keep the children that this one depends on. They come later in the loop, because `leaving` lists
            # dependents first.
            needed |= controller.needs(child)
            # Skip duplicates, because several children can request the same write.
            writes += [new for new in state.writes if new not in writes]
            left.append(f"{mention(body)} to be deleted: {state.message}")
            continue
        left.append(f"{mention(body)} to be removed ({controller.describe(child)})")
    # Without the ControlPlane, most controllers have lost their credentials, so waiting for them is pointless.
    can_finish = plane is not None or any(_controller_of(child, controllers).outlasts_plane for child in leaving)
    return RemovalDecision(writes=(*writes, *deletes), remaining=tuple(left), linger=bool(left) and can_finish)


def _children_to_remove(
    kinds: Iterable[Kind], marks: OwnershipMarks, observed: Observed, should_keep: Keeps
) -> tuple[Child, ...]:
    """Returns the children to remove, sorted by kind and name. That puts a child before its probes."""
    leaving = []
    for kind in kinds:
        alike = [child for child in observed.children.values() if _is_removed_with_kind(child, kind)]
        for child in sorted(alike, key=lambda child: child.metadata.name):
            if not marks.may_sweep(child.kind, child.metadata) or should_keep(child.metadata.name):
                continue
            # A tenant's finalizer on the delivered Secret must not block the order's deletion. The credential no longer
            # works.
            if child.deleting and _is_delivered_secret(child, marks):
                continue
            leaving.append(child)
    return tuple(leaving)


def _is_removed_with_kind(child: Child, kind: Kind) -> bool:
    """True if the child is removed together with the children of this kind."""
    serves = child.metadata.annotations.get(SWEPT_WITH)
    if serves is None or child.kind.group != kind.group:
        return child.kind == kind
    return serves == kind.kind


def _controller_of(child: Child, controllers: Mapping[Kind, ControllerPolicy]) -> ControllerPolicy:
    return next(controller for kind, controller in controllers.items() if _is_removed_with_kind(child, kind))


def _is_delivered_secret(child: Child, marks: OwnershipMarks) -> bool:
    return child.kind == SECRET and (SECRET, child.metadata.name) in marks.unprefixed_children
