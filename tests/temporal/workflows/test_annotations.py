"""An annotation of the order requests a reconciliation or a rotation, once."""

import pytest

from activities.api.orders.verdict import Outcome
from activities.api.steps.payloads import StepInput
from activities.clients.errors import ClusterError
from activities.engine.errors import as_application_errors
from tests.support.flows.annotations import RESYNC, reconciled
from tests.support.flows.server import Serve
from tests.support.flows.tenants import CredentialWorld, UserWorld
from tests.support.flows.world import FakeWorld
from tests.support.waiting import until


async def test_each_new_resync_annotation_causes_one_resync_even_if_the_status_loses_it(serve: Serve) -> None:
    world = FakeWorld("annotated")
    manual: list[bool] = []

    async def provision(inputs: StepInput) -> Outcome:
        manual.append(inputs.resync)
        return world.provisioned().outcome

    world.provision = provision
    async with serve(world) as flow:
        await reconciled(flow)
        await reconciled(flow, **{RESYNC: "first"})
        assert (world.live or {})["status"].pop("lastHandledResyncAt") == "first"  # as an older definition does
        await reconciled(flow, **{RESYNC: "first"})
        await reconciled(flow, **{RESYNC: "second"})
        await flow.stop()  # the next run knows only the status
        await reconciled(flow, **{RESYNC: "second"})
    assert manual == [False, True, False, True, False]


@pytest.mark.parametrize("annotation", ["c5c3.io/rotate", "c5c3.io/rotate-now"])
async def test_rotate_annotation_works_only_if_it_names_the_live_credential(serve: Serve, annotation: str) -> None:
    world = CredentialWorld("named")
    world.at_rest = True
    async with serve(world) as flow:
        await reconciled(flow)
        for name, generation in (("uid-of-a-deleted-order/1", 1), ("uid-1/2", 1), ("uid-1/1", 2), ("uid-1/1", 2)):
            await reconciled(flow, **{annotation: name, RESYNC: str(world.count("admit"))})
            assert (world.live or {})["status"]["credentialGeneration"] == generation, name
    assert world.count("request_credential") == 1


@pytest.mark.parametrize("halt", ["paused", "frozen"])
async def test_rotation_request_waits_until_the_order_is_neither_frozen_nor_paused(serve: Serve, halt: str) -> None:
    world = UserWorld(halt)
    request = {"c5c3.io/rotate": "uid-1/1", RESYNC: "now"}
    async with serve(world) as flow:
        await reconciled(flow)
        world.plane(assigned=halt != "frozen", annotations={"c5c3.io/paused": str(halt == "paused").lower()})
        world.touch(annotations=request)
        await flow.send_signal()
        await until(lambda: (world.live or {})["status"].get("lastHandledResyncAt") == "now")
        assert world.generation == 1
        world.plane()
        await reconciled(flow, **request)
        assert world.generation == 2


async def test_rotation_request_that_cannot_be_recorded_is_reported_and_retried(serve: Serve) -> None:
    world = UserWorld("unrecorded")

    async def refuse() -> None:
        if world.count("request_password") == 1:
            world.generation = 1
            with as_application_errors():
                raise ClusterError("patching User", 403, "Forbidden", "a policy refuses it")

    world.hold = {"request_password": refuse}
    async with serve(world) as flow:
        await reconciled(flow)
        world.touch(annotations={"c5c3.io/rotate": "uid-1/1"})
        await flow.send_signal()
        await flow.settled()
        assert "a policy refuses it" in (await flow.describe()).note
        await flow.pass_time(minutes=1)
        await until(lambda: world.generation == 2)
