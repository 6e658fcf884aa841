"""Decides on the removal of an order's children: the next deletes, and what the removal still waits for.

The policy of each child's controller decides whether the child may be deleted, and explains why a deletion is still
pending.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime

from workflows.api.child import Child
from workflows.api.controlplane import ControlPlane
from workflows.api.kinds import SECRET, Kind
from workflows.children.controller import ControllerPolicy, Keeps, RemovalScope
from workflows.children.declared import ChildDeclaration
from workflows.reconcile.decision import Write, WriteOperation, write
from workflows.reconcile.observed import Observed, mention, reference_to
from workflows.reconcile.ownership import OwnershipMarks
from workflows.reconcile.verdict import Verdict

SWEPT_WITH = "c5c3.io/swept-with"
"""Annotation of a helper child, such as a probe: the kind of children together with which it is removed."""


@dataclass(frozen=True, kw_only=True)
class RemovalDecision:
    """The progress of a removal, and its next writes.

    remaining            describes what the removal still waits for. The removal is complete when this is empty
    linger               a controller may finish within seconds, so a step that has just written waits for it
    blockers             verdicts that keep the later stages from starting
    blocks_later_stages  False if the later stages may start although something is left. The order still waits for all
                         of it
    """

    writes: tuple[Write, ...] = ()
    remaining: tuple[str, ...] = ()
    linger: bool = False
    blockers: tuple[Verdict, ...] = ()
    blocks_later_stages: bool = True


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
            writes.append(_delete(child, marks))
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
    return RemovalDecision(writes=tuple(writes), remaining=tuple(left), linger=bool(left) and can_finish)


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


def _delete(child: Child, marks: OwnershipMarks) -> Write:
    log = ""
    if _is_delivered_secret(child, marks) and child.metadata.finalizers:
        log = f"deletion of the delivered Secret is blocked by {', '.join(child.metadata.finalizers)}"
    return write(WriteOperation.DELETE, reference_to(child), log=log)
