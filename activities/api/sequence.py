"""Runs the steps and compensations that a workflow calls, and merges their results."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from contextlib import suppress

from activities.api.payloads import FINISHED, RemovalOutcome, StepInput
from activities.api.steps import Compensation, Step
from activities.api.verdict import Outcome, Verdict

# -- steps -------------------------------------------------------------------------------------------------------------
# Runs the steps that a workflow's `provision` method calls, and merges their results.
#
# `provision` is called in two places. In the workflow, `steps.run` executes one Temporal activity. In the read-only
# check, which is itself an activity, `steps.run` calls the same function directly and discards its writes.

Execute = Callable[[Step, StepInput], Awaitable[Outcome]]


class Steps:
    """Runs the steps of one reconciliation, and collects their outcomes.

    inputs  the input of the next step. Its status includes the fields that the finished steps have returned
    """

    def __init__(self, steps: tuple[Step, ...], inputs: StepInput, execute: Execute) -> None:
        self.inputs = inputs
        self._steps = steps
        self._execute = execute
        self._outcomes: dict[Step, Outcome] = {}

    async def run(self, step: Step) -> Verdict:
        """Runs the step, and returns its condition. `status` is False if the step failed or is still waiting."""
        outcome = await self._execute(step, self.inputs)
        self._outcomes[step] = outcome
        self.inputs = self.inputs.with_status(outcome.fields)
        (verdict,) = outcome.verdicts
        return verdict

    def skip(self, step: Step, verdict: Verdict) -> None:
        """Reports this verdict instead of running the step, so that its condition cannot stay True from before."""
        self._outcomes[step] = Outcome(verdicts=(verdict,))

    @property
    def outcome(self) -> Outcome:
        """The merged result. If several steps report on one condition, the last one in `OrderKind.steps` counts."""
        # The declared order is used, so that the status does not depend on which concurrent step finished first.
        later = Outcome(verdicts=())
        for step in sorted(self._outcomes, key=self._steps.index, reverse=True):
            later = _merge_outcomes(self._outcomes[step], later)
        return later


def _merge_outcomes(earlier: Outcome, later: Outcome) -> Outcome:
    verdicts = tuple(_with_earlier_wait(earlier, verdict) for verdict in later.verdicts)
    return Outcome.merged([earlier, later.model_copy(update={"verdicts": verdicts})])


def _with_earlier_wait(earlier: Outcome, verdict: Verdict) -> Verdict:
    """Returns `verdict` merged with the True verdict that an earlier step has returned for the same condition.

    The earlier verdict's date, requeue and message are carried over, provided that it has a date or a requeue.

    For example, the scheduled rotation of a password must not be lost when the delivery reports after it.
    """
    before = next((other for other in earlier.verdicts if other.type == verdict.type and other.status), None)
    if before is None or not (before.until or before.requeue_after):
        return verdict
    return verdict.model_copy(
        update={
            "until": min(filter(None, (before.until, verdict.until)), default=None),
            "requeue_after": verdict.requeue_after or before.requeue_after,
            "message": f"{verdict.message} {before.message}" if verdict.status else verdict.message,
        }
    )


# -- compensations -----------------------------------------------------------------------------------------------------
# Runs the compensations that a teardown's `compensate` method calls.
#
# A compensation gets an activity of its own when the teardown first reaches it. If the deletion has to wait, the next
# reconciliation starts again at the first compensation, because a later one is safe only while the earlier ones still
# hold. It repeats them all in one activity, which is named after the compensation that waits. So a retry costs one
# activity, however many compensations have finished.
#
# Each activity receives the outcome of the previous one and adds to it.

ExecuteCompensation = Callable[[str, StepInput], Awaitable[RemovalOutcome]]
"""Executes the activity of this type."""


class _Blocked(Exception):
    """Ends `compensate`, because the later compensations have to wait."""


class Compensations:
    """Runs the compensations of one teardown, in all of its reconciliations.

    waits_in  the name of the compensation that has failed or has something left, or empty
    """

    def __init__(self, execute: ExecuteCompensation) -> None:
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
