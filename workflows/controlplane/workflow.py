"""The workflow that serves one ControlPlane. Its steps are declared in `kind.py`."""

from __future__ import annotations

from temporalio import workflow

from workflows.run.phases import Serving

with workflow.unsafe.imports_passed_through():
    from workflows.controlplane.kind import KIND
    from workflows.run.state import RunState


@workflow.defn(failure_exception_types=[workflow.NondeterminismError])
class ControlPlane(Serving):
    """Serves a plane that no other operator serves. It has no teardown.

    If `admit` finds work to do, these steps run as activities, and `report` writes the status:

    provision_plane       writes the secret stores
    probe_plane           then checks that Keystone accepts the admin's login, and gives that to K-ORC
    check_plane_database  replaces both without a Keystone: writes the stores, and checks the MariaDB through OpenBao
    """

    kind = KIND

    @workflow.run
    async def run(self, run_state: RunState | None = None) -> None:
        await self.reconcile_loop()
