"""Orders make progress while every request is slow. Each test runs in memory, on the virtual clock."""

import asyncio
from contextlib import asynccontextmanager, suppress
from dataclasses import replace
from unittest.mock import AsyncMock, Mock

import pytest
from temporalio import activity
from temporalio.exceptions import ApplicationError
from temporalio.service import RPCError, RPCStatusCode
from temporalio.testing import ActivityEnvironment

from activities.api.kubernetes.kinds import CONTROL_PLANE, LEASE
from activities.api.orders.requests import ROTATE_NOW
from activities.api.orders.verdict import Outcome
from activities.api.planes.controlplane import PAUSED
from activities.api.revoke.request import REPORT, RevokePhase, RevokeReport, RevokeRequest
from activities.api.steps.payloads import LONGEST_SLOW_STEP, START_TO_CLOSE
from activities.clients.errors import OpenBaoError
from activities.engine.errors import StepExpired, StepObsolete
from activities.kinds.mariadbdatabase.delivery import MAY_STAY_OPEN
from activities.revoke.steps import _CutoffGuard
from tests.support import clock
from tests.support.fakes.rules import V2_6
from tests.support.registry import REGISTRY
from tests.support.stories.database_access import connected, credential
from tests.support.stories.databases import Databases
from tests.support.stories.known import in_memory
from tests.support.stories.leaks import live, rotate_now
from tests.support.stories.replicas import with_replica
from tests.support.stories.revoke_requests import Revoked
from tests.support.stories.sample_orders import ORDERS
from tests.support.stories.story import ready
from tests.support.world import run, run_attempt

LATENCIES = pytest.mark.parametrize(("openbao", "api_server"), [(0.35, 0), (1.5, 0), (0, 0.35), (0, 1), (0.7, 0.7)])


@asynccontextmanager
async def slowly(story, api_server):
    """Runs the controllers, and delays each of the product's requests to the API server."""
    send = story.admin._request

    async def delayed(*arguments, **options):
        if activity.in_activity():
            await asyncio.sleep(api_server)
        return await send(*arguments, **options)

    async def control():
        while True:
            await story.others_act()
            story.admin.collect()
            await asyncio.sleep(2)

    story.admin._request = delayed
    controllers = asyncio.create_task(control())
    try:
        async with asyncio.timeout(600):
            yield
    finally:
        controllers.cancel()
        story.admin._request = send


async def reconcile_until(story, ref, is_done):
    while not is_done(await story.world.live(ref)):
        await story.world.reconcile(ref, raising=False)
        await asyncio.sleep(1)


async def rotate_until_revoked(story, ref):
    def is_replaced(order):
        return (
            ready(order) and REGISTRY[ref.kind].credential(order["spec"], order["status"]).revoked_generation >= leaked
        )

    leaked = await rotate_now(story, ref, withdraws=False)
    await reconcile_until(story, ref, is_replaced)
    return await live(story, ref)


async def delete(story, ref):
    await story.world.delete(ref)
    while await story.world.find(ref) is not None:
        with suppress(ApplicationError):
            removal = await story.world.torn_down(ref)
            if removal.remaining:
                examined = await run(story.world.orders.examine, ref)
                await story.world.report(ref, examined, Outcome(verdicts=()), "Deletion waits")
        await asyncio.sleep(1)


@pytest.mark.parametrize("latency", [0.35, 1])
@pytest.mark.parametrize("kind", ORDERS)
def test_every_kind_is_created_rotated_and_deleted_with_a_slow_api_server(kind, latency):
    make_story, place = ORDERS[kind]

    async def play():
        story = make_story(V2_6)
        await story.begins()
        ref = await place(story)
        async with slowly(story, latency):
            await reconcile_until(story, ref, ready)
            if REGISTRY[kind].credential:
                await rotate_until_revoked(story, ref)
            await delete(story, ref)
        await story.close()

    clock.run(play())


@LATENCIES
@in_memory(Databases)
async def test_database_on_five_servers_is_revoked_once_and_every_server_confirms(story, openbao, api_server):
    replica = await with_replica(story, 5)
    story.engine.latency = openbao
    ref = story.ref("one")
    await story.place("one")
    async with slowly(story, api_server):
        await reconcile_until(story, ref, ready)
        replica.connect((await story.ordering.delivered(ref))["username"])
        assert MAY_STAY_OPEN not in (await rotate_until_revoked(story, ref)).caveat
        assert (replica.connections, len(await story.world.name_claims())) == ([], 1)
        assert story.engine.calls.count("revoke") <= 2  # the request that crosses the deadline is repeated
        await delete(story, ref)
    await story.nothing_is_left()
    assert await story.world.leases() == []


