"""Runs the compensations that a teardown's `compensate` method calls.

A compensation gets an activity of its own when the teardown first reaches it. If the deletion has to wait, the next
reconciliation starts again at the first compensation, because a later one is safe only while the earlier ones still
hold. It repeats them all in one activity, which is named after the compensation that waits. So a retry costs one
activity, however many compensations have finished.

Each activity receives the outcome of the previous one and adds to it.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from contextlib import suppress

from workflows.declaration.steps import Compensation
from workflows.reconcile.payloads import FINISHED, RemovalOutcome, StepInput

Execute = Callable[[str, StepInput], Awaitable[RemovalOutcome]]
"""Executes the activity of this type."""


class _Blocked(Exception):
    """Ends `compensate`, because the later compensations have to wait."""


class Compensations:
    """Runs the compensations of one teardown, in all of its reconciliations.

    waits_in  the name of the compensation that has failed or has something left, or empty
    """

    def __init__(self, execute: Execute) -> None:
        self.waits_in = ""
        self._execute = execute
        self._started: list[str] = []
        self._outcome = FINISHED

    async def reconcile(
        self, compensate: Callable[[Compensations], Awaitable[None]], inputs: StepInput
    ) -> RemovalOutcome:
        """Calls `compensate`, and returns what the deletion still waits for."""
        self._inputs = inputs
        self._outcome = FINISHED
        with suppress(_Blocked):
            if self._started:
                await self._run_activity(self.waits_in or self._started[-1], tuple(self._started))
            await compensate(self)
        return self._outcome

    async def run(self, compensation: Compensation) -> None:
        """Runs the compensation. If it fails or blocks the later ones, the reconciliation ends here."""
        if compensation.name in self._started:
            # `reconcile` has already repeated it.
            return
        self._started.append(compensation.name)
        await self._run_activity(compensation.name, (compensation.name,))

    async def _run_activity(self, activity: str, compensations: tuple[str, ...]) -> None:
        inputs = self._inputs.model_copy(update={"compensations": compensations, "earlier": self._outcome})
        # Set this first, so that it names the activity if that fails.
        self.waits_in = activity
        self._outcome = await self._execute(activity, inputs)
        if self._outcome.finished:
            self.waits_in = ""
            return
        self.waits_in = self._outcome.waits_in or activity
        if self._outcome.blocks_later_stages or not self._outcome.remaining:
            raise _Blocked
