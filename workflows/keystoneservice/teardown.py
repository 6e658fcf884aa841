"""The workflow that tears down a deleted KeystoneService. Its stages are declared in `kind.py`."""

from __future__ import annotations

from temporalio import workflow

from workflows.run.phases import Teardown

with workflow.unsafe.imports_passed_through():
    from workflows.keystoneservice.kind import KIND
    from workflows.run.state import RunState


@workflow.defn(failure_exception_types=[workflow.NondeterminismError])
class KeystoneServiceTeardown(Teardown):
    """Compensates the order's steps. The finalizer stays until the activity `remove_registration` has done all this:

    1. Waits up to ten minutes for K-ORC objects that log in with the delivered Secret.
    2. Deletes the children in `sweep.ALL`: credentials, roles, catalog, User, Project, delivery and passwords.
    3. Releases the claims.
    """

    kind = KIND

    @workflow.run
    async def run(self, run_state: RunState | None = None) -> None:
        await self.reconcile_loop()
