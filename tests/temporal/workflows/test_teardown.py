"""Deletion: another workflow type under the same id, and back, with no late write between the two."""

import asyncio
import contextlib
import time
from datetime import timedelta
from types import SimpleNamespace

import pytest
from temporalio.api.enums.v1 import EventType

from activities.api.kubernetes.kinds import KEYSTONE_PROJECT
from activities.api.orders.verdict import Outcome, Verdict
from activities.api.planes.controlplane import PAUSED
from activities.api.steps import payloads
from activities.api.steps.payloads import FINISHED, RemovalOutcome, StepInput
from activities.api.temporal import search
from activities.clients.errors import ClusterError
from activities.clients.kube.cluster import Cluster
from activities.engine import guard as pens
from activities.engine.errors import StepExpired
from activities.engine.guard import WriteGuard
from activities.keystone import membership
from activities.kinds.keystoneproject import reasons
from activities.kinds.keystoneproject.kind import KIND
from tests.support.flows.flow import Flow, let_step_time_out
from tests.support.flows.server import Serve
from tests.support.flows.world import FakeWorld, Hook, Stop
from tests.support.upgrades.releases import LaterTeardown
from tests.support.waiting import until
from workflows.keystoneproject.workflow import KeystoneProject
from workflows.schedule import RunState

LEFT = "Project openstack/x to be gone"


async def type_of(flow: Flow) -> str:
    return (await flow.handle.describe()).workflow_type


async def test_teardown_runs_under_the_same_id_and_ends_by_releasing_the_finalizer(serve: Serve) -> None:
    world = FakeWorld("deleted")
    async with serve(world) as flow:
        await flow.send_signal()
        await flow.idle(1)
        await flow.outlive_earlier_runs()
        world.remove = FakeWorld.left(LEFT)
        world.delete()
        await flow.send_signal()
        look = await flow.settled()
        assert await type_of(flow) == "KeystoneProjectTeardown"
        assert look.last_failure.message == f"remove_project: {LEFT} (next check in 10 s)"
        assert world.condition("Ready")["message"] == f"Deletion waits for {LEFT}"
        assert world.condition("ProjectReady")["status"] == "True", "what no step says is kept"
        attributes = (await flow.handle.describe()).typed_search_attributes
        assert (attributes.get(search.READY), attributes.get(search.REASON)) == ("False", "Deleting")
        assert attributes.get(search.NAMESPACE) == "team-a"
        assert f"- waiting for {LEFT}" in await flow.details()
        events = len(await flow.events())
        await flow.pass_time(minutes=1)
        assert len(await flow.events()) == events, "waiting for a deletion costs no history either"

        world.remove = FINISHED
        await flow.pass_time(seconds=35)
        await flow.ended()
        assert world.live is None
        assert world.calls[-1] == "release"
        assert world.count("provision_project") == 1


@pytest.mark.parametrize("obstacle", [None, "signal", "earlier run"])
async def test_teardown_begins_without_examine_unless_its_admission_may_be_outdated(serve: Serve, obstacle) -> None:
    world = FakeWorld("handed-over")
    async with serve(world) as flow:
        await flow.send_signal()
        await flow.idle(1)
        if obstacle != "earlier run":
            await flow.outlive_earlier_runs()
        world.delete()
        world.hold = {"admit": (admission := Stop())}
        await flow.send_signal()
        await admission.reached()
        if obstacle == "signal":
            await flow.send_signal()
        admission.go_on()
        await until(lambda: type_of(flow), lambda type_: type_ == "KeystoneProjectTeardown")
        if obstacle == "earlier run":
            await flow.pass_time(seconds=30)
        await flow.ended()
        assert (world.count("examine"), world.live) == (1 if obstacle else 0, None)


