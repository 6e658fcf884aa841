"""Repeats the pass of one lockout until nothing is left to wait for.

All state is on the Lease, so a run may end at any point. The watcher starts the next one: after a change of the request
or of a child, and at intervals.
"""

from __future__ import annotations

from contextlib import suppress
from datetime import timedelta

from temporalio import workflow

with workflow.unsafe.imports_passed_through():
    from workflows.lockout import contract
    from workflows.lockout.contract import LeaseRef, Next
    from workflows.reconcile.payloads import RETRY

_PASSES = 40
"""The passes of one run, which keeps its history below 500 events."""
_HEARTBEAT_TIMEOUT = timedelta(seconds=90)


@workflow.defn(name=contract.WORKFLOW, failure_exception_types=[workflow.NondeterminismError])
class LockoutRun:
    def __init__(self) -> None:
        self._changed = False

    @workflow.signal(description="The request or a child has changed. Sent by the watcher; no payload.")
    def changed(self) -> None:
        self._changed = True

    @workflow.run
    async def run(self, lease: LeaseRef) -> None:
        for _ in range(_PASSES):
            self._changed = False
            next_pass: Next = await workflow.execute_activity(
                contract.ACTIVITY,
                lease,
                result_type=Next,
                start_to_close_timeout=contract.LONGEST_RUN,
                heartbeat_timeout=_HEARTBEAT_TIMEOUT,
                retry_policy=RETRY,
                priority=contract.PRIORITY,
            )
            if self._changed:
                continue
            if next_pass.seconds is None:
                return
            with suppress(TimeoutError):
                await workflow.wait_condition(lambda: self._changed, timeout=next_pass.seconds)
        workflow.continue_as_new(lease)
