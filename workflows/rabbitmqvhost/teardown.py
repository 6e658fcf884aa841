"""The workflow that tears down a deleted RabbitMQVhost. Its stages are declared in `kind.py`."""

from __future__ import annotations

from temporalio import workflow

from workflows.run.phases import Teardown

with workflow.unsafe.imports_passed_through():
    from workflows.rabbitmqvhost.kind import KIND
    from workflows.run.state import RunState


@workflow.defn(failure_exception_types=[workflow.NondeterminismError])
class RabbitMQVhostTeardown(Teardown):
    """Compensates the order's steps. Before `release` removes the finalizer, the activity `remove_vhost`:

    1. Removes the users from the broker.
    2. Deletes the backup, and then the passwords and the delivered Secret.
    3. Deletes the Vhost. The order's policy decides whether the broker keeps it.
    4. Releases the claims.
    """

    kind = KIND

    @workflow.run
    async def run(self, run_state: RunState | None = None) -> None:
        await self.reconcile_loop()
