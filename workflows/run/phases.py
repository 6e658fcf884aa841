"""The two base classes of every kind's workflows: one serves an order, the other tears it down.

Both run under the order's workflow id and continue as each other, so provisioning and teardown never overlap.
"""

from __future__ import annotations

from dataclasses import replace

from temporalio import workflow
from temporalio.common import RetryPolicy

from workflows.run.loop import Run

with workflow.unsafe.imports_passed_through():
    from workflows.declaration.sequence import run_steps
    from workflows.declaration.steps import Step
    from workflows.reconcile import payloads
    from workflows.reconcile.question import Inspected, Inspecting
    from workflows.reconcile.verdict import Outcome, Verdict, not_ready
    from workflows.run.display import DELETING
    from workflows.run.failures import Finished, StepFailed

# The status of a Ready order must not wait for six attempts. The run retries a usable order within its grace period.
_RETRY_USABLE = replace(payloads.RETRY, maximum_attempts=2)
_RETRY_BROKEN = replace(payloads.RETRY, maximum_attempts=3)


class Serving(Run):
    """Admits the order, runs the steps of its kind, and writes its status."""

    _retry: RetryPolicy | None = None

    async def reconcile(self) -> None:
        try:
            admitted = await self._admit()
            outcome = await self._inspected(admitted, await self.outcome(admitted))
        except StepFailed:
            self.requests.awaits = False  # the failure is the answer to a resync
            raise
        await self.report(outcome, note=self.order.paused)
        self.usable = self.usable or self.result.ready

    async def outcome(self, admitted: payloads.Admitted) -> Outcome:
        """A gate's refusal, the result of the read-only check of a Ready order, or the result of the steps."""
        if admitted.refused:
            return Outcome(verdicts=admitted.refused, fields=self.kind.undeclared(self.order.spec).fields)
        if admitted.found is not None and not self._hurries(admitted.found):
            return admitted.found
        resync = self.requests.is_manual
        inputs = payloads.StepInput(ref=self.ref, order=self.order, plane=admitted.plane, resync=resync)
        return await run_steps(self.kind, inputs, self.execute)

    def _hurries(self, found: Outcome) -> bool:
        """True if a person has asked for a Ready order that waits for something. Its steps may end that wait."""
        waits = any(verdict.requeue_after for verdict in found.verdicts)
        return waits and self.requests.is_manual and self.patched("resync-runs-the-steps")

    async def _inspected(self, admitted: payloads.Admitted, outcome: Outcome) -> Outcome:
        """The outcome after the kind's inspection, if that has work."""
        inspection = self.kind.inspection
        question = self.requests.question
        if inspection is None or admitted.refused:
            # The gate of a refused admin opens only for a login that works, so the next question may try it.
            self.requests.keep(question.dropped().model_copy(update={"refused": False}))
            return outcome
        if self.usable and any(verdict.trouble for verdict in outcome.verdicts):
            self.requests.awaits = False  # the question stays for the next attempt
            return outcome
        if not question.needs_inspection(outcome) or not self.patched("resync-inspects"):
            self.requests.keep(question.dropped())
            return outcome
        inputs = payloads.StepInput(ref=self.ref, order=self.order, plane=admitted.plane).with_status(outcome.fields)
        inspected = await self.step(
            payloads.Activity(inspection.inspector.activity, Inspected),
            Inspecting(inputs=inputs, verdicts=outcome.verdicts, question=question),
            f"{inspection.inspector.summary} about {self.ref.key}",
            self._retry,
        )
        self.requests.keep(inspected.question)
        self.result = replace(self.result, steps=outcome.verdicts)
        return outcome.model_copy(update={"verdicts": inspected.verdicts})

    async def execute(self, step: Step, inputs: payloads.StepInput) -> Outcome:
        """Runs one step as an activity. A failure becomes a verdict, so that the other steps continue."""
        summary = step.summary.format(order=self.ref.key)
        try:
            outcome = await self.step(payloads.Activity(step.name, Outcome), inputs, summary, self._retry)
        except StepFailed as failure:
            if step.errors is not None and failure.type not in step.errors:
                raise
            return self.failure_verdict(step.condition.type, step.condition.error, failure)
        self.usable = self.usable and all(verdict.status for verdict in outcome.verdicts)
        return outcome

    async def _admit(self) -> payloads.Admitted:
        """Reads the order. If it is deleted, the run continues as its teardown."""
        teardown = f"{self.kind.name}Teardown"
        state = " (Ready)" if self.result.ready else ""
        found = await self.step(payloads.ADMIT, self.ref, f"admit {self.ref.key}{state}")
        self.observe(found)
        if found.state is payloads.State.GONE:
            if self.orphaned is None or found.unknown:
                raise Finished
            # The API server deletes an order at once if it had no finalizer when the request arrived.
            await self.hand_over(teardown)
        begun = payloads.StepInput(ref=self.ref, order=found.order, plane=found.plane, gone=True)
        self.orphaned = begun if found.begun else None
        if found.state is payloads.State.DELETING:
            if not found.order.finalized:
                raise Finished
            self.late_writes.allow_for_earlier_run()
            await self.hand_over(teardown)
        self.late_writes.after_admission(new=found.begun or not found.order.finalized)
        self.result = replace(self.result, gated=bool(found.refused))
        self.usable = found.order.was_ready and not (found.broken or found.refused or found.order.paused)
        self._retry = _RETRY_BROKEN if found.broken else None
        if self.usable:
            self._retry = _RETRY_USABLE
        if found.trouble:
            raise StepFailed(found.trouble)
        return found