async def test_order_that_vanished_while_its_finalizer_was_added_is_still_torn_down(serve: Serve) -> None:
    """The API server deletes an object that had no finalizer when the request began, even if one was added since."""
    world = FakeWorld("raced")
    world.order(finalized=False)

    async def provision(_: StepInput) -> Outcome:
        world.vanish()
        return world.provisioned().outcome

    seen: list[StepInput] = []

    async def take_down(inputs: StepInput) -> RemovalOutcome:
        seen.append(inputs)
        return FakeWorld.left(LEFT) if len(seen) == 1 else FINISHED

    world.provision, world.take_down = provision, take_down
    async with serve(world) as flow:
        await flow.send_signal()
        await until(lambda: bool(seen))
        look = await flow.settled()
        assert await type_of(flow) == "KeystoneProjectTeardown"
        assert look.last_failure.message == f"{LEFT} (next check in 10 s)"
        await flow.pass_time(seconds=15)
        await flow.ended()
        assert [(inputs.gone, inputs.order.uid) for inputs in seen] == [(True, "uid-1")] * 2
        assert "release" not in world.calls


async def test_order_whose_finalizer_was_removed_by_hand_is_not_torn_down(serve: Serve) -> None:
    """Removing a finalizer by hand is deliberate."""
    world = FakeWorld("let-go")
    world.order(finalized=False)
    async with serve(world) as flow:
        await flow.send_signal()
        await flow.idle(1)
        assert world.condition("Ready")["status"] == "True"
        world.vanish()
        await flow.send_signal()
        await flow.ended()
        assert world.count("remove_project") == 0


async def test_teardown_of_a_vanished_order_stops_when_the_order_is_recreated(serve: Serve) -> None:
    world = FakeWorld("raced-and-replaced")
    world.order(finalized=False)

    async def provision(_: StepInput) -> Outcome:
        if world.count("admit") == 1:
            world.vanish()
        return world.provisioned().outcome

    async def take_down(_: StepInput) -> RemovalOutcome:
        world.order(uid="uid-2")
        return FakeWorld.left(LEFT)

    world.provision, world.take_down = provision, take_down
    async with serve(world) as flow:
        await flow.send_signal()
        await until(lambda: world.count("remove_project") == 1)
        await flow.pass_time(seconds=15)
        await flow.idle(1)
        assert await type_of(flow) == "KeystoneProject"
        assert world.condition("Ready")["status"] == "True"
        world.vanish()  # the finalizer was observed, so its removal is deliberate
        await flow.send_signal()
        await flow.ended()
        assert world.count("remove_project") == 1


async def test_other_finalizers_stay_and_the_teardown_is_not_done_twice(serve: Serve) -> None:
    world = FakeWorld("held-by-others")
    world.touch(finalizers=["example.org/hold", KIND.finalizer, "example.org/other"])
    async with serve(world) as flow:
        world.delete()
        await flow.send_signal(run_state=RunState())
        await flow.ended()
        assert world.live is not None
        assert world.live["metadata"]["finalizers"] == ["example.org/hold", "example.org/other"]
        await flow.send_signal()
        await flow.ended()
        assert world.count("remove_project") == 1
        assert world.live["metadata"]["finalizers"] == ["example.org/hold", "example.org/other"]


async def test_deletion_held_by_a_referring_order_is_polled_every_three_minutes(serve: Serve) -> None:
    world = FakeWorld("referred-to")
    reason = membership.REFERENCED_BY_ASSIGNMENTS
    held = Verdict(
        type=reasons.PROJECT_READY, status=False, reason=reason, message="Deletion waits: 'a'", requeue_after=60
    )
    world.remove = RemovalOutcome(blockers=(held,))
    async with serve(world) as flow:
        world.delete()
        await flow.send_signal(run_state=RunState())
        await flow.settled()
        assert world.condition("ProjectReady")["reason"] == "ReferencedByRoleAssignments"
        await flow.pass_time(minutes=10)
        assert world.looks == 3
        assert world.count("remove_project") == 1
        world.remove = FINISHED
        await flow.pass_time(seconds=190)
        await flow.ended()
        assert world.live is None


