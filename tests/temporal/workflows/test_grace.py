"""A Ready order stays Ready while a failing step is retried, unless its credential may not work."""

from datetime import UTC, datetime, timedelta

import pytest

from activities.api.temporal import search
from activities.clients.errors import ClusterError, OpenBaoError
from activities.kinds.mariadbdatabase import reasons
from tests.support.flows.databases import DatabaseWorld, there, waits
from tests.support.flows.flow import Flow
from tests.support.flows.server import Serve
from tests.support.flows.world import FakeWorld
from tests.support.waiting import until

ERRORS = [OpenBaoError("sealed", 503), OpenBaoError("denied", 403), ClusterError("reading", 403, "Forbidden", "no")]


async def ready(flow: Flow) -> None:
    await flow.send_signal()
    await flow.idle(1)


@pytest.mark.parametrize("error", ERRORS, ids=str)
async def test_brief_step_error_does_not_make_a_ready_order_unready(serve: Serve, error: Exception) -> None:
    world = DatabaseWorld("short-error")
    async with serve(world) as flow:
        await ready(flow)
        for _ in range(2):
            world.database = error
            assert not (await flow.resync_now()).ready
            assert (await flow.handle.describe()).typed_search_attributes.get(search.READY) == "True"
            world.database = there()
            await flow.pass_time(minutes=1)
            assert (await flow.describe()).ready
        assert world.count("report") == 1


@pytest.mark.parametrize("status", [403, 503])
async def test_a_lasting_error_is_reported_within_thirty_seconds(serve: Serve, status: int) -> None:
    world = FakeWorld("lasting-error")
    async with serve(world) as flow:
        await ready(flow)
        world.find = ClusterError("reading", status, "Error", "no")
        await flow.resync_now()
        assert world.condition("Ready")["status"] == "True"
        await flow.pass_time(seconds=30)
        await until(lambda: world.condition("Ready")["status"] == "False")
        assert sum(wait.every for wait in await flow.waits() if wait.every < 10) <= 25


async def test_order_with_a_revoked_credential_becomes_unready_at_once(serve: Serve) -> None:
    world = DatabaseWorld("revoked")

    async def repair_fails() -> None:
        world.database = ERRORS[2]

    async with serve(world) as flow:
        await ready(flow)
        world.database, world.hold = waits(reasons.WAITING_FOR_CREDENTIALS), {"admit": repair_fails}
        await flow.resync_now()
        assert world.condition("Ready")["status"] == "False"


async def test_order_with_an_expired_credential_reports_a_step_error_at_once(serve: Serve) -> None:
    world = DatabaseWorld("expired")
    world.database = there().model_copy(update={"until": datetime.now(UTC) + timedelta(hours=1)})
    async with serve(world) as flow:
        await ready(flow)
        world.database = ERRORS[1]
        await flow.pass_time(hours=1)
        await flow.settled()
        assert world.calls[4:7] == ["admit", "provision_database", "report"]
