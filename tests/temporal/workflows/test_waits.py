"""Waiting adds no history, reports its cause, polls at set intervals and backs off after errors."""

from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest
from temporalio.exceptions import ApplicationError

from activities.api.kubernetes.kinds import CONTROL_PLANE
from activities.api.specs.keystoneproject import KeystoneProjectSpec
from activities.api.steps.decision import Decision, Observed
from activities.api.temporal import retries
from activities.clients.errors import ClusterError, Conflict
from activities.kinds.keystoneproject.decide import decide
from tests.support import things
from tests.support.flows.flow import Flow
from tests.support.flows.server import Serve
from tests.support.flows.world import FakeWorld, waiting
from tests.support.waiting import until
from workflows.schedule import RunState

PLANES = CONTROL_PLANE.plural
FORBIDDEN = ClusterError("applying Project", 403, "Forbidden", "no right to patch projects")


@pytest.mark.row("T05")
async def test_hour_of_waiting_adds_no_history_and_shows_the_cause(serve: Serve) -> None:
    world = FakeWorld("waits-an-hour")
    world.plane(assigned=False)
    async with serve(world) as flow:
        await flow.send_signal()
        await flow.settled()
        events, admits = len(await flow.events()), world.count("admit")
        await flow.pass_time(hours=1)
        assert len(await flow.events()) == events
        assert world.count("admit") == admits

        look = await flow.settled()
        assert 11 <= look.attempt <= 13
        told = look.last_failure.message
        assert told.startswith(
            "NamespaceNotAssigned: ControlPlane openstack/cp has no entry in spec.namespaceAssignments"
        )
        assert told.endswith("(next check in 600 s)")
        next_look = look.next_attempt_schedule_time.ToDatetime() - look.last_attempt_complete_time.ToDatetime()
        assert 595 < next_look.total_seconds() < 605
        assert (await flow.describe()).next_look_seconds == 180


@pytest.mark.row("T05")
async def test_wait_ends_when_a_poll_finds_a_change(serve: Serve) -> None:
    world = FakeWorld("waits-for-korc")
    world.find = waiting("K-ORC: creating")
    async with serve(world) as flow:
        await flow.send_signal()
        look = await flow.settled()
        assert look.last_failure.message == "WaitingForProject: K-ORC: creating (next check in 10 s)"
        await flow.pass_time(minutes=2)
        assert 6 <= world.looks <= 9
        assert world.count("admit") == 1
        world.find = world.provisioned()
        await flow.pass_time(seconds=55)
        await flow.idle(2)
        assert world.condition("Ready")["status"] == "True"


@pytest.mark.row("T05")
async def test_a_signal_ends_a_wait_at_once(serve: Serve) -> None:
    world = FakeWorld("rung-while-waiting")
    world.find = waiting("it", requeue_after=600)
    async with serve(world) as flow:
        await flow.send_signal()
        await flow.settled()
        world.find = world.provisioned()
        await flow.send_signal()
        await flow.idle(2)
        assert world.condition("Ready")["status"] == "True"
        assert world.looks == 0


async def interval(flow: Flow) -> float:
    """Seconds between the last poll and the next, as scheduled by the server. Independent of machine load."""
    look = await flow.settled()
    return look.current_retry_interval.ToTimedelta().total_seconds()


@pytest.mark.row("P15")
async def test_an_order_on_a_target_cluster_is_checked_every_ten_minutes(serve: Serve) -> None:
    world = FakeWorld("refreshed", cluster="edge-1")
    async with serve(world) as flow:
        await flow.send_signal()
        for checks in (0, 1, 2):
            await until(lambda checks=checks: world.looks == checks)  # type: ignore[misc]
            assert await interval(flow) == pytest.approx(600, abs=5)
            assert world.home.gets["keystoneprojects"] == checks + 1, "nothing is read between two checks"
            await flow.pass_time(minutes=10, seconds=30)
        assert world.count("admit") == world.count("report") == 1
        world.find = replace(world.provisioned(), fields={"projectID": "id-2"})
        await flow.pass_time(minutes=10, seconds=30)
        await until(lambda: world.live and world.live["status"]["projectID"] == "id-2")


@pytest.mark.row("P15")
@pytest.mark.parametrize("cluster", ["", "edge-1"])
async def test_polls_of_a_waiting_step_slow_down_to_three_minutes(serve: Serve, cluster: str) -> None:
    world = FakeWorld("slows-down", cluster=cluster)
    world.find = waiting("it")
    async with serve(world) as flow:
        await flow.send_signal()
        await flow.settled()
        await flow.pass_time(minutes=11)
        assert await interval(flow) == pytest.approx(180, abs=1)
        assert world.count("admit") == 1


async def test_polls_of_a_ready_order_whose_step_requests_them_slow_down_to_three_minutes(serve: Serve) -> None:
    world = FakeWorld("successor")
    world.find = Decision(verdict=world.provisioned().verdict.model_copy(update={"requeue_after": 10}))
    async with serve(world) as flow:
        await flow.send_signal()
        assert await interval(flow) == pytest.approx(10, abs=1)
        await flow.pass_time(minutes=5)
        assert await interval(flow) == pytest.approx(180, abs=1)