@pytest.mark.parametrize("what", ["order", "plane"])
async def test_deletion_of_a_paused_order_waits_and_reports_the_pause(serve: Serve, what: str) -> None:
    world = FakeWorld(f"paused-{what}")
    if what == "order":
        world.touch(annotations={PAUSED: "true"})
    else:
        world.plane(annotations={PAUSED: "true"})
    async with serve(world) as flow:
        world.delete()
        await flow.send_signal(run_state=RunState())
        await flow.settled()
        assert world.condition("Ready")["message"].startswith("Deletion waits: ")
        assert PAUSED in world.condition("Ready")["message"]
        await flow.pass_time(minutes=4)
        assert world.count("remove_project") == 0
        world.touch(annotations={})
        world.plane()
        await flow.pass_time(seconds=190)
        await flow.ended()
        assert world.live is None


async def test_removal_error_keeps_the_finalizer_and_is_reported(serve: Serve) -> None:
    world = FakeWorld("troubled-deletion")
    world.remove = ClusterError("deleting Project", 403, "Forbidden", "no right to delete it")
    async with serve(world) as flow:
        world.delete()
        await flow.send_signal(run_state=RunState())
        await flow.settled()
        assert "no right to delete it" in world.condition("Ready")["message"]
        assert world.live is not None
        assert KIND.finalizer in world.live["metadata"]["finalizers"]
        world.remove = FINISHED
        await flow.pass_time(seconds=15)
        await flow.ended()
        assert world.live is None


async def test_unreadable_plane_does_not_count_as_deleted(serve: Serve) -> None:
    world = FakeWorld("unreadable-plane-deletion")
    world.management.refuse["get controlplanes"] = ClusterError("reading", 403, "Forbidden", "no")
    async with serve(world) as flow:
        world.delete()
        await flow.send_signal(run_state=RunState())
        await flow.settled()
        assert world.count("remove_project") == 0
        assert world.count("release") == 0


async def test_recreated_order_is_served_under_the_same_workflow_id(serve: Serve) -> None:
    world = FakeWorld("re-created")
    async with serve(world) as flow:
        await flow.send_signal()
        await flow.idle(1)
        await flow.outlive_earlier_runs()
        world.delete()
        await flow.send_signal()
        await flow.ended()
        world.order(uid="uid-2", finalized=False)
        await flow.send_signal()
        await until(lambda: world.condition("Ready").get("status") == "True")
        assert await type_of(flow) == "KeystoneProject"
        assert world.live is not None
        assert world.live["metadata"]["uid"] == "uid-2"


async def test_run_continues_with_an_order_that_was_replaced_between_reconciliations(serve: Serve) -> None:
    world = FakeWorld("replaced")
    async with serve(world) as flow:
        await flow.send_signal()
        await flow.idle(1)
        first = (await flow.handle.describe()).run_id
        world.order(uid="uid-2", finalized=False)
        await flow.send_signal()
        await flow.idle(2)
        assert world.condition("Ready")["status"] == "True"
        assert (await flow.handle.describe()).run_id == first


async def test_teardown_workflow_returns_to_provisioning_if_the_order_is_recreated(serve: Serve) -> None:
    world = FakeWorld("replaced-in-teardown")
    world.remove = FakeWorld.left(LEFT)
    async with serve(world) as flow:
        world.delete()
        await flow.send_signal(run_state=RunState())
        await flow.settled()
        assert await type_of(flow) == "KeystoneProjectTeardown"
        world.order(uid="uid-2", finalized=False)
        await flow.pass_time(seconds=15)
        await until(lambda: world.condition("Ready").get("status") == "True")
        assert await type_of(flow) == "KeystoneProject"
        assert world.count("release") == 0


START_TO_CLOSE, DEADLINE = 1000.0, 600.0
MARGIN = 200.0


@pytest.fixture
def long_limits(monkeypatch: pytest.MonkeyPatch) -> None:
    """Stretches a step's limits, so that the real time between two skips cannot reach them."""
    monkeypatch.setattr(payloads, "START_TO_CLOSE", timedelta(seconds=START_TO_CLOSE))
    monkeypatch.setattr(payloads, "STEP_DEADLINE", timedelta(seconds=DEADLINE))
    monkeypatch.setattr(pens, "STEP_DEADLINE", timedelta(seconds=DEADLINE))


