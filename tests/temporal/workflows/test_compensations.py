"""Each compensation is an activity, and a retry does not schedule the finished ones again."""

import pytest
from temporalio.contrib.pydantic import pydantic_data_converter

from activities.api.kubernetes.kinds import CONTROL_PLANE
from activities.api.steps.payloads import RemovalOutcome, StepInput
from activities.clients.errors import OpenBaoError
from activities.engine.steps import compensations_of
from activities.kinds.mariadbdatabase.kind import KIND
from tests.support.flows.databases import DatabaseWorld
from tests.support.flows.world import PLANE_KEY
from workflows.schedule import RunState

NAMES = REVOKE, STOP, DROP, SECRET = tuple(compensation.name for compensation in compensations_of(KIND))


async def scheduled(flow):
    """Returns the type, the summary and the compensations of each activity that removes something."""
    decode = pydantic_data_converter.payload_converter.from_payloads
    found = []
    for event in await flow.events():
        attributes = event.activity_task_scheduled_event_attributes
        if (name := attributes.activity_type.name) in (*NAMES, KIND.removal.activity):
            (summary,) = decode([event.user_metadata.summary])
            found.append((name, summary, decode(attributes.input.payloads, [StepInput])[0].compensations))
    return found


async def batches(flow):
    return [compensations for _, _, compensations in await scheduled(flow)]


async def delete(flow):
    flow.world.delete()
    await flow.send_signal(run_state=RunState())


async def test_each_compensation_is_an_activity_with_its_summary(serve):
    async with serve(DatabaseWorld("compensated")) as flow:
        await delete(flow)
        await flow.ended()
        assert await scheduled(flow) == [(each.name, each.summary, (each.name,)) for each in compensations_of(KIND)]


async def test_retry_of_a_failed_compensation_is_one_activity_that_repeats_the_earlier_ones(serve):
    world = DatabaseWorld("failing-drop")
    world.compensations = {DROP: OpenBaoError("denied", 403)}
    async with serve(world) as flow:
        await delete(flow)
        poll = await flow.settled()
        assert poll.last_failure.message.startswith(f"{DROP}: denied")
        await flow.resync_now()
        world.compensations = {}
        await flow.send_signal()
        await flow.ended()
        retry = (REVOKE, STOP, DROP)
        assert await batches(flow) == [(REVOKE,), (STOP,), (DROP,), retry, retry, (SECRET,)]
        assert [name for name, _, _ in await scheduled(flow)] == [REVOKE, STOP, DROP, DROP, DROP, SECRET]


async def test_compensation_that_does_not_block_holds_the_finalizer_and_is_named_by_the_poll(serve):
    world = DatabaseWorld("waiting-renewal")
    world.compensations = {STOP: RemovalOutcome(remaining=("an ExternalSecret",), blocks_later=False)}
    async with serve(world) as flow:
        await delete(flow)
        poll = await flow.settled()
        assert poll.last_failure.message.startswith(f"{STOP}: an ExternalSecret")
        assert world.condition("Ready")["message"] == "Deletion waits for an ExternalSecret"
        world.compensations = {}
        await flow.send_signal()
        await flow.ended()
        assert await batches(flow) == [(REVOKE,), (STOP,), (DROP,), (SECRET,), NAMES]
        assert (await scheduled(flow))[-1][0] == STOP


async def test_compensation_that_blocks_keeps_the_later_ones_from_starting(serve):
    world = DatabaseWorld("waiting-revocation")
    world.compensations = {REVOKE: RemovalOutcome(remaining=("a user",))}
    async with serve(world) as flow:
        await delete(flow)
        await flow.settled()
        await flow.resync_now()
        assert await batches(flow) == [(REVOKE,), (REVOKE,)]


async def test_one_activity_runs_all_compensations_if_the_plane_is_gone(serve):
    world = DatabaseWorld("planeless")
    del world.management.objects[CONTROL_PLANE.plural, *PLANE_KEY.split("/")]
    async with serve(world) as flow:
        await delete(flow)
        await flow.ended()
        assert await scheduled(flow) == [("remove_database", "all compensations", ())]


@pytest.mark.parametrize("name", NAMES)
async def test_result_of_another_release_does_not_release_the_finalizer(serve, name):
    """It may report what is left under keys that this release does not know."""
    world = DatabaseWorld(f"foreign-{name}".replace("_", "-"))
    world.compensations = {name: RemovalOutcome.model_validate({"stillThere": ["a user"]})}
    async with serve(world) as flow:
        await delete(flow)
        await flow.settled()
        assert "Deletion waits for a worker of the same release" in world.condition("Ready")["message"]
        assert await batches(flow) == [(each,) for each in NAMES[: NAMES.index(name) + 1]]
        world.compensations = {}
        await flow.send_signal()
        await flow.ended()
        assert world.live is None


def test_unfinished_result_has_the_keys_that_a_workflow_of_0_9_reads():
    outcome = RemovalOutcome(remaining=("a user",), blocks_later=False).model_dump(by_alias=True)
    assert (outcome["left"], outcome["held"], outcome["blocks"]) == (("a user",), (), False)
