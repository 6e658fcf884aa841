"""The base class of the workflows that rotate a credential, at the update `rotate` or at an order's annotation."""

from __future__ import annotations

from temporalio import workflow
from temporalio.exceptions import ApplicationError

from workflows.run.phases import Serving

with workflow.unsafe.imports_passed_through():
    from workflows.api.controlplane import ControlPlane
    from workflows.reconcile import payloads
    from workflows.reconcile.verdict import Outcome, Verdict
    from workflows.run.failures import OrderChanged, StepFailed
    from workflows.run.state import Rotated


class Rotating(Serving):
    """A request is recorded on a child, where it outlasts the run and the annotation. The steps make the credential."""

    _plane: ControlPlane | None = None
    _generation = 0
    _refused = ""
    _recorded = ("", False)

    def credential_verdicts(self) -> tuple[Verdict, ...]:
        return self.result.verdicts

    def no_credential(self) -> str:
        """The refusal for an order without a credential."""
        return f"{self.ref.key} has no credential yet; see its {self.kind.condition_types[0]} condition"

    def on_annotation(self) -> None:
        """`rotate` writes the annotation of a resync too, and must not use up the question of that minute."""
        if not self.order.replaces or self._recorded == (self.order.replaces, self.order.revokes):
            super().on_annotation()

    async def outcome(self, admitted: payloads.Admitted) -> Outcome:
        self._plane = admitted.plane
        self._refused = next((f"{v.reason}: {v.message}" for v in admitted.refused if not v.status), "")
        if self._has_new_request(admitted):
            outcome = await self._outcome_with_request(admitted)
        else:
            outcome = await super().outcome(admitted)
        self._generation = self._generation_in(outcome)
        return outcome

    def _has_new_request(self, admitted: payloads.Admitted) -> bool:
        """An annotation counts once, because each request skips a failed generation. A `resync` repeats it."""
        order = self.order
        if not order.replaces or order.paused or admitted.refused:
            return False
        if self._recorded == (order.replaces, order.revokes) and not self.requests.is_manual:
            return False
        return self.patched("rotate-annotation")

    async def _outcome_with_request(self, admitted: payloads.Admitted) -> Outcome:
        """The steps run even if the request could not be recorded, because they may repair the child that takes it."""
        unchecked = admitted.model_copy(update={"found": None})
        try:
            await self._request(self._generation_in(Outcome(verdicts=())))
        except StepFailed:
            outcome = await super().outcome(unchecked)
            if all(verdict.status for verdict in outcome.verdicts):
                raise  # a Ready order would not be reconciled again
            return outcome
        self._recorded = (self.order.replaces, self.order.revokes)
        return await super().outcome(unchecked)

    async def _request(self, generation: int) -> None:
        """Requests the credential after this generation."""
        assert self.kind.rotation is not None, "only a kind with a rotation extends this class"
        inputs = payloads.StepInput(ref=self.ref, order=self.order, plane=self._plane)
        await self.step(
            payloads.Activity(self.kind.rotation.activity, type(None)),
            payloads.RotationRequest(inputs=inputs, generation=generation),
            f"rotate {self.ref.key}",
        )

    def _generation_in(self, outcome: Outcome) -> int:
        """The live generation once this outcome is in the status."""
        assert self.kind.credential is not None, "only a kind with a credential extends this class"
        return self.kind.credential(self.order.spec, {**self.order.status, **outcome.fields}).generation

    @workflow.update(description="Replace the credential. Returns its generation, and the obstacle to its delivery.")
    async def rotate(self) -> Rotated:
        # The credential is unknown until the run's first reconciliation has ended.
        await self.requests.until_ended(1)
        if (reason := self._why_not()) is not None:
            raise ApplicationError(reason, type="NotRotated")
        self.requests.reserve_next()
        before = self._generation
        try:
            await self._request(before)
        except (StepFailed, OrderChanged) as error:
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
