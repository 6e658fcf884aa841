"""The workflow that tears down a deleted KeystoneRoleAssignment. Its stages are declared in `kind.py`."""

from __future__ import annotations

from temporalio import workflow

from workflows.run.phases import Teardown

with workflow.unsafe.imports_passed_through():
    from workflows.keystoneroleassignment.kind import KIND
    from workflows.run.state import RunState


@workflow.defn(failure_exception_types=[workflow.NondeterminismError])
class KeystoneRoleAssignmentTeardown(Teardown):
    """Compensates the order's steps. Before `release` removes the finalizer, the activity `remove_assignment`:

    1. Detaches the RoleAssignment if its grant is another order's.
    2. Deletes it with its imports, and has Keystone confirm that the role is revoked.
    3. Releases the claims.
    """

    kind = KIND

    @workflow.run
    async def run(self, run_state: RunState | None = None) -> None:
        await self.reconcile_loop()
