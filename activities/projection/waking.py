"""Finds the children of a step that are due to be woken. `workflows.children.waking` explains the mechanism."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from workflows.children.declared import ChildDeclaration
from workflows.reconcile.decision import Write
from workflows.reconcile.observed import Observed
from workflows.reconcile.ownership import OwnershipMarks


@dataclass
class ControllerRetries:
    """Collects, for the result of one activity, whether a controller is failing on a child.

    going_on  a child is failing, and the order has its controller try again about once a minute
    due       a read-only check would have woken that controller
    """

    going_on: bool = False
    due: bool = False


class ControllerWaker:
    """Finds the order's children whose failing controller is to be woken. `removing` is True for a deleted order."""

    def __init__(
        self, declared: Iterable[ChildDeclaration], marks: OwnershipMarks, retries: ControllerRetries, *, removing: bool
    ) -> None:
        self._controllers = {children.resource: children.controller for children in declared}
        self._marks = marks
        self._removing = removing
        self.retries = retries

    def examine(self, seen: Observed) -> tuple[Write, ...]:
        """Records whether a child is failing, and returns the wake-ups that are due."""
        writes: list[Write] = []
        for child in seen.children.values():
            controller = self._controllers.get(child.kind)
            if controller is None or not self._marks.own(child.metadata):
                continue
            if controller.is_retried(child, seen.now):
                self.retries.going_on = True
            writes += controller.wake(child, seen, removing=self._removing)
        return tuple(writes)
