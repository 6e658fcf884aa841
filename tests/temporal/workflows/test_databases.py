"""The MariaDBDatabase workflow: each step's condition, error reporting and requeues."""

from datetime import UTC, datetime, timedelta

import pytest

from activities.api.steps.payloads import FINISHED
from activities.api.temporal import retries
from activities.clients.errors import ClusterError, OpenBaoError
from activities.kinds.mariadbdatabase import reasons
from tests.support.flows.databases import DatabaseWorld, delivered, there, waits
from tests.support.flows.server import Serve
from tests.support.waiting import until


@pytest.mark.row("M27")
async def test_new_order_runs_every_step_and_then_waits_without_polling(serve: Serve) -> None:
    world = DatabaseWorld("one-step")
    world.order(finalized=False)
    async with serve(world) as flow:
        await flow.send_signal()
        await flow.idle(1)
        assert world.calls == ["admit", "provision_database", "deliver_database", "report"]
        assert len(await flow.events()) <= 40
        assert world.reasons == ("DatabaseProvisioned", "Delivered")
        world.at_rest = True
        await flow.send_signal()
        await flow.idle(2)
        assert world.calls[4:] == ["admit"]
        assert await flow.waits() == []


@pytest.mark.row("M27")
async def test_order_on_a_target_cluster_is_polled_every_ten_minutes(serve: Serve) -> None:
    world = DatabaseWorld("far", cluster="edge-1")
    async with serve(world) as flow:
        await flow.send_signal()
        await flow.settled()
        (wait,) = await flow.waits()
        assert (wait.every, wait.refresh) == (600, None)
        await flow.pass_time(minutes=11)
        await until(lambda: world.looks == 1)


async def test_unprovisioned_database_skips_delivery_and_keeps_its_status_fields(serve: Serve) -> None:
    world = DatabaseWorld("skipped")
    async with serve(world) as flow:
        await flow.send_signal()
        await flow.idle(1)
        before = world.count("deliver_database")
        world.database = waits(reasons.COLLISION, requeue_after=600.0)
        await flow.resync_now()
        assert world.count("deliver_database") == before
        assert world.reasons == ("DatabaseCollision", "WaitingForCredentials")
        assert world.live is not None
        assert world.live["status"]["secretName"] == "x-credentials"
        await flow.settled()
        assert [wait.every for wait in await flow.waits()][-1] == 600


async def test_openbao_error_has_its_own_reason_and_is_retried_after_a_pause(serve: Serve) -> None:
    world = DatabaseWorld("refused")
    async with serve(world) as flow:
        world.database = OpenBaoError("OpenBao answered 403 to GET database/mariadb/roles/x: permission denied", 403)
        await flow.send_signal()
        await flow.settled()
        assert world.reasons == ("OpenBaoError", "WaitingForCredentials")
        assert "403 to GET database/mariadb/roles/x: permission denied" in world.condition("DatabaseReady")["message"]
        assert {wait.is_backoff for wait in await flow.waits()} == {True}
        world.database = there()
        await flow.pass_time(seconds=11)
        await until(lambda: world.condition("Ready").get("status") == "True")


@pytest.mark.row("M31")
async def test_other_errors_appear_on_ready_and_leave_the_other_conditions_unchanged(
    serve: Serve,
) -> None:
    world = DatabaseWorld("unsaid")
    world.database = ClusterError("reading MariaDB openstack/mariadb", 403, "Forbidden", "no right")
    async with serve(world) as flow:
        await flow.send_signal()
        await flow.settled()
        ready = world.condition("Ready")
        assert (ready["status"], ready["reason"]) == ("False", "NotAllReady")
        assert "reading MariaDB openstack/mariadb: 403 Forbidden: no right (since " in ready["message"]
        assert world.reasons == ("", "")  # the first reconciliation has nothing to keep
        world.database = there()
        await flow.resync_now()
        assert world.reasons == ("DatabaseProvisioned", "Delivered")
        world.database = ClusterError("listing Databases", 403, "Forbidden", "no right")
        await flow.resync_now()
        await flow.pass_time(seconds=30)
        await until(lambda: "listing Databases" in world.condition("Ready")["message"])
        assert world.reasons == ("DatabaseProvisioned", "Delivered")


@pytest.mark.row("M29")
@pytest.mark.parametrize("openbao", [True, False])
async def test_role_name_is_in_the_status_although_the_step_failed_later(serve, openbao, monkeypatch) -> None:
    monkeypatch.setattr(retries, "RETRY", retries.ONCE)
    world = DatabaseWorld("named")
    error = OpenBaoError("no answer") if openbao else ClusterError("applying Database", 403, "Forbidden", "no right")
    error.known = {"roleName": "order.openstack.named"}
    world.database = error
    async with serve(world) as flow:
        await flow.send_signal()
        await flow.settled()
        assert world.live is not None
        assert world.live["status"]["roleName"] == "order.openstack.named"
        writes = world.count("report")
        await flow.pass_time(seconds=11)
        await until(lambda: world.count("provision_database") > 1)
        await flow.settled()
        assert world.count("report") == writes, "and saying the same again costs nothing"


async def test_delivery_error_affects_only_the_delivery_condition(serve: Serve) -> None:
    world = DatabaseWorld("undelivered")
    world.parcel = ClusterError("applying Secret team-a/undelivered-credentials", 403, "Forbidden", "no right")
    async with serve(world) as flow:
        await flow.send_signal()
        await flow.settled()
        assert world.reasons == ("DatabaseProvisioned", "DeliveryError")
        assert world.live is not None
        assert world.live["status"]["roleName"] == "order.openstack.x"
        world.parcel = delivered()
        await flow.pass_time(seconds=11)
        await until(lambda: world.condition("Ready")["status"] == "True")


async def test_openbao_error_during_deletion_is_reported_on_ready(serve: Serve) -> None:
    world = DatabaseWorld("held")
    async with serve(world) as flow:
        await flow.send_signal()
        await flow.idle(1)
        await flow.outlive_earlier_runs()
        world.remove = OpenBaoError('removing OpenBao database role "x": OpenBao answered 403 to POST y: no', 403)
        world.delete()
        await flow.send_signal()
        await until(lambda: world.condition("Ready")["message"].startswith('removing OpenBao database role "x"'))
        await flow.settled()
        world.remove = FINISHED
        await flow.pass_time(seconds=11)
        await flow.ended()
        assert world.live is None


async def test_idle_order_is_reconciled_when_a_condition_expires(serve: Serve) -> None:
    world = DatabaseWorld("expires")
    async with serve(world) as flow:
        world.database = there().model_copy(update={"until": datetime.now(UTC) + timedelta(hours=3)})
        await flow.send_signal()
        await flow.idle(1)
        await flow.send_signal()
        await flow.idle(2)
        assert sum(event.HasField("timer_started_event_attributes") for event in await flow.events()) == 1
        await flow.pass_time(minutes=170)
        assert world.count("admit") == 2
        world.database = waits(reasons.REFRESH_OVERDUE)
        await flow.pass_time(minutes=11)
        await until(lambda: world.reasons[0] == reasons.REFRESH_OVERDUE)


async def test_openbao_error_is_retried_three_times_and_then_only_every_half_hour(serve: Serve) -> None:
    world = DatabaseWorld("probed")
    world.database = OpenBaoError("OpenBao answered 403", 403)
    async with serve(world) as flow:
        await flow.send_signal()
        await flow.settled()
        await flow.pass_time(minutes=10)
        assert [wait.every for wait in await flow.waits()] == [10, 20, 40, 1800]
