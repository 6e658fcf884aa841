"""The workflow that serves one KeystoneRoleAssignment. Its steps are declared in `kind.py`."""

from __future__ import annotations

from temporalio import workflow

from workflows.run.phases import Serving

with workflow.unsafe.imports_passed_through():
    from workflows.keystoneroleassignment.kind import KIND
    from workflows.run.state import RunState


@workflow.defn(failure_exception_types=[workflow.NondeterminismError])
class KeystoneRoleAssignment(Serving):
    """Keeps one role of a user or a group on a project.

    If `admit` finds work to do, this step runs as an activity, and `report` writes the status:

    assign_role  imports the role and any group, claims the grant, and creates the RoleAssignment
    """

    kind = KIND

    @workflow.run
    async def run(self, run_state: RunState | None = None) -> None:
        await self.reconcile_loop()
