"""Dates and `rotate` of users, application credentials and vhosts. The waits of a rotation."""

from datetime import UTC, datetime, timedelta

import pytest
from temporalio.client import WorkflowUpdateFailedError

from activities.api.temporal.replies import Rotated
from activities.engine.context import StepOptions
from activities.kinds.credentialrotation.decide import false_verdict
from tests.support.flows.flow import Flow
from tests.support.flows.server import Serve
from tests.support.flows.tenants import CredentialWorld, RotationWorld, TenantWorld, UserWorld, VhostWorld
from tests.support.flows.world import Dictated
from tests.support.waiting import until

each_kind = pytest.mark.parametrize("made", [UserWorld, CredentialWorld, VhostWorld])


def in_hours(hours: float) -> datetime:
    return datetime.now(UTC) + timedelta(hours=hours)


async def reconciles_after(flow: Flow, hours: float) -> None:
    """Checks that the next reconciliation comes by itself, within half an hour of that time."""
    before = flow.world.count("admit")
    await flow.pass_time(hours=hours - 0.5)
    assert flow.world.count("admit") == before
    await flow.pass_time(hours=1)
    await flow.idle(before + 1)
    assert flow.world.count("admit") == before + 1


@pytest.mark.row("U12", "AC17", "Q15")
@each_kind
async def test_scheduled_dates_trigger_reconciliations_across_worker_restarts(
    serve: Serve, made: type[TenantWorld]
) -> None:
    world = made("dated")
    world.date, world.at_rest = in_hours(10), True
    async with serve(world) as flow:
        await flow.send_signal()
        await flow.idle(1)
    async with serve(world, after=flow) as flow:
        for hours, following in ((10, in_hours(12.5)), (2, in_hours(20)), (7, None)):
            world.date = following
            await reconciles_after(flow, hours)
        await flow.pass_time(days=60)
        assert world.count("admit") == 4


@pytest.mark.row("U12")
async def test_distant_rotation_date_is_rechecked_within_a_day_in_case_the_clock_changed(serve: Serve) -> None:
    world = UserWorld("clock")
    world.date = in_hours(720)
    async with serve(world) as flow:
        await flow.send_signal()
        await flow.idle(1)
        world.date = in_hours(30.5)
        await reconciles_after(flow, 24)
        world.date = None
        await reconciles_after(flow, 6)


@pytest.mark.row("U12")
async def test_an_order_on_a_target_cluster_is_checked_within_ten_minutes(serve: Serve) -> None:
    world = UserWorld("far", cluster="edge-1")
    world.date = in_hours(720)
    async with serve(world) as flow:
        await flow.send_signal()
        await flow.settled()
        world.plane(assigned=False)
        await flow.pass_time(minutes=10, seconds=5)
        await until(lambda: world.reasons == ("NamespaceNotAssigned",) * 2, seconds=30)


@each_kind
async def test_rotate_returns_the_generation_and_what_it_waits_for(serve: Serve, made: type[TenantWorld]) -> None:
    world = made("rotated")
    world.faults = {0: "Waiting"}
    async with serve(world) as flow:
        await flow.send_signal()
        with pytest.raises(WorkflowUpdateFailedError) as refused:
            await flow.handle.execute_update("rotate")
        assert "has no credential yet" in str(refused.value.cause)
        world.faults = {}
        await flow.resync_now()
        assert await flow.handle.execute_update("rotate", result_type=Rotated) == Rotated(generation=2, delivered=True)
        world.faults = {1: "BackupNotSynced"}
        answer = await flow.handle.execute_update("rotate", result_type=Rotated)
        assert answer == Rotated(generation=3, delivered=False, waits_on="BackupNotSynced: It waits.")


@pytest.mark.row("CR17", "CR20")
async def test_credentialrotation_is_polled_only_while_it_waits(serve: Serve) -> None:
    world = RotationWorld("now")
    world.order(finalized=False)
    world.faults = {0: false_verdict("WaitingForRotation", "It waits.")}
    async with serve(world) as flow:
        await flow.send_signal()
        await flow.settled()
        world.faults = {0: false_verdict("AmbiguousControlPlane", "It is final.", final=True)}
        await flow.pass_time(seconds=11)
        await until(lambda: world.reasons == ("AmbiguousControlPlane",))
        await flow.idle(2)
        world.faults = {}
        await flow.pass_time(days=2)
        assert world.reasons == ("AmbiguousControlPlane",)
        await flow.send_signal()
        await flow.idle(3)
        calls = list(world.calls)
        await flow.pass_time(days=2)
        assert (world.reasons, world.calls, world.live["metadata"]["finalizers"]) == (("Done",), calls, [])
        world.delete()
        await flow.send_signal()
        await flow.ended()


async def test_poll_interval_on_a_target_cluster_follows_the_setting(serve: Serve, monkeypatch) -> None:
    monkeypatch.setattr(Dictated, "options", StepOptions(target_check=3600))
    world = UserWorld("seldom", cluster="edge-1")
    async with serve(world) as flow:
        await flow.send_signal()
        await flow.settled()
        world.plane(assigned=False)
        await flow.pass_time(minutes=55)
        assert world.reasons == ("Done", "Done")
        await flow.pass_time(minutes=6)
        await until(lambda: world.reasons == ("NamespaceNotAssigned",) * 2, seconds=30)
