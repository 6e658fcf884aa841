"""Access ends ten minutes after its order has disappeared without a teardown, and returns with the order."""

import asyncio
from contextlib import asynccontextmanager
from datetime import UTC, datetime

import pytest

from activities.api.kubernetes.kinds import CONTROL_PLANE, EVENT, LEASE, NAMESPACE
from activities.api.orders.identity import OrderRef
from activities.api.planes.controlplane import PAUSED
from activities.api.revoke.request import LABELS, RevokeRequest
from activities.clients.errors import ClusterError
from activities.revoke.contract import LeaseRef
from activities.revoke.steps import RevokeEnforcer, RevokePassRunner
from tests.support.registry import REGISTRY
from tests.support.stories import targets
from tests.support.stories.edge_team import ANN, BOB, team_test
from tests.support.stories.handover_command import hand_over
from tests.support.stories.sample_orders import ORDERS, service
from tests.support.stories.snapshots import run_begun
from tests.support.stories.story import Story, ready
from tests.support.stories.tenants import Tenants, story_test
from tests.support.tenants import USER
from tests.support.watcher.objects import Recorder
from tests.support.watcher.running import running
from tests.support.world import REGISTRATIONS, run
from watcher.engine import Engine
from worker.cli.doctor.orders import check_revoke_requests

WITH_ACCESS = sorted(ORDERS.keys() - {"KeystoneProject", "KeystoneCatalogEntry"})


class Signals(Recorder):
    async def signal_revoke(self, revoke_request):
        """`passes` runs every revoke request."""


def allow_orphans(story):
    """A team's own invariants allow no orphans, so only that on foreign resources remains."""
    if isinstance(story, Tenants):
        story.holds = lambda: Story.holds(story)


@asynccontextmanager
async def watched(story):
    allow_orphans(story)
    engine = Engine(story.admin, Signals(), REGISTRATIONS, REGISTRY)
    async with running(engine):
        yield engine


async def revoke_requests(story):
    leases = (await story.admin.list(LEASE, story.plane, labels=LABELS))["items"]
    return [revoke_request for revoke_request in map(RevokeRequest.parse, leases) if revoke_request.order]


async def passes(story, count=14):
    """Runs the revoke requests of single orders in turns with the orders and the controllers."""
    enforcer = RevokeEnforcer(story.world.clusters, REGISTRY, RevokePassRunner(story.world.steps))
    for _ in range(count):
        for revoke_request in await revoke_requests(story):
            await run(enforcer.enforce, LeaseRef(namespace=story.plane, name=revoke_request.name))
        await story.turns(1, 5)


async def after_the_grace_period(story):
    await asyncio.sleep(660)
    await passes(story)


async def request(story, ref):
    """Requests a revoke request as a watcher with outdated caches would."""
    now = datetime.now(UTC)
    await story.admin.create(LEASE, RevokeRequest.of_order(story.plane, ref, since=now, requested=now).lease())


async def put_back(story, order):
    meta = {key: order["metadata"][key] for key in ("name", "namespace")}
    await story.admin.create(REGISTRY.resources[order["kind"]], {"metadata": meta, "spec": order["spec"]})


def access(story):
    """The team's own credential is left out, because it is replaced whenever its user's roles change."""
    return {each for each in story.logins() | story.grants() if "one-credential" not in each}


def is_enabled(story, user):
    return story.keystone.rows[story.keystone.id_of("User", user)].fields["enabled"]


