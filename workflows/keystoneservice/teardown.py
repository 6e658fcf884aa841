"""The workflow that tears down a deleted KeystoneService. Its stages are declared in `kind.py`."""

from __future__ import annotations

from temporalio import workflow

from workflows.run.phases import Teardown

with workflow.unsafe.imports_passed_through():
    from workflows.keystoneservice.kind import KIND
    from workflows.run.state import RunState


@workflow.defn(failure_exception_types=[workflow.NondeterminismError])
class KeystoneServiceTeardown(Teardown):
    """Compensates the order's steps. Before `release` removes the finalizer, the activity `remove_registration`:

    1. Deletes the delivered Secret first if K-ORC objects log in with it, and waits up to ten minutes for them.
    2. Deletes the children in `sweep.ALL`: credentials, roles, catalog, User, Project, delivery and passwords.
    3. Releases the claims.
    """

    kind = KIND

    @workflow.run
    async def run(self, run_state: RunState | None = None) -> None:
        await self.reconcile_loop()