class Late:
    """A provisioning step that stalls between reading the order and writing a child."""

    def __init__(self, world: FakeWorld, on_start: Hook | None = None) -> None:
        self.world = world
        self.on_start = on_start
        self.stalled = Stop()
        self.children: set[str] = set()
        self.wrote = False
        self.expired = False
        world.provision, world.take_down = self.provision, self.take_down

    async def provision(self, inputs: StepInput) -> Outcome:
        if self.on_start:
            await self.on_start()
        home: Cluster = self.world.home  # type: ignore[assignment]
        uid = inputs.order.uid
        guard = WriteGuard(home, KEYSTONE_PROJECT, inputs.ref, uid, deleting=False, started_at=time.monotonic())
        await guard.check()
        await _through_cancellation(self.stalled)
        try:
            await guard.check()
        except StepExpired:
            self.expired = True
            raise
        self.children.add("project")
        self.wrote = True
        return self.world.provisioned().outcome

    async def take_down(self, inputs: StepInput) -> RemovalOutcome:
        self.children.clear()
        return FINISHED


async def _through_cancellation(stalled: Stop) -> None:
    """A stalled process does not notice the cancellation of its step either."""
    waiting = asyncio.ensure_future(stalled())
    while not waiting.done():
        with contextlib.suppress(asyncio.CancelledError):
            await asyncio.shield(waiting)


@pytest.mark.row("T14")
async def test_teardown_waits_for_a_timed_out_step_that_may_still_write(serve, long_limits, monkeypatch) -> None:
    world = FakeWorld("late-write")
    late = Late(world, let_step_time_out(world, monkeypatch))
    async with serve(world) as flow:
        await flow.send_signal(run_state=RunState())
        await late.stalled.reached()
        world.delete()
        await flow.send_signal()
        await until(flow.awaits_late_writes)
        late.stalled.go_on()
        await until(lambda: late.wrote)
        await flow.pass_time(seconds=DEADLINE - MARGIN)
        assert world.count("remove_project") == 0, "the step may write until its deadline"
        await flow.pass_time(seconds=MARGIN)
        await flow.ended()
        assert late.children == set()
        assert world.live is None
        timers = [event.user_metadata for event in await flow.events() if event.event_type == _TIMER]
        assert len(timers) == 1
        assert b"timed-out" in timers[0].summary.data


_TIMER = EventType.EVENT_TYPE_TIMER_STARTED


@pytest.mark.row("T14")
async def test_a_step_that_wakes_after_its_deadline_writes_nothing(serve, long_limits, monkeypatch) -> None:
    world = FakeWorld("too-late-write")
    late = Late(world, let_step_time_out(world, monkeypatch))
    async with serve(world) as flow:
        await flow.send_signal(run_state=RunState())
        await late.stalled.reached()
        world.delete()
        await flow.send_signal()
        await until(flow.awaits_late_writes)
        await flow.pass_time(seconds=DEADLINE)
        await flow.ended()
        assert world.live is None
        # The worker's clock follows the server's.
        monkeypatch.setattr(pens, "time", SimpleNamespace(monotonic=lambda: time.monotonic() + DEADLINE))
        late.stalled.go_on()
        await until(lambda: late.expired)
        assert not late.wrote
        assert late.children == set()


@pytest.mark.row("T14")
@pytest.mark.parametrize("how", ["terminated", "cancelled"])
async def test_teardown_waits_for_the_step_of_a_terminated_or_cancelled_run(serve, long_limits, how) -> None:
    """The server has abandoned the step, but it still runs and may just have checked its write guard.

    A run that is cancelled during a step continues without that step.
    """
    world = FakeWorld(f"ended-{how}")
    late = Late(world)
    async with serve(world) as flow:
        await flow.send_signal()
        await late.stalled.reached()
        await (flow.handle.terminate() if how == "terminated" else flow.handle.cancel())
        world.delete()
        await flow.send_signal()
        await until(flow.awaits_late_writes)
        late.stalled.go_on()
        await until(lambda: late.wrote)
        await flow.pass_time(seconds=START_TO_CLOSE - MARGIN)
        assert world.count("remove_project") == 0, "its last write may last as long as that"
        await flow.pass_time(seconds=MARGIN)
        await flow.ended()
        assert late.children == set()
        assert world.live is None


