"""Only one of two orders with the same child prefix uses it. `stories.twins` has the random stories about that."""

import asyncio
from contextlib import suppress
from dataclasses import replace

import pytest
from temporalio.exceptions import ApplicationError

from activities.api.kubernetes.kinds import DATABASE, LEASE, VAULT_DYNAMIC_SECRET
from activities.api.orders.identity import OrderRef
from activities.api.steps.payloads import MOVED, PollInput, StepInput
from activities.clients.errors import ClusterError
from activities.engine.errors import StepObsolete
from activities.engine.steps import steps_of
from tests.support import clock
from tests.support.fakes.rules import V2_6
from tests.support.registry import REGISTRY
from tests.support.same_prefix import colliding_namespaces
from tests.support.stories.databases import Databases
from tests.support.stories.known import in_memory
from tests.support.stories.story import ready
from tests.support.stories.targets import turns
from tests.support.stories.tenants import Tenants, reported
from tests.support.stories.twins import (
    TWINS,
    allow_like,
    outside_kubernetes,
    own_names,
    recording_writes,
    revoke_once,
)
from tests.support.stories.vhosts import Vhosts
from tests.support.world import retried, run

OBSTACLES = {Databases: {"databaseName": "twin"}, Vhosts: {}}


def play(kind, test):
    async def whole():
        story = kind(V2_6)
        try:
            await story.begins()
            await test(story)
        finally:
            await story.close()

    clock.run(whole())


async def rivals(story, kind=None, name="app"):
    """Returns the references of two orders that are not placed yet, in allowed namespaces."""
    kind = kind or story.kind.kind
    refs = [OrderRef(kind=kind, cluster="", namespace=each, name=name) for each in colliding_namespaces(kind, name)]
    for ref in refs:
        await allow_like(story, ref.namespace)
    return refs


def passwords(story):
    return set(story.broker.users.values()) if isinstance(story, Vhosts) else story.logins()


def child_name(ref, suffix):
    return REGISTRY[ref.kind].marks(ref, "").prefix + suffix


def claim_name(ref):
    return f"c5c3-prefix-{child_name(ref, '')[:-1]}"


async def holder(story, ref):
    lease = await story.admin.get(LEASE, story.plane, claim_name(ref))
    return lease and lease["spec"]["holderIdentity"]


async def delete_claim(story, ref):
    lease = await story.admin.get(LEASE, story.plane, claim_name(ref))
    await story.admin.delete(LEASE, story.plane, claim_name(ref), lease["metadata"]["uid"])


async def add_claim(story, ref, name):
    meta = {"name": name, "namespace": story.plane, "labels": dict(REGISTRY[ref.kind].marks(ref, "").labels)}
    if name == claim_name(ref):
        meta["labels"]["c5c3.io/claims"] = "prefix"
    await story.admin.create(LEASE, {"metadata": meta, "spec": {"holderIdentity": ref.workflow_id}})


async def with_winner(story):
    """Returns a Ready order and one that has lost the prefix to it."""
    winner, loser = await rivals(story)
    await story.order(winner, deletionPolicy="Delete")
    await turns(story, winner)
    await story.order(loser, deletionPolicy="Delete", **OBSTACLES[type(story)])
    await turns(story, loser, count=1)
    assert ready(await story.world.live(winner))
    assert (await reported(story, loser))[0].endswith("Collision")
    return winner, loser


def test_every_kind_with_a_teardown_has_fixed_children_and_stories_with_a_twin():
    kinds = {kind.name for kind in REGISTRY if kind.removal}
    assert {kind.name for kind in REGISTRY if kind.identity.fixed_children} == kinds
    stories = [twins(V2_6) for twins in TWINS]
    for story in stories:
        clock.run(story.close())
    assert {story.twin.kind for story in stories} == kinds


@pytest.mark.parametrize("twins", TWINS)
def test_twin_changes_nothing_with_and_without_the_originals_claim(twins):
    async def test(story):
        await story.is_placed("one")
        await story.turns(10)
        for _ in range(2):
            story.collisions = 0
            await story.twin_is_resynced()
            await story.twin_is_revoked()
            for then in ("is rotated at once", "is deleted"):
                await story.twin_forges_its_status(then)
            await story.turns(2)
            assert story.collisions
            await story.claim_is_lost()
        assert ready(await story.world.live(story.original))
        assert story.tenant not in str((await story.world.live(story.twin))["status"])

    play(twins, test)


