"""The workflow that tears down a deleted KeystoneUser. Its stages are declared in `kind.py`."""

from __future__ import annotations

from temporalio import workflow

from workflows.run.phases import Teardown

with workflow.unsafe.imports_passed_through():
    from workflows.keystoneuser.kind import KIND
    from workflows.run.state import RunState


@workflow.defn(failure_exception_types=[workflow.NondeterminismError])
class KeystoneUserTeardown(Teardown):
    """Compensates the order's steps. Before `release` removes the finalizer, the activity `remove_user`:

    1. Deletes the delivered Secret first if K-ORC objects log in with it, and waits up to ten minutes for them.
    2. Deletes the backup, the User, the passwords and the delivered Secret.
    3. Releases the claims.
    """

    kind = KIND

    @workflow.run
    async def run(self, run_state: RunState | None = None) -> None:
        await self.reconcile_loop()
