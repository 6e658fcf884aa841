"""The workflow that serves one CredentialRotation. Its steps are declared in `kind.py`."""

from __future__ import annotations

from temporalio import workflow

from workflows.run.phases import Serving

with workflow.unsafe.imports_passed_through():
    from workflows.credentialrotation.kind import KIND
    from workflows.run.state import RunState


@workflow.defn(failure_exception_types=[workflow.NondeterminismError])
class CredentialRotation(Serving):
    """Carries out one rotation. It makes no children, and so has no teardown.

    If `admit` finds work to do, this step runs as an activity, and `report` writes the status:

    rotate_credential  requests the next credential, and waits for its delivery
    """

    kind = KIND

    @workflow.run
    async def run(self, run_state: RunState | None = None) -> None:
        await self.reconcile_loop()
