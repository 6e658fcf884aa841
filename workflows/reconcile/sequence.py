"""The order in which a kind's steps run. The workflow and the read-only check both use it."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterator

from workflows.reconcile.concurrency import side_by_side
from workflows.reconcile.kind import OrderKind, Step
from workflows.reconcile.steps import StepInput
from workflows.reconcile.verdict import Outcome, Verdict

Execute = Callable[[Step, StepInput], Awaitable[Outcome]]


async def run_steps(kind: OrderKind, inputs: StepInput, execute: Execute, after: Step | None = None) -> Outcome:
    """Runs the steps that follow `after` side by side, and then the steps that follow each of them.

    A step receives the status fields of the steps before it. Of two verdicts on one condition the later one counts.
    """

    async def branch(step: Step) -> Outcome:
        outcome = await execute(step, inputs)
        (verdict,) = outcome.verdicts
        if step.condition.undeclared(inputs.order.spec):
            return outcome
        if not verdict.status:
            return Outcome.merged([outcome, Outcome(verdicts=tuple(_skipped(kind, step, verdict)))])
        return Outcome.merged([outcome, await run_steps(kind, inputs.with_status(outcome.fields), execute, step)])

    branches = [branch(step) for step in kind.steps if step.after is after]
    if len(branches) > 1:
        return Outcome.merged(await side_by_side(*branches))
    return Outcome.merged([await each for each in branches])


def _skipped(kind: OrderKind, blocked: Step, verdict: Verdict) -> Iterator[Verdict]:
    for step in kind.steps:
        if step.after is blocked:
            if step.skipped:
                yield step.skipped(verdict)
            yield from _skipped(kind, step, verdict)