@pytest.mark.parametrize("kind", WITH_ACCESS)
def test_access_ends_without_its_order_and_returns_with_it(kind):
    story_type, place = ORDERS[kind]

    async def test(story):
        allow_orphans(story)
        others = access(story)
        ref = await place(story)
        await story.turns(14)
        order, own = await story.world.live(ref), access(story) - others
        endpoints = {each for each in own if each.startswith("Endpoint")}
        assert own - endpoints
        async with watched(story):
            await story.strip(ref)
            await asyncio.sleep(540)
            assert await revoke_requests(story) == []
            await after_the_grace_period(story)
            assert access(story) == others | endpoints
            (event,) = (await story.admin.list(EVENT, story.plane))["items"]
            assert (event["reason"], ref.workflow_id in event["message"]) == ("RevokedOrphan", True)
            (check,) = await check_revoke_requests(story.admin)
            assert (ref.workflow_id in check.text, "access is revoked" in check.text) == (True, True)

            await put_back(story, order)
            await passes(story, 50)
        assert ready(await story.world.live(ref))
        assert len(access(story) - others) == len(own)
        assert not own & story.logins()
        assert await revoke_requests(story) == []

    run_begun(story_type, test)


@story_test
async def test_order_in_a_later_namespace_does_not_restore_the_access(story):
    ref = story.part("one", "user")
    order = await story.world.live(ref)
    async with watched(story):
        await story.strip(ref)
        await after_the_grace_period(story)
        await replace_namespace(story, ref.namespace)
        await put_back(story, order)
        await passes(story)
        assert "hand-over" in str((await story.world.live(ref))["status"])
        assert not is_enabled(story, "one-user")


async def replace_namespace(story, name):
    uid = (await story.admin.get(NAMESPACE, None, name))["metadata"]["uid"]
    await story.admin.delete(NAMESPACE, None, name, uid)
    await story.admin.create(NAMESPACE, {"metadata": {"name": name}})


@pytest.mark.parametrize("kind", WITH_ACCESS)
def test_order_in_a_later_namespace_does_not_keep_the_access_alive_until_the_handover(kind):
    story_type, place = ORDERS[kind]

    async def test(story):
        allow_orphans(story)
        others = access(story)
        ref = await place(story)
        await story.turns(14)
        order, own = await story.world.live(ref), access(story) - others
        async with watched(story) as engine:
            await story.strip(ref)
            await replace_namespace(story, ref.namespace)
            await put_back(story, order)
            await story.turns(4)
            await asyncio.sleep(120)
            assert (engine.snapshot().pending_orphans, await revoke_requests(story)) == ({"": 1}, [])
            await after_the_grace_period(story)
            assert access(story) == others | {each for each in own if each.startswith("Endpoint")}

            await hand_over(story, ref.namespace)
            await passes(story, 50)
        assert ready(await story.world.live(ref))
        assert (len(access(story) - others), await revoke_requests(story)) == (len(own), [])

    run_begun(story_type, test)


@pytest.mark.parametrize("is_readable", [True, False])
@story_test
async def test_order_keeps_its_access_unless_its_namespace_is_known_to_be_another(story, is_readable):
    """The order returns paused, so it is not Ready, and the record still names its predecessor."""
    ref = await ORDERS[USER][1](story)
    await story.turns(14)
    order, before, get = await story.world.live(ref), access(story), story.admin.get

    async def forbidden(kind, *where):
        if kind == NAMESPACE:
            raise ClusterError("reading", 403, "Forbidden", "")
        return await get(kind, *where)

    await story.strip(ref)
    if not is_readable:
        await replace_namespace(story, ref.namespace)
        story.admin.get = forbidden
    await put_back(story, order)
    await story.world.annotate(ref, PAUSED, "true")
    async with watched(story) as engine:
        await request(story, ref)
        await passes(story)
        await after_the_grace_period(story)
        assert (access(story), engine.snapshot().pending_orphans) == (before, {})


@story_test
async def test_order_of_a_control_plane_in_another_namespace_does_not_keep_the_access_alive(story):
    ref = story.part("one", "user")
    order = await story.world.live(ref)
    async with watched(story):
        await story.strip(ref)
        await put_back(story, {**order, "spec": {"controlPlaneRef": {"name": "cp", "namespace": "elsewhere"}}})
        await after_the_grace_period(story)
        assert not is_enabled(story, "one-user")


