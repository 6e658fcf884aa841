"""Worker versions and encryption for an order's workflow: routing, stored data and missing keys.

These tests take seconds. tests/api/upgrades covers the same with processes and API servers.
"""

import logging
import os
import re
import uuid
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from pathlib import Path

import pytest
from temporalio.api.workflowservice.v1 import (
    SetWorkerDeploymentCurrentVersionRequest,
    SetWorkerDeploymentRampingVersionRequest,
)
from temporalio.client import Client, WorkflowExecutionStatus
from temporalio.contrib.pydantic import pydantic_data_converter
from temporalio.runtime import Runtime, TelemetryConfig
from temporalio.service import RPCError
from temporalio.testing import WorkflowEnvironment

from tests.support.flows.flow import Flow
from tests.support.flows.world import FakeWorld, waiting
from tests.support.registry import REGISTRY
from tests.support.upgrades.releases import Later, LaterTeardown
from tests.support.waiting import until
from worker import assembly, versions
from worker.encryption import NONE
from worker.runtime.telemetry.providers import CoreMetrics
from worker.runtime.temporal import data_converter
from worker.settings import WorkerSettings

FIRST = REGISTRY.workflows
LATER = (Later, LaterTeardown)


@dataclass
class Rollout:
    """One order on a task queue and in a deployment of its own."""

    env: WorkflowEnvironment
    world: FakeWorld
    queue: str = field(default_factory=lambda: f"versions-{uuid.uuid4().hex[:8]}")

    @property
    def flow(self) -> Flow:
        return Flow(self.env, self.world, self.queue)

    @asynccontextmanager
    async def version(self, build: str, workflows: Sequence[type]) -> AsyncIterator[None]:
        settings = WorkerSettings(task_queue=self.queue, deployment_name=self.queue, build_id=build)
        async with assembly.build(self.env.client, settings, workflows, self.world.activities()):
            yield

    async def make_current(self, build: str) -> None:
        request = SetWorkerDeploymentCurrentVersionRequest(
            namespace=self.env.client.namespace, deployment_name=self.queue, build_id=build
        )
        service = self.env.client.workflow_service
        await once_it_polls(lambda: service.set_worker_deployment_current_version(request))

    async def ramp(self, build: str, percentage: float) -> None:
        request = SetWorkerDeploymentRampingVersionRequest(
            namespace=self.env.client.namespace, deployment_name=self.queue, build_id=build, percentage=percentage
        )
        service = self.env.client.workflow_service
        await once_it_polls(lambda: service.set_worker_deployment_ramping_version(request))

    async def routing(self, build: str, served: bool = False) -> tuple[int, str]:
        return await versions._describe_routing(self.env.client, self.queue, build, served)

    async def builds(self) -> list[str]:
        return [
            event.workflow_task_completed_event_attributes.deployment_version.build_id
            for event in await self.flow.events()
            if event.HasField("workflow_task_completed_event_attributes")
        ]


async def once_it_polls(ask: Callable[[], Awaitable[object]]) -> None:
    async def taken() -> bool:
        try:
            await ask()
        except RPCError:
            return False
        return True

    await until(taken)


@pytest.fixture
def rollout(clock_env: WorkflowEnvironment) -> Rollout:
    world = FakeWorld(f"rolled-{uuid.uuid4().hex[:8]}")
    world.find = waiting("it", requeue_after=600)
    return Rollout(clock_env, world)


@pytest.mark.row("T06")
async def test_waiting_order_moves_to_the_current_version_in_a_new_run(
    rollout: Rollout,
) -> None:
    flow = rollout.flow
    async with rollout.version("1", FIRST):
        await flow.send_signal()
        await rollout.make_current("1")  # no worker serves it before this
        await flow.settled()
        level, words = await rollout.routing("1")
        assert (level, "is current" in words) == (logging.INFO, True)
        async with rollout.version("2", LATER):
            await rollout.ramp("2", 0)
            assert "is ramping: it receives 0% of the orders" in (await rollout.routing("2"))[1]
            await flow.resync_now()
            assert set(await rollout.builds()) == {"1"}
            await rollout.make_current("2")
            assert (await rollout.routing("1", served=True))[1].endswith(
                "no longer receives orders: version 2 is current"
            )
            level, words = await rollout.routing("1")
            assert level == logging.WARNING
            assert f"set-current-version --address {rollout.env.client.service_client.config.target_host}" in words
    async with rollout.version("2", LATER):
        rollout.world.find = rollout.world.provisioned()
        await flow.send_signal()
        await until(flow.handle.describe, lambda run: run.status == WorkflowExecutionStatus.TERMINATED)
        await flow.send_signal()
        assert (await flow.resync_now()).ready
        assert set(await rollout.builds()) == {"2"}
    await flow.stop()


