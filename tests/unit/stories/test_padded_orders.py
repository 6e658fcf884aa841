"""A tenant's padded status and copied UID reach neither Temporal nor another tenant."""

from activities.api.kubernetes.kinds import EVENT, KEYSTONE_PROJECT, SECRET
from tests.support.runner import Runner
from tests.support.stories import targets
from tests.support.stories.edge_team import ANN, SHOP, on_edge, team_test
from tests.support.world import NAMESPACE, run


def condition(type_, text="x"):
    return {"type": type_, "status": "False", "reason": "Padded", "message": text * 32_000}


@team_test
async def test_foreign_conditions_stay_in_the_status_and_out_of_temporal(story):
    for ref in (SHOP, story.part("one", "project")):
        foreign = [condition(f"example.org/Check{number}") for number in range(40)]
        await targets.write(story, ref, {"status": {"conditions": foreign}}, "status")
        admitted = await story.world.reconcile(ref)
        assert len(admitted.order.model_dump_json()) < 2_000

        await story.run(ref)
        assert await story.is_ready(ref)
        assert (await story.world.live(ref))["status"]["conditions"][:40] == foreign
        assert await story.world.report(ref, await run(story.world.orders.admit, ref), await found(story, ref)) is None


async def found(story, ref):
    return (await run(story.world.orders.admit, ref)).found


@team_test
async def test_padding_of_our_own_conditions_and_fields_stays_out_of_temporal(story):
    texts = ["🙂" * 1000 + str(number) for number in range(256)]
    quotas = {"compute": {f"{'k' * 250}{number}": 1 for number in range(512)}}
    conditions = [{**condition(type_, "🙂"), "reason": "🙂" * 1024} for type_ in ("ProjectReady", "Ready")]
    await story.forge(SHOP, conditions=conditions, secretKeys=texts, connectedUsers=texts, quotas=quotas)
    order = (await run(story.world.orders.admit, SHOP)).order
    assert len(order.model_dump_json().encode()) < 10_000
    assert order.status["projectName"] == "shop"


@team_test
async def test_copied_uid_does_not_change_the_owners_of_another_tenants_secret(story):
    victim = story.part("one", "user")
    uid = (await story.world.live(victim))["metadata"]["uid"]
    targets.set_uid(story.world.target, ANN, uid)
    if await story.world.target.get(NAMESPACE, None, ANN.namespace) is None:
        await story.world.target.create(NAMESPACE, {"metadata": {"name": ANN.namespace}})
    story.world.target.objects["namespaces", "", ANN.namespace]["metadata"]["uid"] = uid
    story.world.use(Runner(story.world.clusters))
    assert (await run(story.world.orders.admit, ANN)).order.namespace_uid == uid

    await story.edit(victim, passwordGeneration=2)
    await story.run(victim)
    assert (await story.world.live(victim))["status"]["passwordGeneration"] == 2
    secret = await story.admin.get(SECRET, victim.namespace, f"{victim.name}-credentials")
    namespace = await story.admin.get(NAMESPACE, None, victim.namespace)
    assert [owner["uid"] for owner in secret["metadata"]["ownerReferences"]] == [uid, namespace["metadata"]["uid"]]


@team_test
async def test_copied_uid_does_not_suppress_the_event_of_another_order(story):
    refs = [on_edge(KEYSTONE_PROJECT.kind, name) for name in ("first", "second")]
    for ref in refs:
        await story.order(ref)
        targets.set_uid(story.world.target, ref, "00000000-0000-4000-8000-000000000001")
        await story.run(ref)
        await story.world.delete(ref)
        await story.run(ref)
    events = (await story.admin.list(EVENT, story.plane))["items"]
    assert [event["reason"] for event in events] == ["DeletingProject"] * 2