class Teardown(Run):
    """Removes the children of a deleted order, and then its finalizer."""

    tearing_down = True

    async def reconcile_loop(self) -> None:
        await self.late_writes.outlast()
        await super().reconcile_loop()

    async def reconcile(self) -> None:
        examined = await self.step(payloads.EXAMINE, self.ref, f"examine {self.ref.key}")
        self.observe(examined)
        if examined.state is payloads.State.PRESENT:
            await self.hand_over(self.kind.name)
        if examined.state is payloads.State.GONE and self.orphaned is not None and not examined.unknown:
            await self._remove_orphans(self.orphaned)
            return
        self.orphaned = None
        if examined.state is payloads.State.GONE or not self.order.finalized:
            raise Finished
        if examined.trouble:
            raise StepFailed(examined.trouble)
        if self.order.paused:
            self._waits_for((self.order.paused,))
            await self.report(Outcome(verdicts=()), note=f"Deletion waits: {self.order.paused}")
        else:
            await self._remove_and_release(examined)

    def outdated(self) -> tuple[Verdict, ...]:
        """No step runs during a deletion, so a False condition names a lifted hold or a cause from before."""
        unmet = {
            each.get("type") for each in self.order.status.get("conditions") or () if each.get("status") == "False"
        }
        types = [each for each in self.kind.condition_types if each in unmet]
        if not types or self.order.paused or not self.patched("deletion-replaces-causes"):
            return ()
        return tuple(not_ready(each, DELETING, "The order is being deleted.") for each in types)

    async def _remove_and_release(self, examined: payloads.Admitted) -> None:
        resync = self.requests.is_manual
        inputs = payloads.StepInput(ref=self.ref, order=self.order, plane=examined.plane, resync=resync)
        removal = await self._remove(inputs, f"remove the children of {self.ref.key}")
        for name in examined.names:
            if removal.held or removal.left:
                break
            named = inputs.model_copy(update={"ref": self.ref.under(name)})
            removal = await self._remove(named, f"remove what {self.ref.key} made on {name}")
        if removal.held:
            await self.report(Outcome(verdicts=removal.held))
        elif removal.left:
            self._waits_for(removal.left)
            outcome = Outcome(verdicts=(), retried=removal.retried)
            await self.report(outcome, note=f"Deletion waits for {'; '.join(removal.left)}")
        else:
            await self.step(payloads.RELEASE, inputs, f"release {self.ref.key}")
            raise Finished

    async def _remove_orphans(self, inputs: payloads.StepInput) -> None:
        """Removes the children of an order that vanished before its finalizer took effect."""
        removal = await self._remove(inputs, f"remove the children of {self.ref.key}, which is gone")
        self._waits_for(removal.left or tuple(verdict.message for verdict in removal.held))
        if not (removal.left or removal.held):
            raise Finished

    async def _remove(self, inputs: payloads.StepInput, summary: str) -> payloads.Remains:
        assert self.kind.removal is not None, "only a kind with a removal has a teardown"
        retry = None if inputs.plane else payloads.RETRY  # without the plane, no later removal makes up for a failure
        return await self.step(payloads.Activity(self.kind.removal.activity, payloads.Remains), inputs, summary, retry)

    def _waits_for(self, left: tuple[str, ...]) -> None:
        self.result = replace(self.result, left=left)
