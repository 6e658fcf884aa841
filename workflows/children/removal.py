"""Decides on the removal of an order's children: the next deletes, and what the removal still waits for.

The policy of each child's controller decides whether the child may be deleted, and describes a deletion that lasts.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime

from workflows.api.child import Child
from workflows.api.controlplane import ControlPlane
from workflows.api.kinds import SECRET, Kind
from workflows.children.controller import Controller, Keeps, Sweep
from workflows.children.declared import Children
from workflows.reconcile.decision import Act, Write, write
from workflows.reconcile.observed import Seen, mention, reference_to
from workflows.reconcile.ownership import Marks
from workflows.reconcile.verdict import Verdict

SWEPT_WITH = "c5c3.io/swept-with"
"""Annotation of a helper: the kind of the children that it serves. It is removed with them, not with its own kind."""


@dataclass(frozen=True, kw_only=True)
class Removing:
    """The next writes, and descriptions of the remaining children. The removal is complete when `left` is empty.

    linger  a controller may finish within seconds, so a step that has just written waits for it
    held    verdicts that keep the later stages from starting
    blocks  False if the later stages may start although something is left. The order still waits for all of it
    """

    writes: tuple[Write, ...] = ()
    left: tuple[str, ...] = ()
    linger: bool = False
    held: tuple[Verdict, ...] = ()
    blocks: bool = True


def decide_removal(
    declared: Sequence[Children],
    marks: Marks,
    plane: ControlPlane | None,
    seen: Seen,
    keeps: Keeps = lambda _name: False,
    since: datetime | None = None,
) -> Removing:
    """Decides which children can be deleted now. `declared` lists dependents first; `Sweep` describes the others."""
    controllers: dict[Kind, Controller] = {}
    for children in declared:
        controllers.setdefault(children.resource, children.controller)
    leaving = _leaving(controllers, marks, seen, keeps)
    sweep = Sweep(leaving=leaving, marks=marks, plane=plane, seen=seen, keeps=keeps, since=since)
    writes: list[Write] = []
    left: list[str] = []
    needed: set[str] = set()
    for controller in dict.fromkeys(controllers.values()):
        pending = controller.pending(sweep)
        writes += pending.writes
        left += pending.left
        needed |= pending.needs
    for child in leaving:
        controller = _controller_of(child, controllers)
        body = reference_to(child)
        if child.deleting:
            writes += controller.while_deleting(child, sweep)
        elif child.metadata.name in needed:
            continue
        elif (state := controller.may_delete(child, sweep)).ready:
            writes.append(_delete(child, marks))
        else:
            needed |= controller.needs(child)
            writes += [each for each in state.writes if each not in writes]  # children may wait for the same write
            left.append(f"{mention(body)} to be deleted: {state.message}")
            continue
        left.append(f"{mention(body)} to be gone ({controller.describe(child)})")
    can_finish = plane is not None or any(_controller_of(child, controllers).outlasts_plane for child in leaving)
    return Removing(writes=tuple(writes), left=tuple(left), linger=bool(left) and can_finish)


def _leaving(kinds: Iterable[Kind], marks: Marks, seen: Seen, keeps: Keeps) -> tuple[Child, ...]:
    """The children to remove, by kind and then by name. A child precedes its probes, which extend its name."""
    leaving = []
    for kind in kinds:
        alike = [child for child in seen.children.values() if _is_swept_with(child, kind)]
        for child in sorted(alike, key=lambda child: child.metadata.name):
            # A tenant's finalizer on the delivered Secret must not hold the order. The credential no longer works.
            released = child.deleting and _is_delivered(child, marks)
            if marks.sweeps(child.kind, child.metadata) and not keeps(child.metadata.name) and not released:
                leaving.append(child)
    return tuple(leaving)


def _is_swept_with(child: Child, kind: Kind) -> bool:
    serves = child.metadata.annotations.get(SWEPT_WITH)
    if serves is None or child.kind.group != kind.group:
        return child.kind == kind
    return serves == kind.kind


def _controller_of(child: Child, controllers: Mapping[Kind, Controller]) -> Controller:
    return next(controller for kind, controller in controllers.items() if _is_swept_with(child, kind))


def _is_delivered(child: Child, marks: Marks) -> bool:
    return child.kind == SECRET and (SECRET, child.metadata.name) in marks.also


def _delete(child: Child, marks: Marks) -> Write:
    log = ""
    if _is_delivered(child, marks) and child.metadata.finalizers:
        log = f"the delivered Secret stays, held by {', '.join(child.metadata.finalizers)}"
    return write(Act.DELETE, reference_to(child), log=log)
