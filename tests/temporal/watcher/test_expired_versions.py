"""An expired resource version, in the stream or on the request, loses no event. Every request has a version."""

import pytest
from temporalio.api.enums.v1 import EventType
from temporalio.client import Client, WorkflowExecutionStatus
from temporalio.testing import WorkflowEnvironment

from activities.api.orders.identity import OrderRef
from tests.support.fakes.scripted_apiserver import Watching, ended, gone, refusal, saying, serving
from tests.support.registry import REGISTRY
from tests.support.waiting import until
from tests.support.watcher.objects import order, ref
from tests.support.watcher.running import running
from watcher.engine import Engine
from watcher.informer import StreamTimings
from watcher.queue.signals import TemporalSignaller
from watcher.queue.workqueue import RateLimits

PACE = StreamTimings(first_pause=0.05, longest_pause=0.2)


@pytest.mark.row("T12")
async def test_changes_missed_during_an_expired_watch_are_signalled(temporal_env: WorkflowEnvironment) -> None:
    client, x, y = temporal_env.client, ref("x", "d7"), ref("y", "d7")
    signaller = TemporalSignaller(client, "nobody-polls-this")
    async with serving() as (server, cluster):
        server.objects = [order("y", "d7")]

        async def in_the_gap(watching: Watching) -> None:
            """X is created and Y deleted, but the stream reports only an expired version."""
            await until(lambda: exists(client, y))  # its run starts only after all kinds are listed
            server.version, server.objects = "200", [order("x", "d7")]
            await saying(("ERROR", gone()), then=ended)(watching)

        server.watches += [in_the_gap, refusal(410, "Expired", "too old resource version: 200")]
        async with running(
            Engine(cluster, signaller, "c5c3-clusters", REGISTRY, rates=RateLimits(min_interval=0.05), timings=PACE)
        ) as engine:
            await until(lambda: len(server.versions) >= 3)
            assert server.listed == 3, "a full list after each 410"
            assert server.versions == ["100", "200", "200"], "never none, never an old one"
            while not await exists(client, x) or await signals(client, y) < 2:
                await until(lambda: not engine.queue.pending)
            assert engine.describe_stale_streams(30) == []
        assert (await client.get_workflow_handle(x.workflow_id).describe()).status is WorkflowExecutionStatus.RUNNING
        assert await signals(client, y) == 2, "its start, and that it is gone"


async def exists(client: Client, order: OrderRef) -> bool:
    return bool([run async for run in client.list_workflows(f'WorkflowId = "{order.workflow_id}"')])


async def signals(client: Client, order: OrderRef) -> int:
    if not await exists(client, order):
        return 0
    history = await client.get_workflow_handle(order.workflow_id).fetch_history()
    return sum(event.event_type == EventType.EVENT_TYPE_WORKFLOW_EXECUTION_SIGNALED for event in history.events)