@pytest.mark.parametrize("twins", TWINS)
def test_order_that_was_admitted_at_the_same_time_stops_before_its_first_write(twins):
    """The story's tenant is the slower one here, because only it has the user and project that some kinds need."""

    async def test(story):
        if isinstance(story, Tenants):
            await story.delete("one")
            await story.rests()
        await story.is_placed("one")
        if isinstance(story, Tenants):
            refs = story.refs("one")
            for _ in range(14):
                await Tenants.others_act(story)
                for ref in refs[: refs.index(story.original)]:
                    await story.world.reconcile(ref)
                await asyncio.sleep(10)
        inputs = await story.world.inputs(story.original)
        await add_claim(story, story.twin, claim_name(story.twin))
        before = outside_kubernetes(story)
        async with recording_writes(story) as writes:
            with pytest.raises(ApplicationError) as stopped:
                await retried(story.world.steps.activities[steps_of(story.declared)[0].name], inputs)
        assert (stopped.value.type, writes, outside_kubernetes(story)) == (MOVED, [], before)
        await story.world.reconcile(story.original)
        assert (await reported(story, story.original))[0].endswith("Collision")

    play(twins, test)


@pytest.mark.parametrize("kind", OBSTACLES)
def test_step_that_finds_the_children_of_a_faster_order_does_not_report_them_as_foreign(kind):
    async def test(story):
        faster, slower = await rivals(story)
        await story.order(faster)
        await story.order(slower, **OBSTACLES[kind])
        inputs = await story.world.inputs(slower)
        await turns(story, faster)
        with pytest.raises(ApplicationError) as stopped:
            await retried(story.world.steps.activities[steps_of(REGISTRY[slower.kind])[0].name], inputs)
        assert stopped.value.type == MOVED

    play(kind, test)


@pytest.mark.parametrize("kind", OBSTACLES)
def test_one_of_two_concurrent_orders_wins(kind):
    async def test(story):
        refs = await rivals(story)
        send = story.admin._request

        async def slow(*arguments, **options):
            await asyncio.sleep(0.001)
            return await send(*arguments, **options)

        async def reconcile(ref):
            with suppress(ApplicationError):
                await story.world.reconcile(ref)

        await story.order(refs[0])
        await story.order(refs[1], **OBSTACLES[kind])
        story.admin._request = slow
        await asyncio.gather(*map(reconcile, refs))
        await turns(story, *refs)
        (winner,) = [ref for ref in refs if ready(await story.world.live(ref))]
        label = f"c5c3.io/{winner.kind.lower()}-namespace"
        labels = [live["metadata"].get("labels") or {} for live in story.admin.objects.values()]
        assert {each[label] for each in labels if label in each} == {winner.namespace}
        assert len(story.resources() if kind is Databases else story.broker.vhosts) == 1

    play(kind, test)


@pytest.mark.parametrize("has_claim", [True, False], ids=["new", "from an earlier release"])
@pytest.mark.parametrize("kind", OBSTACLES)
def test_loser_takes_over_only_after_the_winners_teardown(kind, has_claim):
    async def test(story):
        winner, loser = await with_winner(story)
        previous = passwords(story)
        if not has_claim:
            await delete_claim(story, winner)
        await story.world.delete(winner)
        await story.world.torn_down(winner)
        while await story.world.find(winner):
            assert await holder(story, winner) == winner.workflow_id
            assert (await story.world.reconcile(loser)).refused
            await turns(story, winner, count=1)
        await turns(story, loser)
        assert ready(await story.world.live(loser))
        assert passwords(story)
        assert passwords(story).isdisjoint(previous)

    play(kind, test)


@pytest.mark.parametrize("kind", OBSTACLES)
def test_order_that_is_rejected_for_retained_data_does_not_keep_its_owner_from_returning(kind):
    async def test(story):
        owner, other = await rivals(story)
        await story.order(owner)
        await turns(story, owner)
        await story.world.delete(owner)
        await turns(story, owner)
        await story.order(other)
        await turns(story, other, count=3)
        assert (await reported(story, other))[0].endswith("Collision")
        await story.order(owner)
        await turns(story, other, owner)
        assert ready(await story.world.live(owner))

    play(kind, test)


@in_memory(Vhosts)
async def test_record_of_a_target_clusters_name_does_not_take_the_prefix(story):
    await story.place("one")
    inputs = await story.world.inputs(story.one)
    ctx = await run(story.world.steps.writing, inputs)
    on_target = inputs.model_copy(update={"ref": story.one.model_copy(update={"cluster": "edge-1"})})
    await replace(ctx, inputs=on_target).record_cluster()
    assert len(await story.world.leases()) == len(await story.world.name_claims()) == 1


