"""The workflow that serves one MariaDBDatabase. Its steps are declared in `kind.py`."""

from __future__ import annotations

from temporalio import workflow

from workflows.run.phases import Serving

with workflow.unsafe.imports_passed_through():
    from workflows.mariadbdatabase.kind import KIND
    from workflows.run.state import RunState


@workflow.defn(failure_exception_types=[workflow.NondeterminismError])
class MariaDBDatabase(Serving):
    """Keeps a schema on the plane's MariaDB, and a login for it in the order's Secret.

    If `admit` finds work to do, these steps run as activities, and `report` writes the status:

    provision_database  claims and creates the schema, writes OpenBao's role, and has a login fetched
    deliver_database    then writes that login into the Secret
    """

    kind = KIND

    @workflow.run
    async def run(self, run_state: RunState | None = None) -> None:
        await self.reconcile_loop()