@pytest.mark.row("T14")
async def test_teardown_waits_for_an_abandoned_step_even_after_a_later_reconciliation(serve, long_limits) -> None:
    world = FakeWorld("ended-and-served")
    late = Late(world)
    async with serve(world) as flow:
        await flow.send_signal()
        await late.stalled.reached()
        await flow.handle.terminate()
        world.provision = None
        await flow.send_signal()
        await flow.idle(1)
        world.delete()
        await flow.send_signal()
        await until(flow.awaits_late_writes)
        late.stalled.go_on()
        await until(lambda: late.wrote)
        assert world.count("remove_project") == 0
        await flow.pass_time(seconds=START_TO_CLOSE)
        await flow.ended()
        assert late.children == set()


@pytest.mark.row("T06", "T14")
async def test_retried_teardown_run_waits_for_the_steps_of_its_failed_attempt(serve, long_limits) -> None:
    """The run failed on a replay mismatch, which its running steps do not notice."""
    world = FakeWorld("reborn-in-teardown")
    world.remove = FakeWorld.left(LEFT)
    async with serve(world, workflows=(KeystoneProject, LaterTeardown)) as flow:
        world.delete()
        await flow.send_signal(run_state=RunState())
        await flow.settled()
    removals = world.count("remove_project")
    async with serve(world, after=flow) as flow:
        world.remove = FINISHED
        await flow.send_signal()
        await until(flow.awaits_late_writes)
        assert (await flow.events())[0].workflow_execution_started_event_attributes.attempt == 2
        await flow.pass_time(seconds=START_TO_CLOSE - MARGIN)
        assert world.count("remove_project") == removals
        await flow.pass_time(seconds=MARGIN)
        await flow.ended()
        assert world.live is None


async def test_teardown_starts_no_timer_if_no_step_timed_out(serve: Serve) -> None:
    world = FakeWorld("no-wait")
    world.order(finalized=False)
    async with serve(world) as flow:
        await flow.send_signal()
        await flow.idle(1)
        world.delete()
        await flow.send_signal()
        await flow.ended()
        assert not [event for event in await flow.events() if event.event_type == _TIMER]


async def test_finalizer_stays_until_children_under_every_name_of_the_cluster_are_gone(serve: Serve) -> None:
    world = FakeWorld("twice-named", cluster="edge-1")
    world.names = ("edge-1", "renamed")
    seen: list[str] = []

    async def take_down(inputs: StepInput) -> RemovalOutcome:
        seen.append(inputs.ref.labelled_cluster)
        assert world.live is not None
        return FakeWorld.left(LEFT) if seen == ["edge-1", "renamed"] else FINISHED

    world.take_down = take_down
    world.delete()
    async with serve(world) as flow:
        await flow.send_signal(run_state=RunState())
        await flow.settled()
        assert world.condition("Ready")["message"] == f"Deletion waits for {LEFT}"
        await flow.send_signal()
        await flow.ended()
    assert seen == ["edge-1", "renamed"] * 2
    assert world.live is None


async def test_newer_duplicate_registration_of_a_cluster_neither_serves_nor_releases_orders(serve: Serve) -> None:
    world = FakeWorld("younger-name", cluster="renamed")
    world.names = ("edge-1", "renamed")
    async with serve(world) as flow:
        await flow.send_signal()
        await flow.ended()
        world.delete()
        await flow.send_signal()
        await flow.ended()
    assert world.live is not None
    assert world.home.writes == []
    assert not {"provision_project", "remove_project", "release"}.intersection(world.calls)
