"""Checks that Temporal has the search attributes, workers that poll and answer, and a run for every order.

Workers are tested with a query, because Temporal's list of pollers can be minutes old. The worker that answers
then polls again, which distinguishes it from the stopped workers on that list.
"""

import shlex
import time
from collections.abc import Sequence
from datetime import UTC, datetime, timedelta

from temporalio.api.taskqueue.v1 import PollerInfo
from temporalio.api.workflowservice.v1 import DescribeNamespaceRequest, GetSystemInfoRequest
from temporalio.client import Client, WorkflowExecutionDescription, WorkflowExecutionStatus, WorkflowQueryFailedError
from temporalio.service import RPCError, RPCStatusCode

from activities.api.kubernetes.kinds import CONTROL_PLANE
from activities.api.orders.identity import OrderRef
from activities.api.temporal import search
from activities.clients.encryption import CannotOpen
from activities.revoke import contract
from worker.cli.arguments import MANAGEMENT
from worker.cli.cluster.clients import CommandLineSettings
from worker.cli.cluster.orders import TARGETS, Order, OrderList, age, missed_turn
from worker.cli.doctor import versions
from worker.cli.doctor.check import Check, fail, ok, skip, warn
from worker.cli.explain import runs
from worker.cli.output.suggestions import cli, kubectl
from worker.runtime import failing_runs, temporal
from worker.runtime.temporal import TemporalUnusable

AREA = "temporal"
_YOUNG = timedelta(seconds=20)
"""A younger order may have no run yet, or its run may not be in visibility yet."""
_OPEN = f'ExecutionStatus = "Running" AND WorkflowType != "{contract.WORKFLOW}" AND TaskQueue = "{{}}"'
"""Selects the open runs of orders and planes. A revoke request's run has no order, and answers no query."""
_OF_ONE_WORKFLOW = (RPCStatusCode.INVALID_ARGUMENT, RPCStatusCode.INTERNAL, RPCStatusCode.DATA_LOSS)
_NAMED_RUNS = 5
_LATELY = timedelta(minutes=2)
"""The orders were listed less than this time before their runs."""
_CLOCK_SKEW = timedelta(seconds=5)
_WATCHER_START = timedelta(minutes=1)
_START_OF_A_RUN = timedelta(seconds=0.2)
"""Twice the time that a new watcher takes for each order by default."""
_ANSWER = timedelta(seconds=5)
_START = "start `c5c3-orders worker` with the same C5C3_TEMPORAL_ADDRESS, namespace and task queue as this command"


async def checks(client: Client, settings: CommandLineSettings) -> list[Check]:
    """Checks the search attributes, the workers and the task queue of a Temporal that has answered."""
    where = f"Temporal at {settings.temporal_address}, namespace {settings.temporal_namespace}"
    results = [ok(AREA, f"connected to {where}")]
    try:
        await temporal.check_search_attributes(client)
        results.append(ok(AREA, "the search attributes are registered"))
    except TemporalUnusable as error:
        text, _, remedy = str(error).partition(": ")
        results.append(fail(AREA, text, remedy))
    results.append(await _check_workers(client, settings.task_queue))
    results += await check_stuck_workflows(client, settings.task_queue)
    return results + await check_other_task_queues(client, settings.task_queue)


def report_not_configured(namespace: str) -> Check:
    """Returns the result "skipped" for an external Temporal whose address the user has not given."""
    command = f"{kubectl()} -n {namespace} exec deployment/c5c3-orders-worker -- c5c3-orders doctor"
    return skip(AREA, f"Temporal is not checked without --temporal-address. To check it from a worker pod: {command}")


def check_unprotected_access(client: Client) -> list[Check]:
    """Warns if Temporal has accepted the doctor's connection without TLS and without an API key."""
    config = client.service_client.config
    if config.tls or config.api_key:
        return []
    text = (
        f"Temporal at {config.target_host} accepts connections without TLS or an API key, so anyone who can reach"
        " it can use the worker's permissions to read every Secret in the cluster"
    )
    remedy = "require client certificates or an API key, and set the chart's temporal.tls or temporal.apiKey"
    return [warn(AREA, text, remedy)]


async def check_other_task_queues(client: Client, task_queue: str) -> list[Check]:
    """Reports open runs on another task queue, which no worker of this installation serves."""
    query = search.stranded_query(task_queue)
    async for run in client.list_workflows(query, page_size=1, limit=1):
        count = (await client.count_workflows(query)).count
        text = f"workflows on a task queue other than {task_queue}: {count}, such as {run.id} on {run.task_queue}"
        remedy = (
            "use the same C5C3_TASK_QUEUE for the worker, the watcher and this command. The watcher moves the workflows"
            " of its orders to its own queue. Terminate any workflow whose order no longer exists"
        )
        return [fail(AREA, text, remedy)]
    return []


