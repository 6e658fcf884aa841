"""The limits on a worker's slots: a share for each backend, and the window of steps that write."""

import asyncio
import re
import time
import uuid
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from datetime import timedelta
from pathlib import Path

import pytest
from temporalio import activity, workflow
from temporalio.client import Client
from temporalio.common import Priority
from temporalio.runtime import Runtime, TelemetryConfig
from temporalio.testing import WorkflowEnvironment

from activities.api.kubernetes.kinds import KEYSTONE_PROJECT
from activities.api.steps.payloads import FINISHING
from activities.clients import slots
from activities.clients.errors import ClusterError, OpenBaoError
from activities.clients.openbao.sessions import OpenBao
from tests.support.fakes.scripted_apiserver import client, mute
from tests.support.fakes.scripted_openbao import LOGIN, serving
from worker import assembly
from worker.runtime.telemetry.providers import CoreMetrics
from worker.settings import WorkerSettings

SLOTS, SHARE, ORDERS = 8, 2, 12


@workflow.defn
class Crowd:
    """Runs one activity per order."""

    @workflow.run
    async def run(self) -> None:
        limit = timedelta(minutes=2)
        await asyncio.gather(*(workflow.execute_activity("use", start_to_close_timeout=limit) for _ in range(ORDERS)))


@workflow.defn
class Single:
    """Runs one activity."""

    @workflow.run
    async def run(self, name: str, key: int | None) -> None:
        await workflow.execute_activity(name, start_to_close_timeout=timedelta(minutes=2), priority=Priority(key))


@asynccontextmanager
async def crowd(
    env: WorkflowEnvironment, use: Callable[[], Awaitable[object]], count: int
) -> AsyncIterator[list[object]]:
    """Runs `use` for every order on one worker, and yields the first `count` results."""
    results, running = asyncio.Queue[object](), list[asyncio.Future[object]]()

    @activity.defn(name="use")
    async def step() -> None:
        slots.mark_activity_as_writing()
        running.append(asyncio.ensure_future(use()))
        (result,) = await asyncio.gather(running[-1], return_exceptions=True)
        results.put_nowait(result)

    queue = uuid.uuid4().hex
    settings = WorkerSettings(task_queue=queue, max_concurrent_activities=SLOTS)
    async with assembly.build(env.client, settings, [Crowd], [step]):
        await env.client.start_workflow(Crowd.run, id=queue, task_queue=queue)
        try:
            yield [await asyncio.wait_for(results.get(), 60) for _ in range(count)]
        finally:
            for each in running:
                each.cancel()


async def test_unresponsive_cluster_occupies_only_its_share_of_the_slots(temporal_env: WorkflowEnvironment) -> None:
    async with mute() as (server, url):
        cluster = client(url, "edge-1")

        async def two_requests() -> object:
            return await asyncio.gather(*(cluster.get(KEYSTONE_PROJECT, "team-a", name) for name in "ab"))

        async with crowd(temporal_env, two_requests, ORDERS - SHARE) as results:
            assert server.asked == 2 * SHARE
            assert all(isinstance(each, ClusterError) and each.transient for each in results)
        await cluster.close()


@pytest.mark.parametrize("delay", [0, 10], ids=["healthy", "slow"])
async def test_requests_to_openbao_are_limited_only_while_it_is_slow(
    temporal_env: WorkflowEnvironment, tmp_path: Path, delay: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    if not delay:
        monkeypatch.setattr(slots, "SLOW_SECONDS", 60.0)  # a busy machine must not make OpenBao slow
    (tmp_path / "token").write_text("jwt")
    openbao = OpenBao(tmp_path / "token")
    with serving(tmp_path) as server:
        server.delay = delay

        async def log_in() -> None:
            async with openbao.session(server.bao, server.pair, lambda: time.monotonic() + 60):
                pass

        async with crowd(temporal_env, log_in, ORDERS - SHARE if delay else ORDERS) as results:
            assert server.calls.count(f"POST {LOGIN}") == (SHARE if delay else ORDERS)
            assert {isinstance(each, OpenBaoError) and each.transient for each in results} == {bool(delay)}
            server.delay = 0


async def test_slots_that_wait_for_a_controller_are_limited_once_it_keeps_timing_out(
    temporal_env: WorkflowEnvironment,
) -> None:
    async def wait() -> bool:
        for _ in range(SHARE):
            await slots.wait_for("K-ORC", asyncio.Event(), 0)
        return await slots.wait_for("K-ORC", asyncio.Event(), 3600)

    async with crowd(temporal_env, wait, ORDERS - SHARE) as results:
        assert set(results) == {False}


async def test_steps_waiting_for_an_unresponsive_controller_do_not_block_other_steps(
    temporal_env: WorkflowEnvironment,
) -> None:
    stuck = iter(range(SLOTS - 1))

    async def wait() -> bool:
        plane = next(stuck, None)
        return plane is None or await slots.wait_for(f"K-ORC in {plane}", asyncio.Event(), 3600)

    async with crowd(temporal_env, wait, ORDERS - SLOTS + 1) as results:
        assert set(results) == {True}


async def test_burst_of_steps_stays_within_the_concurrency_window(temporal_env: WorkflowEnvironment) -> None:
    running, full = 0, asyncio.Event()

    async def work() -> int:
        nonlocal running
        running += 1
        if running == SHARE:
            full.set()
        await full.wait()
        await asyncio.sleep(0.3)
        running -= 1
        return running + 1

    async with crowd(temporal_env, work, ORDERS) as results:
        assert set(results) <= set(range(1, SHARE + 1))


async def test_only_the_admit_activity_and_finishing_activities_run_while_the_step_limit_is_reached(
    temporal_env: WorkflowEnvironment,
) -> None:
    begun, go_on = asyncio.Queue[None](), asyncio.Event()

    @activity.defn(name="use")
    async def step() -> None:
        slots.mark_activity_as_writing()
        begun.put_nowait(None)
        await go_on.wait()

    @activity.defn(name="admit")
    async def admit() -> None: ...

    @activity.defn(name="short")
    async def short() -> None: ...

    queue, temporal = uuid.uuid4().hex, temporal_env.client
    settings = WorkerSettings(task_queue=queue, max_concurrent_activities=SLOTS)
    async with assembly.build(temporal, settings, [Crowd, Single], [step, admit, short]):
        await temporal.start_workflow(Crowd.run, id=queue, task_queue=queue)
        for _ in range(SHARE):
            await begun.get()
        first = await temporal.start_workflow(Single.run, args=["short", None], id=f"{queue}-first", task_queue=queue)
        for args in (["admit", None], ["short", FINISHING]):
            await temporal.execute_workflow(Single.run, args=args, id=f"{queue}-{args[0]}", task_queue=queue)
        assert (await first.describe()).close_time is None
        assert begun.empty()
        go_on.set()
        await first.result()


async def test_metrics_show_free_slots_for_both_activities_and_workflows(temporal_env: WorkflowEnvironment) -> None:
    metrics = CoreMetrics()
    runtime = Runtime(telemetry=TelemetryConfig(metrics=metrics.config))
    measured = await Client.connect(temporal_env.client.service_client.config.target_host, runtime=runtime)
    async with crowd(WorkflowEnvironment.from_client(measured), lambda: asyncio.sleep(0), ORDERS):
        page = (await asyncio.to_thread(metrics.text)).decode()
    found = re.findall(r'^temporal_worker_task_slots_available{.*worker_type="(\w+)"', page, re.MULTILINE)
    assert {"ActivityWorker", "WorkflowWorker"} <= set(found)
