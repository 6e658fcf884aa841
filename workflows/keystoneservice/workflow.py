"""The workflow that serves one KeystoneService, and its update `rotate`. Its steps are declared in `kind.py`."""

from __future__ import annotations

from typing import Any

from temporalio import workflow
from temporalio.exceptions import ApplicationError

from workflows.reconcile.phases import Serving
from workflows.reconcile.run import Moved, Trouble

with workflow.unsafe.imports_passed_through():
    from workflows.api.meta import Model
    from workflows.keystoneservice import gates, reasons
    from workflows.keystoneservice.kind import KIND
    from workflows.reconcile import steps
    from workflows.reconcile.kind import Step
    from workflows.reconcile.run_state import RunState
    from workflows.reconcile.verdict import Outcome


class Rotated(Model):
    """The result of `rotate`.

    generation  the wanted password generation
    delivered   the consumer Secret holds that password
    waits_on    the obstacle, if it is not delivered
    """

    generation: int
    delivered: bool
    waits_on: str = ""


@workflow.defn(failure_exception_types=[workflow.NondeterminismError])
class KeystoneService(Serving):
    """Keeps the order's catalog entry and account as declared."""

    kind = KIND

    @workflow.init
    def __init__(self, run_state: RunState | None = None) -> None:
        super().__init__(run_state)
        self._plane: Any = None
        self._generation = 0
        self._refused = ""

    @workflow.run
    async def run(self, run_state: RunState | None = None) -> None:
        await self.reconcile_loop()

    async def outcome(self, admitted: steps.Admitted) -> Outcome:
        """Also keeps the plane, the refusal and the password generation for `rotate`."""
        self._plane = admitted.plane
        self._refused = next((f"{v.reason}: {v.message}" for v in admitted.refused if not v.status), "")
        outcome = await super().outcome(admitted)
        known = outcome.fields.get("account") or self.order.status.get("account") or {}
        self._generation = known.get("passwordGeneration") or 0
        return outcome

    async def execute(self, step: Step, inputs: steps.StepInput) -> Outcome:
        """Histories without the patch have no activity for an undeclared block whose children are gone."""
        order = inputs.order
        undeclared = step.condition.undeclared(order.spec)
        swept = undeclared and all(gates.swept(order.status, order.generation, block) for block in undeclared.fields)
        if undeclared and swept and not workflow.patched("every-block-is-looked-at"):
            return undeclared
        return await super().execute(step, inputs)

    # -- rotation -----------------------------------------------------------------------------------------------

    @workflow.update(description="Give the account a new password. Answers with its generation, and what it waits on.")
    async def rotate(self) -> Rotated:
        # The account is unknown until the run's first reconciliation has ended.
        await workflow.wait_condition(lambda: self._reconciles_ended > 0 or self._closing)
        if (reason := self._why_not()) is not None:
            raise ApplicationError(reason, type="NotRotated")
        self.hold_for_next_reconcile()
        before = self._generation
        inputs = steps.StepInput(ref=self.ref, order=self.order, plane=self._plane)
        try:
            await self.step(
                steps.Activity(KIND.rotation, type(None)),
                steps.RotationRequest(inputs=inputs, generation=before),
                f"rotate {self.ref.key}",
            )
        except (Trouble, Moved) as error:
            raise ApplicationError(f"not rotated: {error}", type="NotRotated") from None
        await self.next_reconcile()
        verdict = next((each for each in self.verdicts if each.type == reasons.ACCOUNT_READY), None)
        rotated = self._generation > before
        if verdict is None or (verdict.status and not rotated):
            waits_on = self.describe().note or "the next pass over the order"
        else:
            waits_on = "" if verdict.status else f"{verdict.reason}: {verdict.message}"
        return Rotated(generation=self._generation, delivered=not waits_on, waits_on=waits_on)

    @rotate.validator
    def _may_rotate(self) -> None:
        if self._reconciles_ended and (reason := self._why_not()) is not None:
            raise ApplicationError(reason, type="NotRotated")

    def _why_not(self) -> str | None:
        """Why no password can be rotated now; None when one can."""
        if self._closing:
            return f"this run of {self.ref.key} is over; ask again"
        if not self.order.uid:  # the first reconciliation may fail to read the order
            return f"{self.ref.key} could not be read yet ({self.describe().note}); ask again"
        if not self.order.spec.get("account"):
            return f"{self.ref.key} declares no account, so there is no password to rotate"
        if self.order.paused:
            return f"nothing is written for {self.ref.key}: {self.order.paused}"
        if self._refused:
            return f"{self.ref.key} is not served: {self._refused}"
        if self._plane is None or not self._generation:
            return f"the account of {self.ref.key} has no user yet; see its AccountReady condition"
        return None
