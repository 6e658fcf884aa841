"""The signaller on a real Temporal server: signal-with-start and plain signals."""

import asyncio
import uuid

import pytest
from temporalio.api.enums.v1 import EventType
from temporalio.api.taskqueue.v1 import TaskQueue
from temporalio.api.workflowservice.v1 import PollWorkflowTaskQueueRequest
from temporalio.client import Client, WorkflowExecutionStatus
from temporalio.contrib.pydantic import pydantic_data_converter
from temporalio.service import RPCError
from temporalio.testing import WorkflowEnvironment

from activities.api.orders.identity import OrderRef
from activities.api.temporal import search
from tests.support.flows.server import serving
from tests.support.flows.world import FakeWorld
from tests.support.waiting import until
from watcher.queue.signals import SignalNotAccepted, TemporalSignaller

TENANT = "team-a@edge-1"
QUEUE = "nobody-polls-this"


def fresh(cluster: str = "") -> OrderRef:
    return OrderRef(kind="KeystoneProject", cluster=cluster, namespace="team-a", name=f"o-{uuid.uuid4().hex[:8]}")


async def events(client: Client, ref: OrderRef) -> list[EventType.ValueType]:
    history = await client.get_workflow_handle(ref.workflow_id).fetch_history()
    return [event.event_type for event in history.events]


async def test_a_missing_run_is_started_and_an_open_one_is_signalled(
    temporal_env: WorkflowEnvironment,
) -> None:
    client, ref = temporal_env.client, fresh("edge-1")
    signaller = TemporalSignaller(client, QUEUE)
    assert await signaller.send_signal(ref, TENANT) == "rung"
    run = await client.get_workflow_handle(ref.workflow_id).describe()
    assert await signaller.send_signal(ref, TENANT) == "rung"
    assert (await client.get_workflow_handle(ref.workflow_id).describe()).run_id == run.run_id, "never two"
    assert (await events(client, ref)).count(EventType.EVENT_TYPE_WORKFLOW_EXECUTION_SIGNALED) == 2
    assert run.workflow_type == "KeystoneProject"
    assert run.id == f"KeystoneProject:team-a/{ref.name}@edge-1"
    assert run.typed_search_attributes[search.CLUSTER] == "edge-1"
    assert run.typed_search_attributes[search.KIND] == "KeystoneProject"
    assert run.typed_search_attributes[search.NAMESPACE] == "team-a"
    assert run.task_queue == QUEUE
    assert run.raw_description.workflow_execution_info.priority.fairness_key == TENANT, (
        "one tenant's storm delays no other's"
    )


async def test_open_run_gets_another_fairness_key_when_its_assignment_changes(
    temporal_env: WorkflowEnvironment,
) -> None:
    client, ref = temporal_env.client, fresh("edge-1")
    signaller = TemporalSignaller(client, QUEUE)
    await TemporalSignaller(client, QUEUE).send_signal(ref, "openstack/as-in-0.9.0:team-a@edge-1")
    for tenant in ("(unassigned)@edge-1", TENANT, "(unassigned)@edge-1"):
        await signaller.send_signal(ref, tenant)
        run = await client.get_workflow_handle(ref.workflow_id).describe()
        assert run.raw_description.workflow_execution_info.priority.fairness_key == tenant


async def test_run_starts_without_arguments_or_timeouts_and_with_unlimited_retries(
    temporal_env: WorkflowEnvironment,
) -> None:
    client, ref = temporal_env.client, fresh()
    await TemporalSignaller(client, QUEUE).send_signal(ref, TENANT)
    history = await client.get_workflow_handle(ref.workflow_id).fetch_history()
    started = history.events[0].workflow_execution_started_event_attributes
    assert not started.input.payloads
    assert started.retry_policy.maximum_attempts == 0
    assert started.retry_policy.initial_interval.seconds > 0
    assert not started.workflow_execution_timeout.seconds
    assert not started.workflow_run_timeout.seconds


async def test_signal_after_a_terminated_run_starts_a_new_run_under_the_same_workflow_id(
    temporal_env: WorkflowEnvironment,
) -> None:
    client, ref = temporal_env.client, fresh()
    signaller = TemporalSignaller(client, QUEUE)
    await signaller.send_signal(ref, TENANT)
    first = await client.get_workflow_handle(ref.workflow_id).describe()
    await client.get_workflow_handle(ref.workflow_id).terminate()
    assert await signaller.send_signal(ref, TENANT) == "rung"
    second = await client.get_workflow_handle(ref.workflow_id).describe()
    assert second.run_id != first.run_id
    assert second.status is WorkflowExecutionStatus.RUNNING


async def test_deleted_order_is_signalled_but_no_run_is_started(temporal_env: WorkflowEnvironment) -> None:
    client, ref = temporal_env.client, fresh()
    signaller = TemporalSignaller(client, QUEUE)
    assert await signaller.send_signal(ref, None) == "nobody"
    await signaller.send_signal(ref, TENANT)
    assert await signaller.send_signal(ref, None) == "signalled"
    await client.get_workflow_handle(ref.workflow_id).terminate()
    assert await signaller.send_signal(ref, None) == "nobody"


