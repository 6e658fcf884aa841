"""The workflow that serves one KeystoneApplicationCredential. Its steps are declared in `kind.py`."""

from __future__ import annotations

from temporalio import workflow

from workflows.run.rotating import Rotating

with workflow.unsafe.imports_passed_through():
    from workflows.keystoneapplicationcredential.kind import KIND
    from workflows.run.state import RunState


@workflow.defn(failure_exception_types=[workflow.NondeterminismError])
class KeystoneApplicationCredential(Rotating):
    """Keeps a valid application credential in the order's Secret.

    If `admit` finds work to do, these steps run as activities, and `report` writes the status:

    provision_credential  creates each generation, and revokes the previous one after its grace period
    deliver_credential    then writes the Secret, and its backup if the plane has a store
    """

    kind = KIND

    @workflow.run
    async def run(self, run_state: RunState | None = None) -> None:
        await self.reconcile_loop()
