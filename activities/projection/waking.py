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

    in_progress  a child is failing, and the order has its controller try again about once a minute
    due          a read-only check would have woken that controller
    """

    in_progress: bool = False
    due: bool = False


class ControllerWaker:
    """Finds the order's children whose failing controller is to be woken. `is_teardown` is True for a deleted order."""

    def __init__(
        self,
        declarations: Iterable[ChildDeclaration],
        marks: OwnershipMarks,
        retries: ControllerRetries,
        *,
        is_teardown: bool,
    ) -> None:
        self._controllers = {declaration.resource: declaration.controller for declaration in declarations}
        self._marks = marks
        self._removing = is_teardown
        self.retries = retries

    def examine(self, observed: Observed) -> tuple[Write, ...]:
        """Records whether a child is failing, and returns the wake-ups that are due."""
        writes: list[Write] = []
        for child in observed.children.values():
            controller = self._controllers.get(child.kind)
            if controller is None or not self._marks.owns(child.metadata):
                continue
            if controller.is_retried(child, observed.now):
                self.retries.in_progress = True
            writes += controller.wake(child, observed, is_teardown=self._removing)
        return tuple(writes)
