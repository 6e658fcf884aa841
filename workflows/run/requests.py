"""The requests for a reconciliation, and the updates that wait for their result."""

from __future__ import annotations

from dataclasses import dataclass

from temporalio import workflow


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
    """

    pending: bool = False
    manual: int = 0
    received: int = 0
    begun: int = 0
    ended: int = 0
    awaited: int = 0
    closing: bool = False

    def add(self) -> None:
        self.pending = True
        self.received += 1

    def begin(self) -> None:
        self.pending = False
        self.begun += 1

    def reserve_next(self) -> int:
        """Defers continue-as-new until the next reconciliation has ended, and returns that reconciliation's number."""
        self.awaited = self.begun + 1
        return self.awaited

    async def until_ended(self, number: int) -> None:
        """Waits until this reconciliation, or the run, has ended."""
        await workflow.wait_condition(lambda: self.ended >= number or self.closing)

    async def close(self) -> None:
        """Answers every accepted update, because an update does not outlive its run."""
        self.closing = True
        await workflow.wait_condition(workflow.all_handlers_finished)
