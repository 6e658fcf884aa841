"""The workflow behind `c5c3-orders revoke`, which revokes or restores all access of one namespace.

The request and its progress are stored on a Lease, so a run can stop at any point without losing state. The watcher
starts a new run when the request or a child changes, and periodically.
"""

from contextlib import suppress
from datetime import timedelta

from temporalio import workflow

with workflow.unsafe.imports_passed_through():
    from activities.api.temporal.retries import RETRY
    from activities.revoke import contract
    from activities.revoke.contract import LeaseRef, NextPass

_PASSES = 40
"""How often a run executes the activity before it continues as new. This keeps its history below 500 events."""
_HEARTBEAT_TIMEOUT = timedelta(seconds=90)


@workflow.defn(name=contract.WORKFLOW, failure_exception_types=[workflow.NondeterminismError])
class LockoutRun:
    """Repeats the activity `enforce_lockout` until a revocation, or its undo, has nothing left to wait for.

    The activity returns the delay before its next execution. The signal `changed` cuts that delay short.
    """

    def __init__(self) -> None:
        self._changed = False

    @workflow.signal(description="The request or a child has changed. Sent by the watcher; no payload.")
    def changed(self) -> None:
        self._changed = True

    @workflow.run
    async def run(self, lease: LeaseRef) -> None:
        for _ in range(_PASSES):
            self._changed = False
            next_pass: NextPass = await workflow.execute_activity(
                contract.ACTIVITY,
                lease,
                result_type=NextPass,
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