async def check_stuck_workflows(client: Client, task_queue: str) -> list[Check]:
    """Reports the runs whose workflow task keeps failing, or that this Temporal cannot list them."""
    if not await _reports_problems(client):
        text = (
            "this Temporal server does not reliably mark stuck workflows,"
            " so the watcher may not restart them after an upgrade"
        )
        remedy = (
            f"use Temporal {failing_runs.RELIABLE_SINCE} or newer, and do not set"
            " system.numConsecutiveWorkflowTaskProblemsToTriggerSearchAttribute to 0"
        )
        return [warn(AREA, text, remedy)]
    query = failing_runs.stuck_query(task_queue)
    named = [run.id async for run in client.list_workflows(query, limit=_NAMED_RUNS)]
    if not named:
        return []
    count = max(len(named), (await client.count_workflows(query)).count)
    text = f"stuck workflows (their workflow task keeps failing): {count}, such as {', '.join(named)}"
    remedy = (
        "the watcher restarts a stuck workflow within five minutes. If it does not, terminate each one"
        f" (no data is lost): `{_workflow_command(client, 'terminate', named[0])}`"
    )
    return [fail(AREA, text, remedy)]


def _workflow_command(client: Client, verb: str, workflow_id: str) -> str:
    """Returns a `temporal workflow` command for the server and namespace that the doctor has checked."""
    where = ("--address", client.service_client.config.target_host, "--namespace", client.namespace)
    return shlex.join(("temporal", "workflow", verb, *where, "--workflow-id", workflow_id))


async def _reports_problems(client: Client) -> bool:
    service = client.workflow_service
    system = await service.get_system_info(GetSystemInfoRequest())
    if versions.is_older(system.server_version, failing_runs.RELIABLE_SINCE):
        return False
    namespace = await service.describe_namespace(DescribeNamespaceRequest(namespace=client.namespace))
    return namespace.namespace_info.capabilities.reported_problems_search_attribute


async def _check_workers(client: Client, task_queue: str) -> Check:
    """Checks that a worker answers a query of one open run, and names the workers that have polled since."""
    polling = await runs.pollers(client, task_queue)
    if not polling:
        return fail(AREA, f"no worker is polling the task queue {task_queue}", _START)
    latest = polling[0]
    last = f"the last worker to poll {task_queue} was {_describe_poller(latest)}, {age(_last_poll_time(latest))} ago"
    async for run in client.list_workflows(_OPEN.format(task_queue), page_size=_NAMED_RUNS, limit=_NAMED_RUNS):
        described = await _describe_workflow(client, run.id)
        if described is None or failing_runs.is_failing(described):
            # Try another workflow, because a stuck one cannot answer a query even if the workers are healthy.
            continue
        # Temporal sends a query to the sticky queue of the worker that has cached the workflow, so find that queue in
        # the history.
        events = (await client.get_workflow_handle(run.id).fetch_history()).events
        queues = [event.workflow_task_scheduled_event_attributes.task_queue for event in events]
        own = next((queue for queue in reversed(queues) if queue.name), task_queue)
        before = max(map(_last_poll_time, [*polling, *await runs.pollers(client, own)]))
        started_at = time.monotonic()
        try:
            await client.get_workflow_handle(run.id).query("describe", rpc_timeout=_ANSWER)
        except CannotOpen:
            # The response cannot be decrypted, but it still proves that a worker is running.
            pass
        except (RPCError, WorkflowQueryFailedError) as error:
            if isinstance(error, RPCError) and error.status == RPCStatusCode.NOT_FOUND:
                # The workflow has just finished, so this error says nothing about the workers.
                break
            message = error.message if isinstance(error, RPCError) else str(error)
            return fail(AREA, f"no worker responded to a query for {run.id} ({message}); {last}", _START)
        text = f"workers are polling {task_queue} and responding ({time.monotonic() - started_at:.2f} s)"
        after = [*await runs.pollers(client, task_queue), *await runs.pollers(client, own)]
        names = ", ".join(sorted({_describe_poller(poller) for poller in after if _last_poll_time(poller) > before}))
        return ok(AREA, f"{text}: {names}" if names else text)
    return skip(AREA, f"workers were not tested, because there is no running workflow to query; {last}")


def _last_poll_time(poller: PollerInfo) -> datetime:
    return poller.last_access_time.ToDatetime(UTC)


def _describe_poller(poller: PollerInfo) -> str:
    version = poller.deployment_options.build_id
    return poller.identity + (f" (version {version})" if version else "")


async def check_order_workflows(
    client: Client,
    task_queue: str,
    order_list: OrderList,
    *,
    listed_at: datetime | None = None,
    watcher_since: datetime | None = None,
) -> list[Check]:
    """Checks that every order has an open run, and every open run an order.

    listed_at      when the listing of the orders began
    watcher_since  when the active watcher took its Lease
    """
    # Temporal's workflow list can be out of date, so the checks below confirm each mismatch by its workflow ID.
    started = {run.id: run.start_time async for run in client.list_workflows(_OPEN.format(task_queue))}
    running_ids = set(started)
    served_orders = [order for order in order_list.orders if order.needs_run] + missed_turn(order_list.orders)
    backlog = await _startup_backlog(client, served_orders, running_ids, watcher_since)
    checks = await _orders_without_run(client, served_orders, running_ids | backlog)
    if backlog:
        text = f"the watcher has just started, and {len(backlog)} of {len(served_orders)} orders have no workflow yet"
        checks.append(warn(AREA, text, f"run `{cli()} doctor` again in a few minutes"))
    # Do not report recently started workflows as orphaned, because their orders may be newer than the order list.
    later = {run for run, start in started.items() if listed_at and start > listed_at - _CLOCK_SKEW}
    checks += await _runs_without_order(client, order_list, running_ids - later)
    return checks or [ok(AREA, f"all {len(served_orders)} orders have a running workflow, and no workflow is orphaned")]


