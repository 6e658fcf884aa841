"""Sends requests as Temporal's signals and updates, if the user names its address and cannot annotate the order."""

from datetime import UTC
from typing import Any

from temporalio.client import Client, WorkflowUpdateFailedError, WorkflowUpdateRPCTimeoutOrCancelledError
from temporalio.service import RPCError, RPCStatusCode

from activities.api.orders.identity import RESYNC, OrderRef
from worker.cli.act.annotations import timeout_with_progress
from worker.cli.cluster.clients import CliClients
from worker.cli.cluster.orders import age
from worker.cli.explain import runs
from worker.cli.output.errors import CommandError
from worker.cli.output.suggestions import cli


async def signal_resync(clients: CliClients, ref: OrderRef) -> None:
    client = await clients.temporal()
    try:
        await client.get_workflow_handle(ref.workflow_id).signal(RESYNC)
    except RPCError as error:
        if error.status == RPCStatusCode.NOT_FOUND:
            raise _no_workflow_error(clients, ref) from None
        raise


async def update[Response](
    clients: CliClients, ref: OrderRef, name: str, result_type: type[Response], seconds: float
) -> Response:
    client = await clients.temporal()
    handle: Any = client.get_workflow_handle(ref.workflow_id)
    try:
        async with timeout_with_progress("a worker to respond", seconds):
            result: Response = await handle.execute_update(name, result_type=result_type)
            return result
    except TimeoutError, WorkflowUpdateRPCTimeoutOrCancelledError:
        raise CommandError(await _no_answer_message(client, clients.settings.task_queue, ref, seconds)) from None
    except WorkflowUpdateFailedError as error:
        raise CommandError(getattr(error.cause, "message", None) or str(error.cause)) from None
    except RPCError as error:
        if error.status == RPCStatusCode.NOT_FOUND:
            raise _no_workflow_error(clients, ref) from None
        raise


def _no_workflow_error(clients: CliClients, ref: OrderRef) -> CommandError:
    return CommandError(
        f"no workflow is running for {ref.workflow_id} in Temporal namespace {clients.settings.temporal_namespace}"
    )


async def _no_answer_message(client: Client, task_queue: str, ref: OrderRef, seconds: float) -> str:
    fact = f"no worker responded for {ref.workflow_id} within {seconds:g} s"
    pollers = await runs.pollers(client, task_queue)
    if not pollers:
        return f"{fact}: no worker is polling the task queue {task_queue}. Start `c5c3-orders worker` and try again"
    last = pollers[0].last_access_time.ToDatetime(UTC)
    return (
        f"{fact}: {pollers[0].identity} last polled the task queue {task_queue} {age(last)} ago. If that worker is"
        f" still running, the reconciliation continues, and `{cli()} explain ORDER` shows the current step"
    )
