"""Runs whose workflow task keeps failing are named by `doctor` and `explain`, and restarted by the watcher."""

import asyncio
from datetime import timedelta

import pytest
import pytest_asyncio
from temporalio import workflow
from temporalio.api.enums.v1 import PendingWorkflowTaskState
from temporalio.api.taskqueue.v1 import TaskQueue
from temporalio.api.workflowservice.v1 import PollWorkflowTaskQueueRequest
from temporalio.client import WorkflowExecutionStatus
from temporalio.common import SearchAttributePair, TypedSearchAttributes
from temporalio.worker import UnsandboxedWorkflowRunner, Worker

from activities.api.temporal import search
from tests.support.fakes.scripted_apiserver import serving
from tests.support.registry import REGISTRY
from tests.support.temporal import dev_server
from tests.support.waiting import until
from tests.support.watcher.objects import order, ref
from tests.support.watcher.running import running
from watcher.engine import Engine
from watcher.periodic import recovery
from watcher.queue import signals
from watcher.queue.signals import TemporalSignaller
from worker.cli.doctor import temporal as doctor
from worker.cli.explain.runs import run_of


class Idle:
    @workflow.signal
    def changed(self) -> None:
        return


@workflow.defn(name="KeystoneProject")
class Before(Idle):
    @workflow.run
    async def run(self) -> None:
        await workflow.wait_condition(lambda: False)

    @workflow.update
    async def resync_now(self) -> None:
        workflow.patched("of-another-release")
        await asyncio.sleep(0.01)


@workflow.defn(name="KeystoneProject")
class After(Idle):
    """It cannot replay an update that `Before` has answered, and fails each task instead of the run."""

    @workflow.run
    async def run(self) -> None:
        await workflow.wait_condition(lambda: False)

    @workflow.update
    def resync_now(self) -> None:
        return


@pytest_asyncio.fixture(scope="module", loop_scope="session")
async def client():
    """This server reports a problem at the second attempt instead of the fifth, which saves half a minute."""
    option = "--dynamic-config-value=system.numConsecutiveWorkflowTaskProblemsToTriggerSearchAttribute=2"
    async with await dev_server(option) as env:
        yield env.client


def worker(client, queue, version, **options):
    options |= {"workflow_runner": UnsandboxedWorkflowRunner(), "max_cached_workflows": 0}
    return Worker(client, task_queue=queue, workflows=[version], **options)


async def start(client, queue, workflow_type, workflow_id, *, of_order=True):
    attributes = TypedSearchAttributes([SearchAttributePair(search.KIND, "KeystoneProject")] if of_order else [])
    return await client.start_workflow(
        workflow_type, id=workflow_id, task_queue=queue, task_timeout=timedelta(seconds=1), search_attributes=attributes
    )


@pytest.mark.row("T15")
async def test_stuck_runs_are_named_and_restarted_and_other_runs_are_left_alone(client, monkeypatch):
    monkeypatch.setattr(recovery, "STUCK_SECONDS", 0.2)
    queue, signaller = "stuck", TemporalSignaller(client, "stuck")
    updated, unknown, healthy = (ref(name, "stuck") for name in ("updated", "unknown", "healthy"))
    revoke_workflow_id = "Lockout:openstack/lockout"
    async with worker(client, queue, Before):
        handle = await start(client, queue, "KeystoneProject", updated.workflow_id)
        await handle.execute_update("resync_now")

    async with worker(client, queue, After):
        await handle.signal("changed")
        broken = [handle, await start(client, queue, "OfALaterRelease", unknown.workflow_id)]
        revoke_request = await start(client, queue, "Lockout", revoke_workflow_id, of_order=False)
        others = [
            await start(client, queue, "KeystoneProject", healthy.workflow_id),
            await start(client, queue, "Foreign", "Foreign:stuck/foreign", of_order=False),
        ]
        await until(signaller.stuck_runs, lambda found: len(found) == 3)
        (check,) = await doctor.check_stuck_workflows(client, queue)
        assert all(name in check.text for name in (updated.workflow_id, unknown.workflow_id, revoke_workflow_id))
        assert [(await run_of(client, each.workflow_id)).stuck for each in (updated, healthy)] == [True, False]

        async with serving() as (server, cluster):
            server.objects = [order(each.name, "stuck") for each in (updated, unknown, healthy)]
            async with running(Engine(cluster, signaller, "c5c3-clusters", REGISTRY)):
                await until(revoke_request.describe, lambda run: run.status == WorkflowExecutionStatus.TERMINATED)
                for each in broken:
                    await until(each.describe, lambda run, first=each.first_execution_run_id: run.run_id != first)
                    await client.get_workflow_handle(each.id).execute_update("resync_now")

        await until(lambda: doctor.check_stuck_workflows(client, queue), lambda checks: not checks)
        assert not await signaller.end_stuck_run(updated)  # as after an outdated list
        for each in others:
            run = await each.describe()
            assert (run.run_id, run.status) == (each.first_execution_run_id, WorkflowExecutionStatus.RUNNING)