@pytest.mark.parametrize(("cluster", "ready"), [("", False), ("edge-1", False), ("edge-1", True)])
async def test_verdicts_expiry_date_triggers_a_reconciliation_between_polls(
    serve: Serve, cluster: str, ready: bool
) -> None:
    world, date = FakeWorld(f"dated-{ready}".lower(), cluster=cluster), datetime.now(UTC) + timedelta(minutes=15)
    verdict = (world.provisioned() if ready else waiting("it", requeue_after=600)).verdict
    world.find = Decision(verdict=verdict.model_copy(update={"until": date}))
    async with serve(world) as flow:
        await flow.send_signal()
        await flow.settled()
        await flow.pass_time(minutes=13)
        assert world.count("admit") == 1
        await flow.pass_time(minutes=2)
        await until(lambda: world.count("admit") > 1)  # no poll causes that, because the verdict is the same


async def test_distant_expiry_date_causes_a_daily_reconciliation(serve: Serve) -> None:
    world, date = FakeWorld("distant"), datetime.now(UTC) + timedelta(days=90)
    world.find = Decision(verdict=world.provisioned().verdict.model_copy(update={"until": date}))
    async with serve(world) as flow:
        await flow.send_signal()
        await flow.idle(1)
        await flow.pass_time(hours=49)
        assert world.count("admit") == 3


@pytest.mark.parametrize("end", ["resync", "annotation", "edit", "progress"])
async def test_day_old_collision_is_polled_every_two_hours_until_a_resync_edit_or_progress(
    serve: Serve, end: str
) -> None:
    world = FakeWorld("collides")
    world.find = waiting("taken", reason="ProjectCollision")
    state = RunState(verdicts=(world.find.verdict,), stuck_since=datetime.now(UTC) - timedelta(days=1))
    async with serve(world) as flow:
        await flow.send_signal(run_state=state)
        assert await interval(flow) == pytest.approx(7200, abs=1)
        if end == "edit":
            world.touch(generation=2)
        if end == "annotation":
            world.touch(annotations={"c5c3.io/resync-requested-at": "now"})
        if end == "progress":
            world.find = waiting("K-ORC")
        await (flow.resync() if end == "resync" else flow.send_signal())
        await until(lambda: world.count("settle") == 2)
        assert (await flow.describe()).next_look_seconds == 10


async def test_day_old_error_is_retried_every_half_hour_until_the_order_is_edited(
    serve: Serve, monkeypatch: pytest.MonkeyPatch
) -> None:
    world = FakeWorld("old-error")
    world.find = ClusterError("applying Project", 500, "InternalError", "a webhook is down")
    monkeypatch.setattr(retries, "RETRY", replace(retries.RETRY, maximum_attempts=2))
    async with serve(world) as flow:
        await flow.send_signal(run_state=RunState(failures=9, stuck_since=datetime.now(UTC) - timedelta(days=1)))
        assert await interval(flow) == pytest.approx(1800, abs=1)
        assert world.count("provision_project") == 2, "after a signal the step is retried"
        await flow.pass_time(minutes=31)
        await until(lambda: world.count("settle") == 3)
        assert world.count("provision_project") == 3
        world.touch(generation=2)
        await flow.send_signal()
        await until(lambda: world.count("settle") == 4)
        assert (await flow.describe()).next_look_seconds == 60


@pytest.mark.row("P15")
@pytest.mark.parametrize("cluster", ["", "edge-1"])
async def test_reserved_name_is_polled_every_ten_minutes(serve: Serve, cluster: str) -> None:
    world = FakeWorld("reserved", cluster=cluster)
    spec = KeystoneProjectSpec(control_plane_ref={"name": "cp"}, project_name="service-Nova")
    world.find = decide(world.ref, spec, things.plane(), Observed(now=things.NOW))
    async with serve(world) as flow:
        await flow.send_signal()
        for times in (1, 2, 3):
            await until(lambda times=times: world.management.gets.get(PLANES) == times)  # type: ignore[misc]
            assert await interval(flow) == pytest.approx(600, abs=5)
            await flow.pass_time(minutes=10, seconds=30)
        assert world.condition("ProjectReady")["reason"] == "ProjectCollision"


@pytest.mark.row("P15")
@pytest.mark.parametrize("cluster", ["", "edge-1"])
async def test_a_frozen_order_is_checked_every_three_minutes(serve: Serve, cluster: str) -> None:
    world = FakeWorld("frozen", cluster=cluster)
    world.plane(assigned=False)
    async with serve(world) as flow:
        await flow.send_signal()
        for times in (1, 2, 3, 4):
            await until(lambda times=times: world.management.gets.get(PLANES, 0) >= times)  # type: ignore[misc]
            assert await interval(flow) == pytest.approx(180, abs=1)
            await flow.pass_time(minutes=3, seconds=20)
        assert world.count("admit") == 1
        assert world.condition("ProjectReady")["reason"] == "NamespaceNotAssigned"
        world.plane()
        await flow.pass_time(minutes=3, seconds=20)
        await until(lambda: world.condition("Ready")["status"] == "True")