@pytest.mark.parametrize("kind", OBSTACLES)
def test_children_win_over_a_claim_from_before_a_rollback(kind):
    """0.7.0 ignores the claim, so another order can get the children."""

    async def test(story):
        winner, loser = await with_winner(story)
        await delete_claim(story, winner)
        await add_claim(story, loser, claim_name(loser))
        await add_claim(story, loser, "c5c3-claim-of-a-schema")
        before = outside_kubernetes(story)
        assert (await story.world.reconcile(loser)).refused
        await revoke_once(story, loser, lambda: recording_writes(story))
        await story.world.delete(loser)
        await story.world.torn_down(loser)
        assert outside_kubernetes(story) == before
        assert await story.world.find(loser) is None
        assert loser.workflow_id not in str(await story.world.leases())
        await story.world.reconcile(winner, resync=True)
        assert ready(await story.world.live(winner))

    play(kind, test)


@pytest.mark.parametrize("kind", OBSTACLES)
def test_loser_without_a_plane_does_not_revoke_the_winner(kind):
    async def test(story):
        _, loser = await with_winner(story)
        before = outside_kubernetes(story)
        await story.world.delete_plane()
        await story.world.delete(loser)
        await turns(story, loser, count=1)
        assert await story.world.find(loser) is None
        assert outside_kubernetes(story) == before

    play(kind, test)


@in_memory(Databases)
async def test_order_without_a_plane_revokes_nothing_by_name_if_the_owner_cannot_be_read(story):
    _, loser = await with_winner(story)
    before = outside_kubernetes(story)
    await story.world.delete_plane()
    await story.world.delete(loser)
    send = story.admin._request

    async def deny(method, kind, *place, **options):
        if (method, kind) == ("GET", LEASE) and "fieldSelector" in (options.get("query") or {}):
            raise ClusterError("listing Leases", 403, "Forbidden", "a policy denies it")
        return await send(method, kind, *place, **options)

    story.admin._request = deny
    await story.world.torn_down(loser)
    assert await story.world.find(loser) is None
    assert outside_kubernetes(story) == before


@pytest.mark.parametrize("kind", OBSTACLES)
def test_teardown_revokes_the_winners_access_despite_an_outdated_claim(kind):
    async def test(story):
        winner, loser = await with_winner(story)
        await delete_claim(story, winner)
        await add_claim(story, loser, claim_name(loser))
        await story.world.delete(winner)
        await turns(story, winner)
        assert (await story.world.find(winner), passwords(story)) == (None, set())
        assert await holder(story, loser) == loser.workflow_id

    play(kind, test)


@in_memory(Databases)
async def test_poll_of_the_loser_ends_only_when_the_prefix_is_free(story):
    winner, loser = await with_winner(story)
    wait = PollInput(ref=loser, generation=1, verdicts=story.world.verdicts[loser], every=60)
    assert not await run(story.world.orders._needs_reconcile, wait)
    await story.world.delete(winner)
    await turns(story, winner)
    assert await run(story.world.orders._needs_reconcile, wait)


@in_memory(Databases)
async def test_step_checks_the_children_itself_if_the_admission_could_not(story):
    """That also covers an admission by a worker of the previous release."""
    winner, loser = await with_winner(story)
    await delete_claim(story, winner)
    admitted = await run(story.world.orders.admit, loser)
    inputs = StepInput(ref=loser, order=admitted.order, plane=admitted.plane)
    guard = (await run(story.world.steps.writing, inputs)).guard
    with pytest.raises(StepObsolete, match="another order has the child prefix"):
        await guard.check()
    assert await holder(story, loser) is None


@in_memory(Databases)
async def test_order_that_only_waits_claims_no_prefix(story):
    await story.ordering.server("False")
    await story.place("one")
    await story.turns(2)
    assert await story.world.leases() == []


@in_memory(Databases)
async def test_prefix_stays_taken_while_users_of_a_deleted_order_are_not_revoked(story):
    winner, loser = await with_winner(story)
    await story.certificate_is_lost("3000")
    await story.world.delete(winner)
    for _ in range(3):
        await turns(story, winner, count=3)
        await asyncio.sleep(200)
    assert await story.world.find(winner) is None
    assert story.logins()
    assert (await story.world.reconcile(loser)).refused


@in_memory(Databases)
async def test_teardown_finishes_if_the_claim_cannot_be_created(story):
    """That happens in a terminating namespace, and under a quota on Leases."""
    winner, _ = await with_winner(story)
    await delete_claim(story, winner)
    send = story.admin._request

    async def deny(method, kind, *place, **options):
        if (method, kind) == ("POST", LEASE):
            raise ClusterError("creating a Lease", 403, "Forbidden", "the namespace is being terminated")
        return await send(method, kind, *place, **options)

    story.admin._request = deny
    await story.world.delete(winner)
    await turns(story, winner)
    assert await story.world.find(winner) is None
    assert story.logins() == set()


