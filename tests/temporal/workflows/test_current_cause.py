"""A status reports the cause that holds now, and no earlier one."""

import pytest

from activities.api.kubernetes.kinds import KEYSTONE_PROJECT
from activities.api.orders.verdict import not_ready
from activities.api.steps.payloads import RemovalOutcome
from activities.api.temporal import search
from activities.clients.errors import ClusterError
from activities.keystone import membership
from activities.kinds.keystoneproject import reasons
from tests.support.flows.server import Serve
from tests.support.flows.world import FakeWorld, waiting
from worker.cli.cluster.orders import order_of
from workflows.schedule import RunState

HELD = not_ready(reasons.PROJECT_READY, membership.REFERENCED_BY_ASSIGNMENTS, "Deletion waits: 'grant'", 180)
CAUSES: dict[str, RemovalOutcome | Exception] = {
    "child": FakeWorld.left("a child to be gone"),
    "right": ClusterError("deleting Project", 403, "Forbidden", "no right"),
}


@pytest.mark.parametrize("cause", CAUSES)
async def test_deletion_hold_is_no_longer_reported_once_it_is_lifted(serve: Serve, cause: str) -> None:
    world = FakeWorld(f"lifted-{cause}")
    world.remove = RemovalOutcome(blockers=(HELD,))
    async with serve(world) as flow:
        world.delete()
        await flow.send_signal(run_state=RunState())
        await flow.settled()
        assert world.condition("ProjectReady")["reason"] == HELD.reason
        world.remove = CAUSES[cause]
        described = await flow.resync_now()
        assert world.live is not None
        column = next(each["reason"] for each in world.live["status"]["conditions"] if each["status"] == "False")
        explained = order_of(KEYSTONE_PROJECT, "", world.live)
        assert (column, explained.reason, described.verdicts) == ("Deleting", "Deleting", ())
        assert cause in explained.message
        assert "grant" not in explained.message + await flow.details()
        assert (await flow.handle.describe()).typed_search_attributes.get(search.REASON) == "Deleting"
        world.remove = RemovalOutcome(blockers=(HELD,))
        await flow.resync_now()
        assert world.condition("ProjectReady")["reason"] == HELD.reason


async def test_the_message_of_ready_has_the_cause_of_the_first_false_condition(serve: Serve) -> None:
    world = FakeWorld("cause-on-ready")
    world.find = waiting("the project")
    async with serve(world) as flow:
        world.order(finalized=False)
        await flow.send_signal()
        await flow.settled()
        cause = world.condition("ProjectReady")
        assert world.condition("Ready")["reason"] == "NotAllReady"
        assert world.condition("Ready")["message"] == f"ProjectReady is False ({cause['reason']}): {cause['message']}"
        reports = world.count("report")
        await flow.resync_now()
        assert world.count("report") == reports
        world.find = world.provisioned()
        await flow.resync_now()
        assert world.condition("Ready")["message"] == "Everything that was ordered is there."