async def test_missing_run_is_distinguished_from_a_missing_temporal_namespace(temporal_env) -> None:
    ref = fresh().model_copy(update={"namespace": "my-namespace"})
    assert await TemporalSignaller(temporal_env.client, QUEUE).send_signal(ref, None) == "nobody"
    elsewhere = Client(**{**temporal_env.client.config(), "namespace": "missing"})
    with pytest.raises(SignalNotAccepted):
        await TemporalSignaller(elsewhere, QUEUE).send_signal(ref, None)


async def test_open_runs_lists_and_counts_only_running_workflows_of_the_kind(temporal_env: WorkflowEnvironment) -> None:
    client, home, away, ended = temporal_env.client, fresh(), fresh("edge-1"), fresh()
    signaller = TemporalSignaller(client, QUEUE)
    for ref in (home, away, ended):
        await signaller.send_signal(ref, TENANT)
    await client.get_workflow_handle(ended.workflow_id).terminate()
    await client.start_workflow("Other", id=f"not-an-order-{home.name}", task_queue=QUEUE)
    seen: set[OrderRef] = set()

    async def look() -> None:
        seen.clear()
        seen.update([ref async for ref in signaller.open_runs("KeystoneProject")])

    for _ in range(50):
        await look()
        if {home, away} <= seen and ended not in seen:
            break
        await asyncio.sleep(0.1)  # visibility follows a little later
    assert {home, away} <= seen
    assert ended not in seen
    assert await signaller.count_open_runs("KeystoneProject") == len(seen)


async def test_signal_to_a_missing_temporal_namespace_raises_a_not_accepted_error(
    temporal_env: WorkflowEnvironment,
) -> None:
    where = temporal_env.client.service_client.config.target_host
    nowhere = await Client.connect(where, namespace="no-such-namespace")
    with pytest.raises(SignalNotAccepted, match="NOT_FOUND"):
        await TemporalSignaller(nowhere, QUEUE).send_signal(fresh(), TENANT)
    with pytest.raises(SignalNotAccepted, match="NOT_FOUND"):
        await TemporalSignaller(nowhere, QUEUE).send_signal(fresh(), None)


async def test_overlong_workflow_id_is_refused_without_calling_temporal(
    temporal_env: WorkflowEnvironment,
) -> None:
    signaller = TemporalSignaller(temporal_env.client, QUEUE)
    ref = fresh().model_copy(update={"name": "x" * 250})
    for tenant in (TENANT, None):
        with pytest.raises(SignalNotAccepted, match="recreate it with a shorter name") as caught:
            await signaller.send_signal(ref, tenant)
        assert not caught.value.affects_all
    with pytest.raises(RPCError):
        await temporal_env.client.get_workflow_handle(ref.workflow_id).describe()


async def test_stopped_runs_returns_each_cancelled_or_terminated_run_once(temporal_env: WorkflowEnvironment) -> None:
    world = FakeWorld("stopped-by-a-person")
    config = temporal_env.client.config()
    config["data_converter"] = pydantic_data_converter
    async with serving(WorkflowEnvironment.from_client(Client(**config)), world) as flow:
        signaller = TemporalSignaller(flow.env.client, flow.queue)

        async def returned() -> bool:
            return world.ref in await signaller.stopped_runs()

        for runs, stop in enumerate((flow.handle.cancel, flow.handle.terminate), 1):
            await signaller.send_signal(world.ref, TENANT)
            await flow.idle(runs)
            assert not await returned()
            await stop()
            await until(returned)
            assert not await returned()


async def test_replaced_run_has_a_successor_and_is_not_returned_as_stopped(temporal_env: WorkflowEnvironment) -> None:
    client, ref = temporal_env.client, fresh()
    signaller = TemporalSignaller(client, QUEUE)
    await signaller.send_signal(ref, TENANT)
    await signaller.send_signal(ref, TENANT, replace=True)

    async def statuses():
        return {run.status.name async for run in client.list_workflows(f'WorkflowId = "{ref.workflow_id}"')}

    await until(statuses, {"RUNNING", "TERMINATED"}.__eq__)
    assert ref not in await signaller.stopped_runs()
    await client.get_workflow_handle(ref.workflow_id).terminate()
    await until(signaller.stopped_runs, lambda stopped: ref in stopped)


async def test_queued_tasks_are_counted(temporal_env: WorkflowEnvironment) -> None:
    signaller = TemporalSignaller(temporal_env.client, "one-slow-worker")
    for _ in range(5):
        await signaller.send_signal(fresh(), TENANT)
    # The server lists a poller for some minutes after its last request.
    queue = TaskQueue(name="one-slow-worker")
    poll = PollWorkflowTaskQueueRequest(namespace=temporal_env.client.namespace, task_queue=queue, identity="slow")
    await temporal_env.client.workflow_service.poll_workflow_task_queue(poll)

    async def counted() -> bool:
        return await signaller.queued_tasks() >= 4

    await until(counted, seconds=30)


async def test_resync_of_an_order_without_a_running_workflow_affects_no_other_order(
    temporal_env: WorkflowEnvironment,
) -> None:
    signaller, closed = TemporalSignaller(temporal_env.client, QUEUE), fresh()
    await signaller.send_signal(closed, TENANT)
    await temporal_env.client.get_workflow_handle(closed.workflow_id).terminate()
    for ref in (fresh(), closed):
        with pytest.raises(SignalNotAccepted, match="no running workflow") as rejected:
            await signaller.send_resync(ref)
        assert not rejected.value.affects_all
