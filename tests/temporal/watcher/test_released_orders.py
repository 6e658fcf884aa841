"""The watcher starts no run, and leaves none open, for events of a released order."""

import pytest
from temporalio.client import WorkflowExecutionStatus
from temporalio.service import RPCError
from temporalio.testing import WorkflowEnvironment

from activities.api.orders.identity import OrderRef
from tests.support.fakes.scripted_apiserver import serving
from tests.support.registry import REGISTRY
from tests.support.waiting import until
from tests.support.watcher.objects import Recorder, order, ref
from tests.support.watcher.running import running
from watcher.engine import Engine
from watcher.queue.signals import TemporalSignaller

DELETING = "2026-11-30T00:00:00Z"


class Passed(Recorder):
    """Signals a real Temporal server and records the signals."""

    def __init__(self, through: TemporalSignaller) -> None:
        super().__init__()
        self._through = through

    async def send_signal(self, ref: OrderRef, tenant: str | None, *, replace: bool = False) -> str:
        outcome = await self._through.send_signal(ref, tenant, replace=replace)
        await super().send_signal(ref, tenant, replace=replace)
        return outcome


async def test_late_events_after_the_release_start_no_run(temporal_env: WorkflowEnvironment) -> None:
    client, name = temporal_env.client, ref("released", "d5")
    signaller = Passed(TemporalSignaller(client, "nobody-polls-this"))
    async with serving() as (server, cluster):
        server.objects = [order("released", "d5", finalizers=["c5c3.io/keystoneproject-teardown"])]
        async with running(Engine(cluster, signaller, "c5c3-clusters", REGISTRY)):
            await until(lambda: signaller.started(name))
            run = client.get_workflow_handle(name.workflow_id)
            first = (await run.describe()).run_id
            # The run ends before the watcher receives the remaining events.
            await run.terminate("released, as its teardown would")
            await server.say("MODIFIED", order("released", "d5", deletionTimestamp=DELETING, generation=2))
            await until(lambda: len(signaller.signals) == 2)
            await server.say("DELETED", order("released", "d5", deletionTimestamp=DELETING, generation=2))
            await until(lambda: len(signaller.signals) == 3)
    assert [start for _, _, start in signaller.signals] == [True, False, False]
    last = await client.get_workflow_handle(name.workflow_id).describe()
    assert last.run_id == first
    assert last.status is not WorkflowExecutionStatus.RUNNING


async def test_order_released_before_the_watcher_started_gets_no_run(temporal_env: WorkflowEnvironment) -> None:
    """A foreign finalizer keeps the order in every list. The watcher must ignore it."""
    client, name = temporal_env.client, ref("held", "d5")
    signaller = Passed(TemporalSignaller(client, "nobody-polls-this"))
    async with serving() as (server, cluster):
        server.objects = [order("held", "d5", deletionTimestamp=DELETING, finalizers=["example.com/theirs"])]
        async with running(Engine(cluster, signaller, "c5c3-clusters", REGISTRY)):
            await until(lambda: signaller.signals)
    with pytest.raises(RPCError):
        await client.get_workflow_handle(name.workflow_id).describe()
