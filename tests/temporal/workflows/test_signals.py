"""No signal or update is lost or unanswered, regardless of timing, and storms keep histories short."""

import asyncio
import json

import pytest
from temporalio.api.enums.v1 import EventType, WorkflowTaskFailedCause
from temporalio.api.history.v1 import HistoryEvent

from activities.clients.errors import ClusterError, Conflict
from tests.support.flows.flow import Flow
from tests.support.flows.gate import Gate, carries_on, ends
from tests.support.flows.server import Serve
from tests.support.flows.world import FakeWorld, Stop, waiting
from tests.support.waiting import until
from workflows.loop import LONG_HISTORY, MANY_SIGNALS
from workflows.schedule import RunState

STORM = 1500


def refused_to_end(events: list[HistoryEvent]) -> bool:
    """True if Temporal refused a run's final command because new events had arrived."""
    failed = [e.workflow_task_failed_event_attributes for e in events if e.event_type == _TASK_FAILED]
    return any(each.cause == _UNHANDLED for each in failed)


_TASK_FAILED = EventType.EVENT_TYPE_WORKFLOW_TASK_FAILED
_UNHANDLED = WorkflowTaskFailedCause.WORKFLOW_TASK_FAILED_CAUSE_UNHANDLED_COMMAND


async def exhaust(flow: Flow, stop: Stop) -> None:
    """Signals a run that is blocked at `stop` so often that it continues as new after that reconciliation."""
    await flow.send_signal()
    await stop.reached()
    for _ in range(10):
        await asyncio.gather(*(flow.send_signal() for _ in range(MANY_SIGNALS // 10 + 1)))


@pytest.mark.row("T03")
async def test_signals_during_a_reconciliation_cause_exactly_one_more_reconciliation(serve: Serve) -> None:
    world = FakeWorld("ring-in-pass")
    world.hold = {"provision_project": (stop := Stop())}
    async with serve(world) as flow:
        await flow.send_signal()
        await stop.reached()
        for _ in range(5):
            await flow.send_signal()
        assert world.count("admit") == 1
        stop.go_on()
        await flow.idle(2)
        assert world.count("admit") == 2, "five rings during a pass are one more pass"


@pytest.mark.row("T03")
async def test_signal_during_continue_as_new_is_not_lost(serve: Serve) -> None:
    world, gate = FakeWorld("ring-in-between"), Gate(carries_on)
    world.hold = {"provision_project": (stop := Stop())}
    async with serve(world, gate) as flow:
        await exhaust(flow, stop)
        first = (await flow.handle.describe()).run_id
        gate.shut()
        stop.go_on()
        await gate.reached()  # the continue-as-new command has not reached Temporal yet
        world.find = waiting("seen after that ring")
        await flow.send_signal()
        gate.open()
        await until(lambda: "seen after that ring" in world.condition("ProjectReady").get("message", ""))
        assert refused_to_end(await flow.events(first)), "the ring came before the run had ended"
        assert len(await flow.runs()) == 2


@pytest.mark.row("T03")
async def test_signal_during_completion_is_handled_by_the_same_run(serve: Serve) -> None:
    """While the run of a deleted order completes, an order of the same name is created and signalled."""
    world, gate = FakeWorld("ring-at-the-end"), Gate(ends)
    world.vanish()
    async with serve(world, gate) as flow:
        gate.shut()
        await flow.send_signal()
        await gate.reached()
        first = (await flow.handle.describe()).run_id
        world.order(uid="uid-2")
        await flow.send_signal()
        gate.open()
        await until(lambda: world.condition("Ready").get("status") == "True")
        assert (await flow.handle.describe()).run_id == first
        assert refused_to_end(await flow.events())


@pytest.mark.row("T03")
async def test_signal_after_a_run_has_ended_starts_a_new_run(serve: Serve) -> None:
    world = FakeWorld("ring-after-the-end")
    world.vanish()
    async with serve(world) as flow:
        await flow.send_signal()
        await flow.ended()
        first = (await flow.handle.describe()).run_id
        world.order(uid="uid-2")
        await flow.send_signal()
        await until(lambda: world.condition("Ready").get("status") == "True")
        assert (await flow.handle.describe()).run_id != first


@pytest.mark.row("T04")
async def test_bursts_of_signals_are_merged_and_cause_continue_as_new(serve: Serve) -> None:
    """Each burst arrives during one reconciliation, so the counts do not depend on the machine's speed."""
    world, size = FakeWorld("bursts"), MANY_SIGNALS // 2 + 1
    world.find = waiting("it", requeue_after=None)
    async with serve(world) as flow:
        for bursts in range(1, 5):
            world.hold = {"admit": (stop := Stop())}
            await flow.send_signal()
            await stop.reached()
            await asyncio.gather(*(flow.send_signal() for _ in range(size - 1)))
            stop.go_on()
            await flow.idle(2 * bursts)
            assert world.count("admit") == 2 * bursts, "a burst costs one more reconciliation"
        signals = [sum(event.event_type == _SIGNALED for event in events) for events in await flow.runs()]
        assert signals == [2 * size, 2 * size, 0]


@pytest.mark.prove
@pytest.mark.row("T04")
async def test_signal_storm_is_merged_and_histories_stay_bounded(serve: Serve) -> None:
    world = FakeWorld("storm")
    async with serve(world) as flow:
        await flow.send_signal()
        await flow.idle(1)
        for number in range(STORM // 50):
            if number == STORM // 50 - 1:
                world.find = waiting("seen after the storm", requeue_after=None)
            await asyncio.gather(*(flow.send_signal() for _ in range(50)))
        await until(lambda: "seen after the storm" in world.condition("ProjectReady").get("message", ""))
        await flow.idle(1)
        histories = await flow.runs()
        signals = [sum(event.event_type == _SIGNALED for event in events) for events in histories]
        assert sum(signals) == STORM + 1, "each ring is in exactly one run"
        assert len(histories) > 2
        # The limits, plus the events that arrive during one reconciliation on a slow machine.
        assert max(len(events) for events in histories) < LONG_HISTORY + 700
        assert max(signals) < MANY_SIGNALS + 500
        assert world.count("admit") < STORM / 2, "rings fold"


_SIGNALED = EventType.EVENT_TYPE_WORKFLOW_EXECUTION_SIGNALED


async def test_history_of_a_ready_order_keeps_its_provisioning_steps(serve: Serve) -> None:
    world = FakeWorld("long-way")
    world.find = waiting("it")
    async with serve(world) as flow:
        for passes in range(1, 8):
            await flow.send_signal()
            await until(lambda passes=passes: world.count("admit") >= passes)  # type: ignore[misc]
            await flow.settled()
        assert len(await flow.events()) > 100
        assert len(await flow.runs()) == 1
        world.find = world.provisioned()
        await flow.send_signal()
        await until(lambda: world.condition("Ready").get("status") == "True")
        await flow.idle(1)
        (events,) = await flow.runs()
        scheduled = [each for each in events if each.HasField("activity_task_scheduled_event_attributes")]
        labels = [json.loads(each.user_metadata.summary.data) for each in scheduled]
        assert labels[-3:] == ["read order and ControlPlane", "for ProjectReady", "Ready"]


@pytest.mark.row("T16")
async def test_an_update_answers_with_the_reconciliation_it_caused(serve: Serve) -> None:
    world = FakeWorld("update")
    world.hold = {"provision_project": (stop := Stop())}
    async with serve(world) as flow:
        await flow.send_signal()
        await stop.reached()
        answer = asyncio.create_task(flow.resync_now())
        await flow.accepted()
        world.find = waiting("found by the pass that it caused")
        stop.go_on()
        described = await answer
        assert [verdict.message for verdict in described.verdicts] == ["found by the pass that it caused"]
        assert world.count("provision_project") == 2
        assert described.next_look_seconds == 10
        assert not described.ready


@pytest.mark.row("T16")
async def test_an_update_is_answered_before_its_run_continues_as_new(serve: Serve) -> None:
    world = FakeWorld("update-before-new")
    world.hold = {"provision_project": (stop := Stop())}
    async with serve(world) as flow:
        await exhaust(flow, stop)
        answer = asyncio.create_task(flow.resync_now())
        await flow.accepted()
        first = (await flow.handle.describe()).run_id
        world.find = waiting("found by the pass that it caused")
        stop.go_on()
        assert [verdict.message for verdict in (await answer).verdicts] == ["found by the pass that it caused"]
        await until_run_is_not(flow, first)


async def until_run_is_not(flow: Flow, run_id: str) -> None:
    async def other() -> bool:
        return (await flow.handle.describe()).run_id != run_id

    await until(other)


@pytest.mark.row("T16")
async def test_update_sent_during_continue_as_new_is_answered_by_the_next_run(serve: Serve) -> None:
    world, gate = FakeWorld("update-in-between"), Gate(carries_on)
    world.hold = {"provision_project": (stop := Stop())}
    async with serve(world, gate) as flow:
        await exhaust(flow, stop)
        first = (await flow.handle.describe()).run_id
        gate.shut()
        stop.go_on()
        await gate.reached()
        world.find = waiting("found by a pass of the next run")
        answer = asyncio.create_task(flow.resync_now())
        await asyncio.sleep(0.5)  # its arrival at the server cannot be observed
        gate.open()
        described = await asyncio.wait_for(answer, 60)
        assert [verdict.message for verdict in described.verdicts] == ["found by a pass of the next run"]
        assert (await flow.handle.describe()).run_id != first


@pytest.mark.row("T16")
async def test_an_update_is_answered_when_the_order_goes_on_to_its_teardown(serve: Serve) -> None:
    world = FakeWorld("update-then-teardown")
    world.hold = {"admit": (stop := Stop())}
    async with serve(world) as flow:
        world.delete()
        await flow.send_signal(run_state=RunState())
        await stop.reached()
        answer = asyncio.create_task(flow.resync_now())
        await flow.accepted()
        stop.go_on()
        described = await asyncio.wait_for(answer, 60)
        assert "KeystoneProjectTeardown" in described.note
        assert not described.ready
        await flow.ended()


@pytest.mark.row("T16")
async def test_an_update_is_answered_when_the_run_ends(serve: Serve) -> None:
    world = FakeWorld("update-at-the-end")
    world.vanish()
    world.hold = {"admit": (stop := Stop())}
    async with serve(world) as flow:
        await flow.send_signal()
        await stop.reached()
        answer = asyncio.create_task(flow.resync_now())
        await flow.accepted()
        stop.go_on()
        described = await asyncio.wait_for(answer, 60)
        assert not described.ready
        assert described.note
        await flow.ended()


@pytest.mark.row("T16")
async def test_an_update_of_a_teardown_is_answered(serve: Serve) -> None:
    world = FakeWorld("update-of-teardown")
    world.remove = FakeWorld.left("Project openstack/x to be gone")
    async with serve(world) as flow:
        world.delete()
        await flow.send_signal(run_state=RunState())
        await flow.settled()
        described = await flow.resync_now()
        assert described.phase == "being torn down"
        assert described.left == ("Project openstack/x to be gone",)

        world.hold = {"release": (stop := Stop())}
        world.remove = FakeWorld.left()
        await flow.send_signal()
        await stop.reached()
        answer = asyncio.create_task(flow.resync_now())
        await flow.accepted(2)
        stop.go_on()
        await asyncio.wait_for(answer, 60)
        await flow.ended()


@pytest.mark.row("T16")
async def test_update_is_answered_even_if_the_order_cannot_be_read(serve: Serve) -> None:
    """A reconciliation during which the order changed does not count as the update's result."""
    world = FakeWorld("update-in-trouble")
    world.home.refuse["patch keystoneprojects"] = Conflict("patch", 409, "Conflict", "it has changed")
    async with serve(world) as flow:
        await flow.send_signal()
        await flow.settled()
        world.home.refuse["get keystoneprojects"] = ClusterError("reading", 403, "Forbidden", "no right to read it")
        described = await asyncio.wait_for(flow.resync_now(), 60)
        assert "no right to read it" in described.note
        assert not described.ready


async def test_endless_updates_do_not_prevent_continue_as_new(serve: Serve) -> None:
    """Ten at a time, each followed by the next, so that one is always accepted and unanswered."""
    world = FakeWorld("update-storm")
    async with serve(world) as flow:
        await flow.send_signal()
        await flow.idle(1)
        first = (await flow.handle.describe()).run_id
        over = asyncio.Event()

        async def ask() -> None:
            while not over.is_set():
                described = await flow.resync_now()
                assert described.ready

        askers = [asyncio.create_task(ask()) for _ in range(5)]
        try:
            await asyncio.wait_for(until_run_is_not(flow, first), 120)
        finally:
            over.set()
            await asyncio.gather(*askers)
        assert len(await flow.events(first)) < 2 * LONG_HISTORY + 100
