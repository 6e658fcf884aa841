"""The workflow that serves one RabbitMQVhost. Its steps are declared in `kind.py`."""

from __future__ import annotations

from temporalio import workflow

from workflows.run.rotating import Rotating

with workflow.unsafe.imports_passed_through():
    from workflows.rabbitmqvhost.kind import KIND
    from workflows.run.state import RunState


@workflow.defn(failure_exception_types=[workflow.NondeterminismError])
class RabbitMQVhost(Rotating):
    """Keeps a vhost on the plane's broker, and a login for it in the order's Secret.

    If `admit` finds work to do, these steps run as activities, and `report` writes the status:

    provision_vhost  creates the Vhost, and a User and a Permission for each generation
    deliver_vhost    then writes the Secret, and its backup if the plane has a store
    """

    kind = KIND

    @workflow.run
    async def run(self, run_state: RunState | None = None) -> None:
        await self.reconcile_loop()