async def _startup_backlog(
    client: Client, served_orders: Sequence[Order], running_ids: set[str], since: datetime | None
) -> set[str]:
    """Returns the workflow ids that a new watcher has not had the time to start in an empty Temporal."""
    if since is None or datetime.now(UTC) > since + _WATCHER_START + len(served_orders) * _START_OF_A_RUN:
        return set()
    inherited = {order.ref.workflow_id for order in served_orders if order.created and order.created <= since}
    return {
        workflow_id for workflow_id in inherited - running_ids if await _describe_workflow(client, workflow_id) is None
    }


async def _orders_without_run(client: Client, served_orders: Sequence[Order], running_ids: set[str]) -> list[Check]:
    remedy = (
        "the watcher restarts a canceled or terminated workflow within seconds. If it does not, check its /readyz"
        f" endpoint and its logs. To stop an order, use `{cli()} pause`"
    )
    young_since = datetime.now(UTC) - _YOUNG
    checks = []
    for order in served_orders:
        ref = order.ref
        if ref.workflow_id in running_ids or order.created is None or order.created >= young_since:
            continue
        try:
            run = await _describe_workflow(client, ref.workflow_id)
        except RPCError as error:
            checks.append(_report_unreadable(client, ref.workflow_id, error))
            continue
        if run is None or not (run.close_time is None or _has_just_completed(run, order.created)):
            where = f" on {ref.cluster}" if ref.cluster else ""
            checks.append(
                fail(AREA, f"{ref.kind} {ref.key}{where} has no running workflow and is not reconciled", remedy)
            )
    return checks


def _has_just_completed(run: WorkflowExecutionDescription, ordered_at: datetime) -> bool:
    """True if the run has ended by itself since the orders were listed, which it does when its order is gone."""
    if run.status != WorkflowExecutionStatus.COMPLETED or run.close_time is None:
        return False
    return run.close_time > max(ordered_at, datetime.now(UTC) - _LATELY)


async def _runs_without_order(client: Client, order_list: OrderList, running_ids: set[str]) -> list[Check]:
    unread_clusters = {failure.cluster for failure in order_list.unread}
    # If the registrations could not be read, treat every target cluster as unread.
    if any(failure.what == TARGETS for failure in order_list.unread):
        unread_clusters |= {workflow_id.partition("@")[2] for workflow_id in running_ids}
    checks = []
    for workflow_id in sorted(running_ids - {order.ref.workflow_id for order in order_list.orders}):
        if workflow_id.startswith(f"{CONTROL_PLANE.kind}:"):
            # Skip ControlPlane workflows, because `order_list` contains no ControlPlanes. They are checked separately.
            continue
        try:
            is_orphan = _is_order_on_listed_cluster(workflow_id, unread_clusters) and await _is_open(
                client, workflow_id
            )
        except RPCError as error:
            checks.append(_report_unreadable(client, workflow_id, error))
            continue
        if is_orphan:
            command = f"{_workflow_command(client, 'signal', workflow_id)} --name resync"
            remedy = f"the workflow will finish when the watcher next starts. To finish it now: {command}"
            checks.append(warn(AREA, f"workflow {workflow_id} is running, but its order does not exist", remedy))
    return checks


def _report_unreadable(client: Client, workflow_id: str, error: RPCError) -> Check:
    """Returns the result for a workflow that Temporal cannot describe. Raises an error that would recur for all."""
    if error.status not in _OF_ONE_WORKFLOW:
        raise error
    remedy = f"look for the cause in Temporal's log after `{_workflow_command(client, 'describe', workflow_id)}`"
    return fail(AREA, f"workflow {workflow_id} was not checked, because Temporal reports: {error.message}", remedy)


async def _is_open(client: Client, workflow_id: str) -> bool:
    run = await _describe_workflow(client, workflow_id)
    return run is not None and run.close_time is None


async def _describe_workflow(client: Client, workflow_id: str) -> WorkflowExecutionDescription | None:
    try:
        return await client.get_workflow_handle(workflow_id).describe()
    except RPCError as error:
        if error.status == RPCStatusCode.NOT_FOUND:
            return None
        raise


def _is_order_on_listed_cluster(workflow_id: str, unread_clusters: set[str]) -> bool:
    """True if the workflow id belongs to an order on a cluster that was read.

    `unread_clusters` names the other clusters.
    """
    try:
        ref = OrderRef.parse(workflow_id)
    except ValueError:
        return False
    return (ref.cluster or MANAGEMENT) not in unread_clusters
