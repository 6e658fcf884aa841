"""The base class of the workflows that have the update `rotate`."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from temporalio import workflow
from temporalio.exceptions import ApplicationError

from workflows.run.phases import Serving

with workflow.unsafe.imports_passed_through():
    from workflows.api.controlplane import ControlPlane
    from workflows.reconcile import payloads
    from workflows.reconcile.verdict import Outcome, Verdict
    from workflows.run.failures import Moved, StepFailed
    from workflows.run.state import Rotated


class Rotating(Serving):
    """`rotate` records a request in the cluster. The reconciliation that follows makes the credential."""

    _plane: ControlPlane | None = None
    _generation = 0
    _refused = ""

    def generation(self, status: Mapping[str, Any]) -> int:
        """The generation of the credential in this status; 0 before the first."""
        raise NotImplementedError

    def credential_verdicts(self) -> tuple[Verdict, ...]:
        return self.result.verdicts

    def no_credential(self) -> str:
        """The refusal for an order without a credential."""
        return f"{self.ref.key} has no credential yet; see its {self.kind.condition_types[0]} condition"

    async def outcome(self, admitted: payloads.Admitted) -> Outcome:
        self._plane = admitted.plane
        self._refused = next((f"{v.reason}: {v.message}" for v in admitted.refused if not v.status), "")
        outcome = await super().outcome(admitted)
        self._generation = self.generation({**self.order.status, **outcome.fields})
        return outcome

    @workflow.update(description="Replace the credential. Returns its generation, and the obstacle to its delivery.")
    async def rotate(self) -> Rotated:
        # The credential is unknown until the run's first reconciliation has ended.
        await self.requests.until_ended(1)
        if (reason := self._why_not()) is not None:
            raise ApplicationError(reason, type="NotRotated")
        assert self.kind.rotation is not None, "only a kind with a rotation extends this class"
        self.requests.reserve_next()
        before = self._generation
        inputs = payloads.StepInput(ref=self.ref, order=self.order, plane=self._plane)
        try:
            await self.step(
                payloads.Activity(self.kind.rotation.activity, type(None)),
                payloads.RotationRequest(inputs=inputs, generation=before),
                f"rotate {self.ref.key}",
            )
        except (StepFailed, Moved) as error:
            raise ApplicationError(f"not rotated: {error}", type="NotRotated") from None
        await self.next_reconcile()
        verdicts = self.credential_verdicts()
        waits_on = next((f"{each.reason}: {each.message}" for each in verdicts if not each.status), "")
        if not waits_on and not (verdicts and self._generation > before):
            waits_on = self.result.note or (verdicts[0].message if verdicts else "the next reconciliation")
        return Rotated(generation=self._generation, delivered=not waits_on, waits_on=waits_on)

    @rotate.validator
    def _may_rotate(self) -> None:
        if self.requests.ended and (reason := self._why_not()) is not None:
            raise ApplicationError(reason, type="NotRotated")

    def _why_not(self) -> str | None:
        if self.requests.closing:
            return f"this run of {self.ref.key} is over; ask again"
        if not self.order.uid:  # the first reconciliation may fail to read the order
            return f"{self.ref.key} could not be read yet ({self.result.note}); ask again"
        if self.order.paused:
            return f"nothing is written for {self.ref.key}: {self.order.paused}"
        if self._refused:
            return f"{self.ref.key} is not served: {self._refused}"
        return self.no_credential() if self._plane is None or not self._generation else None
