"""The order in which a kind's steps run. The workflow and the read-only check both use it."""

from __future__ import annotations

from collections.abc import Awaitable, Callable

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

    async def following(before: Step | None, inputs: StepInput, blocker: Verdict | None) -> Outcome:
        """Runs the steps that come after `before`. `blocker` is the False verdict that makes them wait."""
        branches = [branch(step, inputs, blocker) for step in steps if step.after is before]
        if len(branches) > 1:
            return Outcome.merged(await side_by_side(*branches))
        # A single branch, or none, needs no task of its own.
        return Outcome.merged([await only for only in branches])

    async def branch(step: Step, inputs: StepInput, blocker: Verdict | None) -> Outcome:
        """Runs or skips the step, and then the steps after it."""
        if not step.when(inputs):
            return await following(step, inputs, blocker)
        if blocker and not step.despite(inputs):
            outcome = Outcome(verdicts=(step.skipped(blocker),) if step.skipped else ())
        else:
            outcome = await execute(step, inputs)
            blocker = next((verdict for verdict in outcome.verdicts if not verdict.status), None)
        if step.condition.undeclared(inputs.order.spec):
            return outcome  # the spec leaves out this block, so the step had only leftovers to remove
        later = await following(step, inputs.with_status(outcome.fields), blocker)
        verdicts = tuple(_with_earlier_wait(outcome, verdict) for verdict in later.verdicts)
        return Outcome.merged([outcome, later.model_copy(update={"verdicts": verdicts})])

    return await following(None, inputs, None)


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
