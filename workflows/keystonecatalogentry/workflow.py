"""The workflow that serves one KeystoneCatalogEntry. Its steps are declared in `kind.py`."""

from __future__ import annotations

from temporalio import workflow

from workflows.run.phases import Serving

with workflow.unsafe.imports_passed_through():
    from workflows.keystonecatalogentry.kind import KIND
    from workflows.run.state import RunState


@workflow.defn(failure_exception_types=[workflow.NondeterminismError])
class KeystoneCatalogEntry(Serving):
    """Keeps a service and its endpoints in the catalog.

    If `admit` finds work to do, this step runs as an activity, and `report` writes the status:

    provision_catalog_entry  probes and claims type and name, then creates the Service and its Endpoints
    """

    kind = KIND

    @workflow.run
    async def run(self, run_state: RunState | None = None) -> None:
        await self.reconcile_loop()
