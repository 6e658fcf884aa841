"""A Temporal dev server that can skip time per workflow, and a worker built as in the product.

Time is skipped only by `Flow.pass_time`. Otherwise the server follows the wall clock.
"""

import itertools
from collections.abc import AsyncIterator, Sequence
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from dataclasses import replace
from datetime import timedelta
from typing import Any, Protocol, cast

import pytest_asyncio
from temporalio.client import Client
from temporalio.contrib.pydantic import pydantic_data_converter
from temporalio.testing import TimeSkippingConfig, WorkflowEnvironment

from activities.api.temporal.search import ALL
from deploy.local.parts.temporal import ONE_PARTITION
from tests.support.flows.flow import Flow
from tests.support.flows.gate import Gate
from tests.support.flows.world import FakeWorld
from tests.support.registry import with_planes
from tests.support.sandbox import sandbox
from tests.support.temporal import NO_TASK_DELAY, temporal_program
from worker import assembly
from worker.runtime.telemetry.tracing import Tracing
from worker.settings import WorkerSettings
from workflows.lockout.workflow import LockoutRun

WORKFLOWS = (*with_planes(()).workflows, LockoutRun)
_DYNAMIC = (
    "frontend.WorkflowTimeSkippingEnabled=true",
    'history.timerProcessorMaxTimeShift="10ms"',  # or every skip takes a second
)
_numbers = itertools.count(1)


@asynccontextmanager
async def clock_server(*options: str) -> AsyncIterator[WorkflowEnvironment]:
    async with await WorkflowEnvironment.start_time_skipping_v2(
        ts_config=TimeSkippingConfig(enabled=False, max_session_skip_count=1000),
        data_converter=pydantic_data_converter,
        interceptors=[Tracing()],
        identity="tests",
        dev_server_existing_path=temporal_program(),
        dev_server_log_level="error",
        dev_server_startup_timeout=timedelta(seconds=60),
        dev_server_extra_args=[
            *(word for value in _DYNAMIC for word in ("--dynamic-config-value", value)),
            *ONE_PARTITION,
            *NO_TASK_DELAY,
            "--disable-config-file",
            "--disable-config-env",
            *options,
        ],
        search_attributes=ALL,
    ) as env:
        yield env


@pytest_asyncio.fixture(scope="session", loop_scope="session")
async def clock_env() -> AsyncIterator[WorkflowEnvironment]:
    """A dev server that skips time per workflow, so tests can share it."""
    async with clock_server() as env:
        yield env


class Serve(Protocol):
    def __call__(
        self, world: FakeWorld, gate: Gate | None = None, workflows: Sequence[type] = ..., after: Flow | None = None
    ) -> AbstractAsyncContextManager[Flow]: ...


@asynccontextmanager
async def serving(
    env: WorkflowEnvironment,
    world: FakeWorld,
    gate: Gate | None = None,
    workflows: Sequence[type] = WORKFLOWS,
    after: Flow | None = None,
) -> AsyncIterator[Flow]:
    """A worker for the world's order.

    gate       blocks runs as they end
    workflows  workflows to serve instead of the product's
    after      a flow whose stopped worker this one replaces
    """
    client = env.client
    if gate is not None:
        config = client.config()
        config["data_converter"] = replace(config["data_converter"], payload_codec=gate)
        client = Client(**config)
    settings = WorkerSettings(task_queue=after.queue if after else f"q-{next(_numbers)}")
    async with assembly.build(client, settings, workflows, world.activities(), sandbox()):
        yield Flow(env, world, settings.task_queue)


@pytest_asyncio.fixture
async def serve(clock_env: WorkflowEnvironment) -> AsyncIterator[Serve]:
    """`async with serve(world) as flow:`; the orders' workflows end with the test."""
    flows: list[Flow] = []

    @asynccontextmanager
    async def served(world: FakeWorld, *rest: Any, **more: Any) -> AsyncIterator[Flow]:
        async with serving(clock_env, world, *rest, **more) as flow:
            flows.append(flow)
            yield flow

    yield cast(Serve, served)
    for flow in flows:
        await flow.stop()
