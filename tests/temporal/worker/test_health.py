"""Readiness depends on Temporal's view of this worker, not on the process's own state."""

import asyncio
import uuid
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from datetime import timedelta

import aiohttp
import pytest
from temporalio import activity
from temporalio.api.taskqueue.v1 import TaskQueue
from temporalio.api.workflowservice.v1 import PollActivityTaskQueueRequest, PollWorkflowTaskQueueRequest
from temporalio.client import Client
from temporalio.testing import WorkflowEnvironment
from temporalio.worker import Worker

from tests.support.telemetry import Told
from tests.support.temporal import temporal_program
from tests.support.waiting import until
from tests.support.worker.settings import settings_for
from tests.support.worker.toy import Toy
from worker import assembly, health
from worker.runtime.temporal import connect
from worker.settings import WorkerSettings


@activity.defn
async def touch() -> None:
    """Does nothing."""


@asynccontextmanager
async def polling(env: WorkflowEnvironment, **more: str) -> AsyncIterator[tuple[Client, Worker]]:
    client = await connect(settings_for(env), identity=f"worker@{uuid.uuid4().hex[:8]}")
    settings = WorkerSettings.model_validate({"task_queue": f"health-{uuid.uuid4().hex[:8]}", **more})
    worker = assembly.build(client, settings, [Toy], [touch])
    async with worker:
        yield client, worker


async def becomes(proof: health.PollerCheck, *, ready: bool) -> str:
    """Waits for the wanted result, without caching."""
    async with asyncio.timeout(60):
        while bool(why := await proof.why_not_ready()) is ready:
            proof._until = 0.0
            await asyncio.sleep(0.1)
    return why


@pytest.mark.parametrize("more", [{}, {"deployment_name": "orders", "build_id": "b1"}])
async def test_a_worker_that_polls_is_ready(temporal_env: WorkflowEnvironment, more: dict[str, str]) -> None:
    async with polling(temporal_env, **more) as (client, worker):
        proof = health.PollerCheck(worker, client.identity)
        assert await becomes(proof, ready=True) == ""
    assert await proof.why_not_ready() == "the worker is not running"


async def test_polls_of_another_worker_do_not_make_this_worker_ready(temporal_env: WorkflowEnvironment) -> None:
    async with polling(temporal_env) as (client, worker):
        await becomes(health.PollerCheck(worker, client.identity), ready=True)
        proof = health.PollerCheck(worker, "worker@elsewhere")
        assert "has not seen this worker poll for workflow tasks" in await proof.why_not_ready()


async def test_worker_that_polls_no_activity_tasks_is_not_ready(temporal_env: WorkflowEnvironment) -> None:
    client = await connect(settings_for(temporal_env), identity="worker@half")
    async with Worker(client, task_queue="half", workflows=[Toy]) as worker:
        proof = health.PollerCheck(worker, client.identity)
        async with asyncio.timeout(60):
            while "activity tasks" not in (why := await proof.why_not_ready()):
                proof._until = 0.0
                await asyncio.sleep(0.1)
    assert why == "Temporal has not seen this worker poll for activity tasks on half recently"


async def test_worker_without_recent_polls_is_not_ready(
    temporal_env: WorkflowEnvironment, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with polling(temporal_env) as (client, worker):
        await becomes(health.PollerCheck(worker, client.identity), ready=True)
        monkeypatch.setattr(health, "RECENT", -health.RECENT)
        assert "recently" in await health.PollerCheck(worker, client.identity).why_not_ready()


async def test_worker_is_not_ready_after_the_server_stops(monkeypatch: pytest.MonkeyPatch) -> None:
    async with await WorkflowEnvironment.start_local(
        dev_server_existing_path=temporal_program(),
        dev_server_log_level="error",
        dev_server_startup_timeout=timedelta(seconds=60),
    ) as env:
        client = await connect(settings_for(env), identity="worker@left")
        worker = assembly.build(client, WorkerSettings(task_queue="left"), [Toy], [touch])
        running = asyncio.create_task(worker.run())
        proof = health.PollerCheck(worker, client.identity)
        await becomes(proof, ready=True)
    proof._until = 0.0
    assert (await proof.why_not_ready()).startswith("cannot list the task queue's pollers in Temporal")
    running.cancel()
    await asyncio.wait([running])


async def test_readiness_counts_pollers_on_every_task_queue_partition() -> None:
    """Each replica has one poll of each type, and the first partition lists fewer than half of them."""
    flags = [f"--dynamic-config-value=matching.numTaskqueue{each}Partitions=4" for each in ("Read", "Write")]
    env = await WorkflowEnvironment.start_local(
        dev_server_existing_path=temporal_program(), dev_server_log_level="error", dev_server_extra_args=flags,
        dev_server_startup_timeout=timedelta(seconds=60),
    )  # fmt: skip
    async with env, polling(env) as (client, worker):
        service, queue = client.workflow_service, TaskQueue(name=worker.task_queue)

        async def poll(name: str) -> None:
            await asyncio.gather(
                service.poll_workflow_task_queue(
                    PollWorkflowTaskQueueRequest(namespace="default", task_queue=queue, identity=name)
                ),
                service.poll_activity_task_queue(
                    PollActivityTaskQueueRequest(namespace="default", task_queue=queue, identity=name)
                ),
            )

        replicas = {name: asyncio.create_task(poll(name)) for name in (f"worker@{n}" for n in range(16))}
        for name in replicas:
            assert await becomes(health.PollerCheck(worker, name), ready=True) == ""
        for task in replicas.values():
            task.cancel()


async def test_call_that_ignores_its_timeout_does_not_block_the_probe(temporal_env, monkeypatch) -> None:
    monkeypatch.setattr(health, "_ANSWER_SECONDS", 0.01)
    async with polling(temporal_env) as (client, worker):
        await until(lambda: worker.is_running)
        monkeypatch.setattr(client.workflow_service, "describe_task_queue", lambda *_, **__: asyncio.Future())
        assert "no response within" in await health.PollerCheck(worker, client.identity).why_not_ready()


async def test_readiness_result_is_cached_briefly(temporal_env: WorkflowEnvironment) -> None:
    async with polling(temporal_env) as (client, worker):
        proof = health.PollerCheck(worker, client.identity)
        await becomes(proof, ready=True)
        until = proof._until
        assert await proof.why_not_ready() == ""
        assert proof._until == until


@pytest.mark.row("O05")
async def test_healthz_readyz_and_metrics_endpoints_respond(told: Told) -> None:
    why = "starting"

    async def why_not_ready() -> str:
        return why

    runner = await health.serve(("127.0.0.1", 0), why_not_ready, told.telemetry.prometheus_text)
    base = f"http://127.0.0.1:{runner.addresses[0][1]}"
    async with aiohttp.ClientSession() as session:

        async def get(path: str) -> tuple[int, str]:
            async with session.get(base + path) as answer:
                return answer.status, await answer.text()

        assert await get("/healthz") == (200, "ok\n")
        assert await get("/readyz") == (503, "starting\n")
        assert "\nc5c3_worker_polling 0.0\n" in (await get("/metrics"))[1]
        why = ""
        assert await get("/readyz") == (200, "ready\n")
        assert "\nc5c3_worker_polling 1.0\n" in (await get("/metrics"))[1]
        assert (await get("/elsewhere"))[0] == 404
    await runner.cleanup()
