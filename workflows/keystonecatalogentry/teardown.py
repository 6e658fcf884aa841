"""The workflow that tears down a deleted KeystoneCatalogEntry. Its stages are declared in `kind.py`."""

from __future__ import annotations

from temporalio import workflow

from workflows.run.phases import Teardown

with workflow.unsafe.imports_passed_through():
    from workflows.keystonecatalogentry.kind import KIND
    from workflows.run.state import RunState


@workflow.defn(failure_exception_types=[workflow.NondeterminismError])
class KeystoneCatalogEntryTeardown(Teardown):
    """Compensates the order's steps. Before `release` removes the finalizer, the activity `remove_catalog_entry`:

    1. Deletes the Endpoints, and then the Service. A service with foreign endpoints stays in the catalog.
    2. Releases the claims.
    """

    kind = KIND

    @workflow.run
    async def run(self, run_state: RunState | None = None) -> None:
        await self.reconcile_loop()