@pytest.mark.row("P15")
async def test_order_on_a_cluster_with_an_overlong_name_is_never_polled(serve: Serve) -> None:
    world = FakeWorld("too-long", cluster="c" * 64)
    async with serve(world) as flow:
        await flow.send_signal()
        await flow.idle(1)
        assert world.condition("ProjectReady")["reason"] == "ClusterNameTooLong"
        events = len(await flow.events())
        await flow.pass_time(hours=5)
        assert len(await flow.events()) == events
        assert world.count("settle") == 0
        assert world.management.gets == {}, "nothing is read but the order"
        await flow.send_signal()
        await flow.idle(2)


async def test_backoff_grows_with_repeated_errors_and_a_resync_resets_it(serve: Serve) -> None:
    world = FakeWorld("troubled")
    world.find = FORBIDDEN
    async with serve(world) as flow:
        await flow.send_signal()
        await flow.settled()
        await flow.pass_time(minutes=5, seconds=40)
        waits = await flow.waits()
        assert [wait.every for wait in waits] == [10, 20, 40, 60, 60, 60, 60, 60]
        assert all(wait.is_backoff for wait in waits)
        assert world.count("provision_project") == 8, "a pass after each pause and none in between"
        assert world.count("report") == 1, "the same trouble is not written again"

        await flow.resync()
        await until(lambda: world.count("provision_project") == 9)
        await flow.settled()
        assert [wait.every for wait in await flow.waits()][-1] == 10

        world.find = world.provisioned()
        await flow.pass_time(seconds=15)
        await until(lambda: world.condition("Ready")["status"] == "True")
        world.find = FORBIDDEN
        world.touch(generation=2)
        await flow.send_signal()
        await until(lambda: world.condition("Ready")["status"] == "False")
        await flow.settled()
        assert [wait.every for wait in await flow.waits()][-1] == 10, "a pass without trouble forgets it"


async def test_backoff_does_not_overflow_after_days_of_errors(serve: Serve) -> None:
    """Regression test: the backoff overflowed a float after 3.5 days, and no reconciliation completed."""
    world = FakeWorld("troubled-for-days")
    world.find = FORBIDDEN
    async with serve(world) as flow:
        await flow.send_signal(run_state=RunState(failures=5000))
        await flow.settled()
        assert [wait.every for wait in await flow.waits()] == [60]
        world.find = world.provisioned()
        await flow.resync()
        await until(lambda: world.condition("Ready").get("status") == "True")


async def test_backoff_grows_while_the_order_cannot_be_read(serve: Serve) -> None:
    world = FakeWorld("unreadable")
    world.home.refuse["get keystoneprojects"] = ClusterError("reading", 403, "Forbidden", "no right to read it")
    async with serve(world) as flow:
        await flow.send_signal()
        await flow.settled()
        await flow.pass_time(minutes=3, seconds=40)
        assert [wait.every for wait in await flow.waits()] == [10, 20, 40, 60, 60, 60]
        assert "no right to read it" in (await flow.describe()).note
        assert "no right to read it" in (await flow.settled()).last_failure.message
        assert world.home.writes == []
        world.home.refuse.clear()
        await flow.resync()
        await until(lambda: world.condition("Ready").get("status") == "True")


async def test_endless_status_conflicts_are_retried_with_backoff(serve: Serve) -> None:
    world = FakeWorld("moves")
    world.home.refuse["patch keystoneprojects"] = Conflict("patch", 409, "Conflict", "it has changed")
    async with serve(world) as flow:
        await flow.send_signal()
        await flow.settled()
        await flow.pass_time(seconds=60)
        assert 6 <= world.count("admit") <= 16
        pauses = [wait.every for wait in await flow.waits()]
        assert pauses[:6] == [0.4, 0.8, 1.6, 3.2, 6.4, 10]
        assert max(pauses) == 10
        world.home.refuse.clear()
        await flow.pass_time(seconds=15)
        await until(lambda: world.condition("Ready").get("status") == "True")


async def test_permanently_failing_polls_do_not_cause_a_hot_loop(serve: Serve) -> None:
    world = FakeWorld("no-looks")
    world.find = waiting("it")

    async def fail() -> None:
        raise ApplicationError("the look cannot be made", non_retryable=True)

    world.hold = {"settle": fail}
    async with serve(world) as flow:
        await flow.send_signal()
        await until(lambda: world.count("settle") == 1)
        await flow.pass_time(seconds=60)
        assert 5 <= world.count("admit") <= 12
        world.find = world.provisioned()
        await flow.send_signal()
        await until(lambda: world.condition("Ready").get("status") == "True")
