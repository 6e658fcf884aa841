"""The order in which a kind's steps run. The workflow and the read-only check both use it."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from dataclasses import dataclass

from workflows.declaration.kind import OrderKind
from workflows.declaration.steps import Step
from workflows.reconcile.concurrency import side_by_side
from workflows.reconcile.payloads import StepInput
from workflows.reconcile.verdict import Outcome, Verdict

Execute = Callable[[Step, StepInput], Awaitable[Outcome]]


async def run_steps(kind: OrderKind, inputs: StepInput, execute: Execute) -> Outcome:
    """Runs the steps without `after` side by side, and then the steps that follow each of them.

    A step receives the status fields of the steps before it. Of two verdicts on one condition the later one counts.
    """
    steps = [step for step in kind.steps if step.condition.applies(inputs.order.spec)]
    return await _StepTree(steps, execute).run_after(None, inputs, blocker=None)


@dataclass(frozen=True)
class _StepTree:
    """The steps form a tree by their `after`. A `blocker` is the False verdict of an earlier step in the branch."""

    steps: list[Step]
    execute: Execute

    async def run_after(self, before: Step | None, inputs: StepInput, blocker: Verdict | None) -> Outcome:
        """Runs the branches that follow the step `before`, side by side."""
        branches = [self._run_branch(step, inputs, blocker) for step in self.steps if step.after is before]
        if len(branches) > 1:
            return Outcome.merged(await side_by_side(*branches))
        # A single branch, or none, needs no task of its own.
        return Outcome.merged([await only for only in branches])

    async def _run_branch(self, step: Step, inputs: StepInput, blocker: Verdict | None) -> Outcome:
        """Runs or skips the step, and then the steps after it."""
        if not step.when(inputs):
            return await self.run_after(step, inputs, blocker)  # the order does not need this step

        if blocker is None or step.despite(inputs):
            outcome = await self.execute(step, inputs)
            blocker = _first_false(outcome)
        else:
            outcome = _skipped(step, blocker)
        if step.condition.undeclared(inputs.order.spec):
            return outcome  # the spec leaves out this block, so the step had only leftovers to remove

        later = await self.run_after(step, inputs.with_status(outcome.fields), blocker)
        return _combined(outcome, later)


def _first_false(outcome: Outcome) -> Verdict | None:
    return next((verdict for verdict in outcome.verdicts if not verdict.status), None)


def _skipped(step: Step, blocker: Verdict) -> Outcome:
    if step.skipped is None:
        return Outcome(verdicts=())  # the blocker reports on this step's condition too
    return Outcome(verdicts=(step.skipped(blocker),))


def _combined(earlier: Outcome, later: Outcome) -> Outcome:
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
