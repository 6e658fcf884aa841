"""The requests for a reconciliation, and the updates that wait for their result."""

from __future__ import annotations

from dataclasses import dataclass, field

from temporalio import workflow

from workflows.api.requests import LAST_RESYNC
from workflows.reconcile.payloads import OrderSeen
from workflows.reconcile.question import Question


@dataclass
class Requests:
    """Counts the requests and the reconciliations of one run.

    pending   a request has arrived since the current reconciliation began
    manual    the number of the latest reconciliation that a person has requested
    received  the number of requests
    begun     the number of the latest reconciliation
    ended     the number of the latest reconciliation that has a result
    awaited   the number of the reconciliation that an update waits for
    closing   the run is about to end or to continue as new
    resynced  the last value of the annotation `RESYNC_REQUESTED` that was taken
    resyncs   a resync has arrived since the current reconciliation began
    question  the state of the kind's inspection
    awaits    the last inspection has left the question pending, so a resync does not count as handled yet
    """

    pending: bool = False
    manual: int = 0
    received: int = 0
    begun: int = 0
    ended: int = 0
    awaited: int = 0
    closing: bool = False
    resynced: str = ""
    resyncs: bool = False
    question: Question = field(default_factory=Question)
    awaits: bool = False

    def add(self) -> None:
        self.pending = True
        self.received += 1

    def add_manual(self) -> None:
        self.manual = self.begun + 1
        self.add()

    def begin(self) -> None:
        self.pending = False
        self.begun += 1
        self._take_resyncs()

    def _take_resyncs(self) -> None:
        if self.resyncs:
            self.want_answer()
        self.resyncs = False

    def keep(self, question: Question) -> None:
        self.question = question
        self.awaits = question.is_pending

    def want_answer(self) -> None:
        self.question = self.question.model_copy(update={"wanted": True})

    @property
    def is_manual(self) -> bool:
        """True if a person has requested the current reconciliation."""
        return self.ended < self.manual <= self.begun

    def take_annotation(self, order: OrderSeen) -> bool:
        """Counts the current reconciliation as requested by a person if the annotation is new. Returns True if it is.

        The run remembers the value too, because the API server drops it from the status under an older definition.
        """
        if not self._is_unhandled(order) or order.resync == self.resynced:
            return False
        self.resynced = order.resync
        self.manual = max(self.manual, self.begun)
        return True

    def status_fields(self, order: OrderSeen) -> dict[str, str]:
        """Records the annotation's value in the status, unless it is there or its answer is still to come."""
        return {LAST_RESYNC: order.resync} if self._is_unhandled(order) and not self.awaits else {}

    def _is_unhandled(self, order: OrderSeen) -> bool:
        if order.resync in ("", order.status.get(LAST_RESYNC)):
            return False
        # During an upgrade, an earlier release may have run this workflow with the result of a newer `admit`.
        return bool(self.resynced) or workflow.patched(f"resync-annotation-{self.begun}")

    def reserve_next(self) -> int:
        """Defers continue-as-new until the next reconciliation has ended, and returns that reconciliation's number."""
        self.awaited = self.begun + 1
        return self.awaited

    async def until_ended(self, number: int) -> None:
        """Waits until this reconciliation, or the run, has ended."""
        await workflow.wait_condition(lambda: self.ended >= number or self.closing)

    async def until_answered(self) -> None:
        """Waits for the answer to an open question, but not for a question that has yet to begin."""
        while self.awaits and self.question.id and not self.closing:
            await self.until_ended(self.ended + 1)

    async def close(self) -> None:
        """Answers every accepted update, because an update does not outlive its run."""
        self.closing = True
        await workflow.wait_condition(workflow.all_handlers_finished)
        self._take_resyncs()  # the next run gets the question
