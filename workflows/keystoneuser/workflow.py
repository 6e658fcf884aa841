"""The workflow that serves one KeystoneUser. Its steps are declared in `kind.py`."""

from __future__ import annotations

from temporalio import workflow

from workflows.run.rotating import Rotating

with workflow.unsafe.imports_passed_through():
    from workflows.keystoneuser.kind import KIND
    from workflows.run.state import RunState


@workflow.defn(failure_exception_types=[workflow.NondeterminismError])
class KeystoneUser(Rotating):
    """Keeps a user in Keystone, and its password in the order's Secret.

    If `admit` finds work to do, these steps run as activities, and `report` writes the status:

    provision_user    probes and claims the name, creates password and User, and rotates the password
    deliver_password  then writes the Secret, and its backup if the plane has a store
    """

    kind = KIND

    @workflow.run
    async def run(self, run_state: RunState | None = None) -> None:
        await self.reconcile_loop()