@LATENCIES
@in_memory(Databases)
async def test_revoke_finishes_in_one_pass_and_every_server_confirms(story, openbao, api_server):
    replica = await with_replica(story, 5)
    replica.connect(await connected(story))
    story.engine.latency = openbao
    async with slowly(story, api_server):
        (access,) = await Revoked(story).take(turns=1)
    assert (access.done, access.message, story.mariadb.users, replica.connections) == (True, "", {}, [])


@in_memory(Databases)
async def test_revoke_does_not_give_up_on_an_order_because_its_own_pass_was_slow(story):
    await with_replica(story, 3)
    await connected(story)
    story.engine.latency = 1
    await story.is_revoked()
    (revoke_request,) = filter(None, map(RevokeRequest.from_lease, await story.world.leases()))
    assert (story.mariadb.users, revoke_request.phase) == ({}, RevokePhase.TAKING)


@pytest.mark.parametrize("latency", [0.35, 0.7])
@in_memory(Databases)
async def test_slow_deletion_without_the_plane_revokes_and_drops_the_schema(story, latency):
    replica = await with_replica(story, 3)
    replica.connect(await connected(story))
    await story.world.delete_plane()
    story.engine.latency = latency
    async with slowly(story, 0):
        await delete(story, story.ref("one"))
    assert (story.mariadb.users, story.mariadb.schemas, replica.connections) == ({}, {}, [])
    assert await story.world.leases() == []


@in_memory(Databases)
async def test_schema_is_dropped_if_an_attempt_without_the_plane_ends_after_deleting_the_database(story):
    await connected(story)
    await story.world.delete_plane()
    await story.delete("one")
    inputs = await story.world.removal(story.ref("one"))
    delete = story.admin.delete

    async def stalling(kind, *args):
        deleted = await delete(kind, *args)
        if kind.kind == "Database":
            await asyncio.sleep(25)  # Temporal has given up on this attempt by then
        return deleted

    async with slowly(story, 0):
        story.admin.delete = stalling
        with pytest.raises(ApplicationError, match="deadline"):
            await run_attempt(1, story.world.steps.remove_database, inputs)
        await run_attempt(2, story.world.steps.remove_database, inputs)
    assert (story.mariadb.schemas, await story.world.leases()) == ({}, [])


@in_memory(Databases)
async def test_openbao_that_is_too_slow_for_any_progress_does_not_block_a_deletion_without_the_plane(story):
    await with_replica(story, 3)
    await connected(story)
    await story.world.delete_plane()
    story.engine.latency = 4
    await story.delete("one")
    await story.world.torn_down(story.ref("one"))
    assert await story.find("one") is None


@in_memory(Databases)
async def test_refresh_is_requested_although_the_checks_would_use_up_the_step(story):
    user = await connected(story)
    story.engine.latency = 2
    await story.is_refreshed("one")
    await story.turns(4)
    assert (await story.ordering.delivered(story.ref("one")))["username"] != user


@in_memory(Databases)
async def test_order_reports_the_revocation_before_its_password_stops_working(story):
    user = await connected(story)
    leaked, uid = await credential(story, "one")
    await story.world.annotate(story.ref("one"), ROTATE_NOW, leaked.name(uid))
    await story.world.reconcile(story.ref("one"))
    assert (ready(await story.find("one")), user in story.mariadb.users) == (False, True)
    assert (await story.world.steps.check(await story.world.inputs(story.ref("one")))).due
    await story.world.reconcile(story.ref("one"))
    assert user not in story.mariadb.users


async def interrupted_deletion(story):
    """Runs one attempt, which reaches its deadline after the revocation. Returns its result."""
    await with_replica(story, 3)
    user = await connected(story)
    await story.delete("one")
    story.engine.latency = 0.5
    remains = await run(story.world.steps.remove_database, await story.world.removal(story.ref("one")))
    story.engine.latency = 0
    assert user not in story.mariadb.users
    return remains