@pytest.mark.row("T06")
@pytest.mark.parametrize("workflows", [FIRST, LATER], ids=["same commands", "other commands"])
async def test_run_of_another_build_is_terminated_and_counts_as_no_failure(rollout, workflows, monkeypatch):
    """`C5C3RunsFailing` is raised by the SDK's counters of failed workflows and of failed workflow tasks."""
    flow, world = rollout.flow, rollout.world
    settings = WorkerSettings(task_queue=rollout.queue)
    async with assembly.build(rollout.env.client, settings, FIRST, world.activities()):
        await flow.send_signal()
        await flow.settled()
        await flow.resync_now()  # Temporal lets no worker fail a run that has answered an update
    monkeypatch.setattr(assembly, "build_id", lambda: "later")
    metrics = CoreMetrics()
    client = await Client.connect(
        rollout.env.client.service_client.config.target_host,
        data_converter=pydantic_data_converter,
        runtime=Runtime(telemetry=TelemetryConfig(metrics=metrics.config)),
    )
    world.calls.clear()
    async with assembly.build(client, settings, workflows, world.activities()):
        await flow.send_signal()
        await until(flow.handle.describe, lambda run: run.status == WorkflowExecutionStatus.TERMINATED)
        assert set(world.calls) <= {"settle"}
        await flow.send_signal()
        await flow.settled()
    text = metrics.text().decode()
    assert "temporal_workflow_task_execution_latency" in text
    assert re.findall(r"^temporal_workflow_\w*failed.*", text, re.MULTILINE) == []
    await flow.stop()


async def test_resync_that_wakes_a_run_of_another_build_reaches_the_next_run(rollout, monkeypatch):
    flow, world = rollout.flow, rollout.world
    settings = WorkerSettings(task_queue=rollout.queue)
    async with assembly.build(rollout.env.client, settings, FIRST, world.activities()):
        await flow.send_signal()
        await flow.settled()
    monkeypatch.setattr(assembly, "build_id", lambda: "later")

    async def signals():
        return [event.workflow_execution_signaled_event_attributes.signal_name for event in await flow.events()]

    async with assembly.build(rollout.env.client, settings, FIRST, world.activities()):
        await flow.handle.signal("resync")
        await until(flow.handle.describe, lambda run: run.status == WorkflowExecutionStatus.TERMINATED)
        await flow.send_signal()
        await until(signals, lambda names: "resync" in names)
    await flow.stop()


async def test_teardown_of_a_vanished_order_is_finished_by_another_build(rollout, monkeypatch):
    flow, world = rollout.flow, rollout.world
    settings = WorkerSettings(task_queue=rollout.queue)
    world.order(finalized=False)

    async def provision(_):
        world.vanish()
        return world.provisioned().outcome

    world.provision, world.remove = provision, FakeWorld.left("a child to be gone")
    async with assembly.build(rollout.env.client, settings, FIRST, world.activities()):
        await flow.send_signal()
        await until(lambda: "remove_project" in world.calls)
        await flow.settled()
    monkeypatch.setattr(assembly, "build_id", lambda: "later")
    world.remove = FakeWorld.left()
    async with assembly.build(rollout.env.client, settings, FIRST, world.activities()):
        await flow.send_signal()
        run = await until(flow.handle.describe, lambda run: run.status != WorkflowExecutionStatus.RUNNING)
        assert run.status == WorkflowExecutionStatus.COMPLETED


@pytest.mark.row("T06")
async def test_run_goes_on_after_a_restart_of_the_same_build(rollout):
    flow = rollout.flow
    for _ in range(2):
        async with assembly.build(
            rollout.env.client, WorkerSettings(task_queue=rollout.queue), FIRST, rollout.world.activities()
        ):
            await flow.send_signal()
            await flow.resync_now()
    assert (
        sum(event.HasField("workflow_execution_update_completed_event_attributes") for event in await flow.events())
        == 2
    )
    await flow.stop()


@pytest.mark.row("T07")
async def test_encrypted_history_has_no_plaintext_and_the_run_waits_for_a_missing_key(
    rollout: Rollout, tmp_path: Path
) -> None:
    key = tmp_path / "key-1"
    key.write_bytes(os.urandom(32))
    flow, world = rollout.flow, rollout.world

    def settings(active: str | None) -> WorkerSettings:
        return WorkerSettings(task_queue=rollout.queue, payload_keys_dir=tmp_path, payload_key=active)

    def client(active: str | None) -> Client:
        config = rollout.env.client.config()
        config["data_converter"] = data_converter(settings(active))
        return Client(**config)

    async def kept() -> bytes:
        return b"\n".join([event.SerializeToString() for event in await flow.events()])

    async with assembly.build(client("key-1"), settings("key-1"), FIRST, world.activities()):
        await flow.send_signal()
        await flow.settled()
        assert b"binary/encrypted" in await kept()
        for word in (b"ProjectReady", b"read order and plane", b'"spec"'):
            assert word not in await kept()
    former = key.read_bytes()
    key.unlink()
    (tmp_path / "key-2").write_bytes(os.urandom(32))
    async with assembly.build(client("key-2"), settings("key-2"), FIRST, world.activities()):
        world.find = world.provisioned()
        await flow.send_signal()

        async def held() -> bool:
            return any(event.HasField("workflow_task_failed_event_attributes") for event in await flow.events())

        await until(held)
        assert (await flow.handle.describe()).status == WorkflowExecutionStatus.RUNNING
        assert world.condition("Ready")["status"] == "False"
        key.write_bytes(former)
        await until(lambda: world.condition("Ready")["status"] == "True")
        assert b"key-2" in await kept()
    async with assembly.build(client(NONE), settings(NONE), FIRST, world.activities()):
        await flow.resync()
        await flow.idle(2)
        assert b"ProjectReady" in await kept(), "the search would find nothing"
        assert (await flow.handle.describe()).status == WorkflowExecutionStatus.RUNNING
    await flow.stop()