async def test_worker_fails_a_run_whose_update_it_cannot_replay(client):
    """Older releases of the SDK left such a run stuck."""
    async with worker(client, "replay", Before):
        handle = await start(client, "replay", "KeystoneProject", ref("replay", "replay").workflow_id)
        await handle.execute_update("resync_now")

    async with worker(client, "replay", After, workflow_failure_exception_types=[workflow.NondeterminismError]):
        await handle.signal("changed")
        await until(handle.describe, lambda run: run.status == WorkflowExecutionStatus.FAILED)


async def test_failing_task_that_now_waits_for_a_worker_is_not_terminated(client):
    queue, signaller = "idle", TemporalSignaller(client, "idle")
    waiting = ref("idle", "waiting")
    async with worker(client, queue, After):
        handle = await start(client, queue, "OfALaterRelease", waiting.workflow_id)
        await until(signaller.stuck_runs, bool)
    scheduled = PendingWorkflowTaskState.PENDING_WORKFLOW_TASK_STATE_SCHEDULED
    await until(handle.describe, lambda run: run.raw_description.pending_workflow_task.state == scheduled)

    assert not await signaller.end_stuck_run(waiting)
    assert (await handle.describe()).status == WorkflowExecutionStatus.RUNNING


async def test_task_that_only_times_out_gets_longer_attempts_before_its_run_is_terminated(client, monkeypatch):
    queue, signaller = "slow", TemporalSignaller(client, "slow")
    slow = ref("slow", "slow")
    handle = await start(client, queue, "KeystoneProject", slow.workflow_id)
    poll = PollWorkflowTaskQueueRequest(namespace=client.namespace, task_queue=TaskQueue(name=queue))
    await until(lambda: client.workflow_service.poll_workflow_task_queue(poll), lambda task: task.attempt == 4)
    await asyncio.sleep(1.5)  # longer than the timeout of the first three attempts
    assert await until(signaller.stuck_runs, bool) == [slow]

    assert not await signaller.end_stuck_run(slow)

    monkeypatch.setattr(signals, "SLOW_ATTEMPTS", 3)
    assert "TimedOut" in await signaller.end_stuck_run(slow)
    assert (await handle.describe()).status == WorkflowExecutionStatus.TERMINATED


async def test_task_that_a_worker_has_failed_gets_no_further_attempts(client):
    queue, signaller = "failed", TemporalSignaller(client, "failed")
    failed = ref("failed", "failed")
    async with worker(client, queue, After):
        handle = await start(client, queue, "OfALaterRelease", failed.workflow_id)
        await until(signaller.stuck_runs, bool)
        await until(lambda: signaller.end_stuck_run(failed), bool, seconds=15)
    assert (await handle.describe()).status == WorkflowExecutionStatus.TERMINATED
