"""The workflow that tears down a deleted MariaDBDatabase. Its stages are declared in `kind.py`."""

from __future__ import annotations

from temporalio import workflow

from workflows.run.phases import Teardown

with workflow.unsafe.imports_passed_through():
    from workflows.mariadbdatabase.kind import KIND
    from workflows.run.state import RunState


@workflow.defn(failure_exception_types=[workflow.NondeterminismError])
class MariaDBDatabaseTeardown(Teardown):
    """Compensates the order's steps. Before `release` removes the finalizer, the activity `remove_database`:

    1. Revokes the logins in OpenBao, closes their connections, and deletes the role.
    2. Deletes the ExternalSecret.
    3. Deletes generator and Database. With the policy Delete, it drops the schema and releases its claim.
    4. Deletes the delivered Secret, and any child that is left.
    """

    kind = KIND

    @workflow.run
    async def run(self, run_state: RunState | None = None) -> None:
        await self.reconcile_loop()
