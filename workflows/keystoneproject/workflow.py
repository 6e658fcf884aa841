"""The workflow that serves one KeystoneProject. Its steps are declared in `kind.py`."""

from __future__ import annotations

from temporalio import workflow

from workflows.run.phases import Serving

with workflow.unsafe.imports_passed_through():
    from workflows.keystoneproject.kind import KIND
    from workflows.run.state import RunState


@workflow.defn(failure_exception_types=[workflow.NondeterminismError])
class KeystoneProject(Serving):
    """Keeps a project in Keystone.

    If `admit` finds work to do, this step runs as an activity, and `report` writes the status:

    provision_project  probes and claims the name and creates the Project, or imports an existing project
    """

    kind = KIND

    @workflow.run
    async def run(self, run_state: RunState | None = None) -> None:
        await self.reconcile_loop()