async def users_in_namespaces(story, count, entries=None):
    refs = [OrderRef(kind=USER, cluster="", namespace=f"pr-{number}", name=f"ci-{number}") for number in range(count)]
    names = entries or [ref.namespace for ref in refs]
    await story.edit_plane(namespaceAssignments=[{"namespace": name} for name in names])
    for ref in refs:
        await story.admin.create(NAMESPACE, {"metadata": {"name": ref.namespace}})
        await story.order(ref)
    await targets.turns(story, *refs, count=10)
    return refs


@pytest.mark.parametrize("are_namespaces_new", [False, True])
@story_test
async def test_slow_restore_gives_its_last_namespaces_ten_more_minutes_and_an_alert(story, are_namespaces_new):
    refs = await users_in_namespaces(story, 4)
    orders = [await story.world.live(ref) for ref in refs]
    async with watched(story) as engine:
        for ref, order in zip(refs, orders, strict=True):
            await story.strip(ref)
            if are_namespaces_new:
                await replace_namespace(story, ref.namespace)
                await put_back(story, order)
        await targets.turns(story, *refs, count=2)
        for ref, order in zip(refs[:3], orders, strict=False):
            await asyncio.sleep(900 if ref != refs[2] else 480)
            assert await revoke_requests(story) == []
            await (hand_over(story, ref.namespace) if are_namespaces_new else put_back(story, order))
            await targets.turns(story, ref, count=4)
        await asyncio.sleep(30)
        assert (engine.snapshot().pending_orphans, engine.snapshot().unrevoked_orphans) == ({"": 1}, {})
        await after_the_grace_period(story)
        assert [is_enabled(story, ref.name) for ref in refs] == [True, True, True, False]


@team_test
async def test_renamed_cluster_loses_no_access(story):
    targets.register(story, renamed=story.world.target).renamed("renamed", "edge-1")
    await targets.assign(story, "renamed")
    before = access(story)
    await request(story, ANN.model_copy(update={"cluster": "renamed"}))
    await request(story, BOB)
    await passes(story)
    assert (access(story), await revoke_requests(story)) == (before, [])


@pytest.mark.parametrize("has_records", [False, True], ids=["migration", "reinstallation"])
@story_test
async def test_orders_that_return_before_their_control_plane_is_unpaused_lose_no_access(story, has_records):
    """CobaltCore's operator leaves no records."""
    orders, before = [await story.world.live(ref) for ref in story.refs("one")], access(story)
    await story.admin.patch(CONTROL_PLANE, story.plane, "cp", {"metadata": {"annotations": {PAUSED: "true"}}})
    for ref in story.refs("one"):
        await story.strip(ref)
    for lease in [] if has_records else await story.world.leases():
        await story.admin.delete(LEASE, story.plane, lease["metadata"]["name"], lease["metadata"]["uid"])
    async with watched(story):
        await asyncio.sleep(3600)
        for order in orders:
            await put_back(story, order)
        await story.admin.patch(CONTROL_PLANE, story.plane, "cp", {"metadata": {"annotations": {PAUSED: None}}})
        # No worker runs yet, so the orders have no status.
        await asyncio.sleep(1200)
        assert await revoke_requests(story) == []
        await passes(story, 30)
    assert access(story) == before


@story_test
async def test_revoke_is_deleted_with_the_last_child(story):
    ref = await ORDERS["KeystoneUser"][1](story)
    await story.turns(14)
    order = await story.world.live(ref)
    async with watched(story):
        await story.strip(ref)
        await after_the_grace_period(story)
        await put_back(story, {**order})
        await story.pause("two")
        await targets.write(story, ref, {"metadata": {"finalizers": order["metadata"]["finalizers"]}})
        await passes(story, 2)
        assert not any(revoke_request.undo for revoke_request in await revoke_requests(story))
        await story.delete("two")
        await story.go_on("two")
        await passes(story)
        assert (await story.world.find(ref), await revoke_requests(story)) == (None, [])


