"""A resync is followed by the kind's inspection, and counts as handled once that has its answer."""

from activities.api.steps.payloads import InspectionInput, InspectionResult
from tests.support.flows.annotations import RESYNC, reconciled
from tests.support.flows.server import Serve
from tests.support.flows.tenants import CredentialWorld
from tests.support.flows.world import FakeWorld, slow_answer, unchanged


async def test_only_a_resync_checks_keystone_for_manual_changes_and_it_returns_the_result(serve: Serve) -> None:
    world = FakeWorld("asked")
    world.at_rest = True
    world.inspect = slow_answer("DisabledInKeystone")
    async with serve(world) as flow:
        await reconciled(flow)
        await reconciled(flow)
        assert world.count("ask_keystone") == 0
        answer = await flow.resync_now()
    assert (answer.ready, answer.pending) == (False, False)
    assert world.condition("ProjectReady")["reason"] == "DisabledInKeystone"


async def test_postponed_resync_stays_pending_until_keystone_has_been_checked(serve: Serve) -> None:
    def postponed(request: InspectionInput) -> InspectionResult:
        return InspectionResult(verdicts=request.verdicts, state=request.state)

    world = FakeWorld("postponed")
    world.inspect = postponed
    async with serve(world) as flow:
        await reconciled(flow, **{RESYNC: "first"})
        assert (await flow.resync_now()).pending
        assert "lastHandledResyncAt" not in (world.live or {})["status"]
        world.inspect = unchanged
        await reconciled(flow, **{RESYNC: "first"})
        assert not (await flow.describe()).pending
    assert (world.live or {})["status"]["lastHandledResyncAt"] == "first"


async def test_frozen_order_does_not_inspect_keystone(serve: Serve) -> None:
    world = FakeWorld("frozen-unasked")
    world.plane(assigned=False)
    async with serve(world) as flow:
        await flow.send_signal()
        assert not (await flow.resync_now()).pending
    assert world.count("ask_keystone") == 0


async def test_rotation_does_not_inspect_keystone(serve: Serve) -> None:
    world = CredentialWorld("rotated-unasked")
    async with serve(world) as flow:
        await reconciled(flow)
        await reconciled(flow, **{"c5c3.io/rotate": "uid-1/1", RESYNC: "by rotate"})
        await flow.handle.execute_update("rotate")
    assert (world.generation, world.count("ask_keystone")) == (3, 0)