@in_memory(Databases)
async def test_slow_deletion_of_a_ready_order_is_reported_before_it_goes_on(story):
    assert (await interrupted_deletion(story)).remaining == ("its slow requests to finish",)
    await story.ordering.taken_down(story.ref("one"))
    assert (story.mariadb.schemas, await story.world.leases()) == ({}, [])


async def slow_deletion(story):
    """Starts the teardown of an order that is not Ready. It needs minutes."""
    await with_replica(story, 3)
    await connected(story)
    await story.delete("one")
    ref = story.ref("one")
    await story.admin.patch(story.kind, ref.namespace, ref.name, {"status": {"conditions": None}}, sub="status")
    story.engine.latency = 1
    return await story.world.removal(ref)


@pytest.mark.parametrize("change", ["the order is paused", "the ControlPlane is paused", "the policy is edited"])
@in_memory(Databases)
async def test_slow_step_notices_a_change_when_it_extends_its_deadline(story, change):
    teardown = asyncio.create_task(run(story.world.steps.remove_database, await slow_deletion(story)))
    await asyncio.sleep(30)
    if change == "the policy is edited":
        await story.edit(story.ref("one"), deletionPolicy="Retain")
    elif change == "the order is paused":
        await story.pause("one")
    else:
        await story.admin.patch(CONTROL_PLANE, story.plane, "cp", {"metadata": {"annotations": {PAUSED: "true"}}})
    with pytest.raises(ApplicationError, match=r"paused|has changed"):
        await asyncio.wait_for(teardown, START_TO_CLOSE.total_seconds())
    assert story.mariadb.schemas


@pytest.mark.parametrize("cause", ["Temporal has ended the attempt", "the workflow allows no more time"])
@in_memory(Databases)
async def test_slow_step_keeps_its_deadline_if_another_attempt_could_start(story, cause):
    inputs = await slow_deletion(story)
    client = Mock()
    heartbeat = client.get_async_activity_handle.return_value.heartbeat = AsyncMock()
    environment = ActivityEnvironment(client)
    limit = START_TO_CLOSE
    if cause == "Temporal has ended the attempt":
        limit = LONGEST_SLOW_STEP
        heartbeat.side_effect = RPCError("not found", RPCStatusCode.NOT_FOUND, b"")
    environment.info = replace(environment.info, start_to_close_timeout=limit)
    with pytest.raises(ApplicationError, match=r"deadline|timed out"):
        await asyncio.wait_for(environment.run(story.world.steps.remove_database, inputs), 30)
    assert story.mariadb.schemas


@in_memory(Databases)
async def test_connections_are_closed_again_before_a_failed_revocation_is_repeated(story):
    await with_replica(story, 3)
    user = await connected(story, "two")
    await story.is_refreshed("two")
    await story.turns(4)
    story.engine.latency = 0.7
    story.engine.refuse["revoke"] = OpenBaoError("the MariaDB is read-only", 500)
    await story.delete("two")
    await story.turns(1)
    story.mariadb.connect(user, to_schema=False)
    story.engine.refuse.clear()
    story.engine.latency = 0
    await story.turns(3)
    assert (await story.find("two"), story.mariadb.connections) == (None, [])


@in_memory(Databases)
async def test_revoke_guard_extends_its_deadline_only_while_the_cutoff_is_working(story):
    revoke_request = Revoked(story)
    await revoke_request.take()
    guard = _CutoffGuard(story.admin, revoke_request.revoke_request)
    for _ in range(5):
        await asyncio.sleep(8)
        await run(guard.check)
    clock.block(guard.seconds_left)
    with pytest.raises(StepExpired):
        await run(guard.check)


@in_memory(Databases)
async def test_revoke_guard_stops_a_slow_cutoff_once_another_pass_has_finished_the_undo(story):
    revoke_request = Revoked(story)
    await revoke_request.give_back()
    request = revoke_request.revoke_request
    guard = _CutoffGuard(story.admin, request)
    await run(guard.check)
    report = RevokeReport(requested=request.requested, phase=RevokePhase.RESTORING, entered=request.requested)
    await story.admin.patch(LEASE, story.plane, request.name, {"metadata": {"annotations": {REPORT: report.text}}})
    await asyncio.sleep(8)
    with pytest.raises(StepObsolete):
        await run(guard.check)
