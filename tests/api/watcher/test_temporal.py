"""The active replica between a real API server and a real Temporal: nothing is lost while either is away."""

import asyncio
import uuid
from collections.abc import AsyncIterator
from pathlib import Path

import pytest
from temporalio import workflow
from temporalio.client import Client
from temporalio.exceptions import ApplicationError
from temporalio.testing import WorkflowEnvironment
from temporalio.worker import UnsandboxedWorkflowRunner, Worker

from activities.api.kubernetes.kinds import KEYSTONE_PROJECT
from activities.api.orders.identity import OrderRef
from deploy.local.part import Stack
from tests.support.waiting import until
from tests.support.watcher.forwarder import forwarding
from tests.support.watcher.place import Mine, Place, operator, place_on, quiet, watching
from tests.support.watcher.runs import state, until_state
from watcher.queue.signals import TemporalSignaller


@workflow.defn(name="KeystoneProject")
class Toy:
    """Replaces the real workflow. The first run of the order `broken` fails; others wait for a second signal."""

    def __init__(self) -> None:
        self._signals = 0

    @workflow.run
    async def run(self) -> None:
        info = workflow.info()
        if "broken" in info.workflow_id and info.attempt == 1:
            raise ApplicationError("as a run that cannot be replayed")
        await workflow.wait_condition(lambda: self._signals >= 2)

    @workflow.signal
    def changed(self) -> None:
        self._signals += 1


@pytest.fixture
async def place(api_stack: Stack) -> AsyncIterator[Place]:
    async with place_on(api_stack) as place:
        yield place


class Real(Mine):
    """Signals Temporal for one test's orders and records the signals."""

    def __init__(self, namespace: str, through: TemporalSignaller) -> None:
        super().__init__(namespace)
        self._through = through

    async def send_signal(self, ref: OrderRef, tenant: str | None, *, replace: bool = False) -> str:
        if ref.namespace in self.namespaces:
            await self._through.send_signal(ref, tenant, replace=replace)
        return await super().send_signal(ref, tenant, replace=replace)

    async def open_runs(self, kind: str) -> AsyncIterator[OrderRef]:
        async for ref in self._through.open_runs(kind):
            yield ref


async def attempt(client: Client, ref: OrderRef) -> int:
    history = await client.get_workflow_handle(ref.workflow_id).fetch_history()
    return history.events[0].workflow_execution_started_event_attributes.attempt


@pytest.mark.row("T13")
async def test_orders_written_while_temporal_is_away_are_started_when_it_is_back(
    api_stack: Stack, place: Place, temporal_env: WorkflowEnvironment, tmp_path: Path
) -> None:
    client = temporal_env.client
    host, _, port = client.service_client.config.target_host.rpartition(":")
    async with forwarding(host, int(port)) as between:
        ours = await Client.connect(f"127.0.0.1:{between.port}")
        signaller = Real(place.namespace, TemporalSignaller(ours, "nobody-polls-this"))
        async with watching(await operator(api_stack, tmp_path), signaller) as engine:
            between.swallow()
            between.cut()
            names = [f"o{n}" for n in range(20)]
            await asyncio.gather(*(place.order(name) for name in names))
            await until(lambda: engine.queue.pending == 20)
            await until(lambda: engine.queue.oldest > 3)
            assert [await state(client, place.ref(name)) for name in names] == ["none"] * 20
            between.heal()
            await until(lambda: not engine.queue.pending, seconds=90)
        assert [await state(client, place.ref(name)) for name in names] == ["RUNNING"] * 20


@pytest.mark.row("T15")
async def test_runs_of_vanished_orders_end_and_failed_runs_are_restarted(
    api_stack: Stack, place: Place, temporal_env: WorkflowEnvironment, tmp_path: Path
) -> None:
    client, queue = temporal_env.client, f"toys-{uuid.uuid4().hex[:8]}"
    signaller = Real(place.namespace, TemporalSignaller(client, queue))
    async with Worker(client, task_queue=queue, workflows=[Toy], workflow_runner=UnsandboxedWorkflowRunner()):
        async with watching(await operator(api_stack, tmp_path), signaller):
            vanishing, _, _ = await asyncio.gather(place.order("vanishing"), place.order("kept"), place.order("broken"))
            for name in ("vanishing", "kept", "broken"):
                await until_state(client, place.ref(name), "RUNNING")
        await place.delete(KEYSTONE_PROJECT, vanishing)
        await place.order("written-meanwhile")
        signaller.take()
        async with watching(await operator(api_stack, tmp_path), signaller):
            await until_state(client, place.ref("vanishing"), "COMPLETED")
            await until_state(client, place.ref("written-meanwhile"), "RUNNING")
            await quiet(signaller)
        broken = place.ref("broken")
        for _ in range(300):
            if await attempt(client, broken) == 2 and await state(client, broken) in ("RUNNING", "COMPLETED"):
                break
            await asyncio.sleep(0.2)
        assert await attempt(client, broken) == 2
        assert await state(client, broken) in ("RUNNING", "COMPLETED")