@story_test
async def test_paused_control_plane_stops_revoke_and_restarts_the_grace_period(story):
    async def pause(value):
        await story.admin.patch(CONTROL_PLANE, story.plane, "cp", {"metadata": {"annotations": {PAUSED: value}}})

    async with watched(story):
        await pause("true")
        await story.strip(story.part("one", "user"))
        await asyncio.sleep(1200)
        assert await revoke_requests(story) == []
        await request(story, story.part("one", "user"))
        await passes(story)
        await pause(None)
        await asyncio.sleep(540)
        assert (await revoke_requests(story), is_enabled(story, "one-user")) == ([], True)
        await after_the_grace_period(story)
        assert not is_enabled(story, "one-user")


@pytest.mark.parametrize(("entries", "is_withheld"), [(None, True), (["pr-*"], False)])
@story_test
async def test_orphans_in_three_namespaces_raise_an_alert_instead_unless_one_prefix_assigns_them(
    story, entries, is_withheld
):
    refs = await users_in_namespaces(story, 3, entries)
    async with watched(story) as engine:
        for ref in refs:
            await story.strip(ref)
        await after_the_grace_period(story)
        assert engine.snapshot().unrevoked_orphans == ({"": 3} if is_withheld else {})
        assert [is_enabled(story, ref.name) for ref in refs] == [is_withheld] * 3


@pytest.mark.parametrize("is_terminating", [False, True])
@story_test
async def test_paused_order_loses_its_access_only_if_its_namespace_is_terminating(story, is_terminating):
    ref = story.part("one", "user")
    async with watched(story):
        await story.world.annotate(ref, PAUSED, "true")
        await story.delete_order(ref)
        if is_terminating:
            live = await story.admin.patch(NAMESPACE, None, ref.namespace, {"metadata": {"finalizers": ["test/held"]}})
            await story.admin.delete(NAMESPACE, None, ref.namespace, live["metadata"]["uid"])
        await after_the_grace_period(story)
        assert is_enabled(story, "one-user") is not is_terminating


@story_test
async def test_revoke_does_not_begin_for_an_order_that_exists(story):
    before = access(story)
    for ref in story.refs("one"):
        await request(story, ref)
    await story.is_rotated("user")
    await passes(story)
    assert (await revoke_requests(story), len(access(story))) == ([], len(before))
    assert ready(await story.world.live(story.part("one", "user")))


@pytest.mark.parametrize("fault", ["", "unreachable", "without the CRD", "not registered"])
@team_test
async def test_only_a_404_for_the_order_itself_begins_revoke_on_a_target_cluster(story, fault):
    async def unreachable(*_, **__):
        raise ClusterError("reading", 0, "Unreachable", "")

    await targets.write(story, ANN, {"metadata": {"finalizers": None}})
    await story.world.delete(ANN)
    if fault == "unreachable":
        story.world.target._request = unreachable
    elif fault == "without the CRD":
        story.world.target.lacks = {REGISTRY.resources[USER]}
    elif fault:
        targets.register(story)
    await request(story, ANN)
    await passes(story)
    assert [is_enabled(story, ref.name) for ref in (ANN, BOB)] == [bool(fault), True]
    assert len(await revoke_requests(story)) == (0 if fault else 1)


@story_test
async def test_undo_for_the_namespace_restores_the_endpoints_of_an_orphan_but_not_its_user(story):
    ref = await service(story)
    await story.turns(14)
    order, endpoints = await story.world.live(ref), {each for each in story.grants() if each.startswith("Endpoint")}
    async with watched(story):
        await story.strip(ref)
        await after_the_grace_period(story)
        await story.is_revoked()
        await passes(story)
        await put_back(story, order)
        await passes(story)
        assert access(story) == set()

        await story.strip(ref)
        await story.revocations.finish()
        assert (is_enabled(story, "billing"), endpoints <= story.grants()) == (False, True)
        await put_back(story, order)
        await passes(story, 50)
    assert (is_enabled(story, "billing"), ready(await story.world.live(ref))) == (True, True)