@in_memory(Databases)
async def test_loser_with_a_database_keeps_its_schema_and_the_claim_on_it(story):
    """Under 0.7.0, one order could get the Database and another the generator."""
    first, second = await rivals(story)
    await story.order(first, deletionPolicy="Delete")
    await turns(story, first)
    generator = (VAULT_DYNAMIC_SECRET, story.plane, child_name(first, "credentials"))
    await story.admin.patch(*generator, {"metadata": {"labels": REGISTRY[second.kind].marks(second, "").labels}})
    before = outside_kubernetes(story)
    await story.world.delete(first)
    await turns(story, first)
    assert await story.world.find(first) is None
    assert outside_kubernetes(story) == before
    assert await story.admin.get(*generator)
    assert (await story.admin.list(DATABASE, story.plane))["items"] == []
    assert [lease["spec"]["holderIdentity"] for lease in await story.world.leases()] == [first.workflow_id]


@pytest.mark.parametrize("is_recreated", [False, True])
@in_memory(Databases)
async def test_role_name_in_the_status_does_not_open_a_foreign_schema(story, is_recreated):
    """0.7.0 wrote it into the status of the rejected order, whose prefix may be free by now."""
    await story.somebody_creates()
    ref = story.ref("two")
    await story.place("two")
    await run(story.world.orders.admit, ref)
    status = {"roleName": f"order.{story.plane}.{child_name(ref, '')[:-1]}"}
    await story.admin.patch(story.kind, ref.namespace, ref.name, {"status": status}, sub="status")
    if is_recreated:
        await story.delete("two")
        await story.turns(3)
        await story.place("two")
    await story.turns(6)
    assert (await reported(story, ref))[0] == "DatabaseCollision"
    assert (story.engine.roles, story.logins()) == ({}, set())


@in_memory(Databases)
async def test_retained_schema_from_cobaltcore_still_returns_to_its_order(story):
    """It has neither a claim nor a key, so only its Database proves whose it is."""
    await story.place("two")
    await story.turns(6)
    for lease in await story.world.leases():
        await story.admin.delete(LEASE, story.plane, lease["metadata"]["name"], lease["metadata"]["uid"])
    (schema,) = story.mariadb.schemas.values()
    schema.comment = ""
    await story.delete("two")
    await story.turns(6)
    await story.place("two")
    await story.turns(6)
    assert ready(await story.find("two"))


@in_memory(Databases)
async def test_foreign_database_with_the_childs_name_is_rejected_before_any_write(story):
    """It may come from a ControlPlane in another namespace, which has its own claims."""
    ref = story.ref("one")
    meta = {"name": child_name(ref, "database"), "namespace": story.plane}
    await story.admin.create(DATABASE, {"metadata": meta, "spec": {"name": "other", "mariaDbRef": {"name": "mariadb"}}})
    await story.place("one")
    await story.turns(3)
    reason, message = await reported(story, ref)
    assert (reason, "refusing to adopt" in message) == ("DatabaseCollision", True)
    assert (story.engine.calls, await story.world.leases()) == ([], [])


@pytest.mark.parametrize(("part", "reason"), [("user", "WaitingForUser"), ("project", "WaitingForProject")])
def test_role_is_not_granted_through_the_child_of_another_tenants_order(part, reason):
    """The referenced order has lost its prefix, and its tenant has overwritten the status that says so."""
    name = f"one-{part}"
    namespace, other_namespace = colliding_namespaces("KeystoneUser", name)

    async def test(story):
        await allow_like(story, other_namespace)
        theirs = {
            each: story.part("one", each).model_copy(update={"namespace": other_namespace})
            for each in ("user", "project", "role")
        }
        for each in ("user", "project"):
            await story.order(theirs[each], **own_names(theirs[each].kind, {}))
        await turns(story, theirs["user"], theirs["project"], count=30)
        status = (await story.world.live(story.part("one", part)))["status"]
        await story.admin.patch(
            REGISTRY.resources[theirs[part].kind], other_namespace, name, {"status": status}, sub="status"
        )
        grants = story.grants()
        await story.order(
            theirs["role"], role="reader", userRef={"name": "one-user"}, projectRef={"name": "one-project"}
        )
        await turns(story, theirs["role"])
        assert story.grants() == grants
        actual, message = await reported(story, theirs["role"])
        assert (actual, "does not belong to" in message) == (reason, True)

    play(type("Previews", (Tenants,), {"tenant": namespace}), test)
