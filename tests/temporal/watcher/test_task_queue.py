"""After a change of the task queue, the runs of our orders move to the new one."""

from temporalio.client import WorkflowExecutionStatus
from temporalio.testing import WorkflowEnvironment

from tests.support.fakes.scripted_apiserver import serving
from tests.support.registry import REGISTRY
from tests.support.waiting import until
from tests.support.watcher.objects import order, ref
from tests.support.watcher.running import running
from watcher.engine import Engine
from watcher.queue.signals import TemporalSignaller
from worker.cli.doctor.temporal import check_other_task_queues


async def test_only_runs_of_our_orders_move_to_the_new_task_queue(temporal_env: WorkflowEnvironment) -> None:
    client = temporal_env.client
    ours, foreign = ref("queues", "ours"), ref("queues", "foreign")
    old, new = TemporalSignaller(client, "old-queue"), TemporalSignaller(client, "new-queue")
    for each in (ours, foreign):
        await old.send_signal(each, "team-a")
    await until(new.stranded_runs, lambda found: {ours, foreign} <= set(found))
    (check,) = await check_other_task_queues(client, "new-queue")
    assert "on a task queue other than new-queue" in check.text

    describe = client.get_workflow_handle(ours.workflow_id).describe
    async with serving() as (server, cluster):
        server.objects = [order("queues", "ours")]
        async with running(Engine(cluster, new, "c5c3-clusters", REGISTRY)):
            moved = await until(describe, lambda run: run.task_queue == "new-queue")

    assert not await new.end_stranded_run(ours)  # as after an outdated list
    assert (await describe()).run_id == moved.run_id
    for each in (ours, foreign):
        handle = client.get_workflow_handle(each.workflow_id)
        assert (await handle.describe()).status == WorkflowExecutionStatus.RUNNING
        await handle.terminate()
