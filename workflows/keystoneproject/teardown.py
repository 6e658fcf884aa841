"""The workflow that tears down a deleted KeystoneProject. Its stages are declared in `kind.py`."""

from __future__ import annotations

from temporalio import workflow

from workflows.run.phases import Teardown

with workflow.unsafe.imports_passed_through():
    from workflows.keystoneproject.kind import KIND
    from workflows.run.state import RunState


@workflow.defn(failure_exception_types=[workflow.NondeterminismError])
class KeystoneProjectTeardown(Teardown):
    """Compensates the order's steps. Before `release` removes the finalizer, the activity `remove_project`:

    1. Deletes the Project. The project stays in Keystone if it is retained, imported, or used by another order.
    2. Releases the claims.
    """

    kind = KIND

    @workflow.run
    async def run(self, run_state: RunState | None = None) -> None:
        await self.reconcile_loop()
