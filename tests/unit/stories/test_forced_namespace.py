"""A namespace that is force-deleted while Keystone is down: its orders stay, and every update of them fails."""

import logging

import pytest

from activities.api.kubernetes.kinds import NAMESPACE
from activities.api.orders.verdict import Outcome
from activities.keystone.deletion.revocation import REVOKES
from tests.support.registry import REGISTRY
from tests.support.stories.tenants import story_test
from tests.support.world import run
from worker.cli.cluster import orders
from worker.cli.doctor import orders as deletions


async def force_delete_namespace(story):
    namespace = await story.admin.get(NAMESPACE, None, story.tenant)
    await story.admin.delete(NAMESPACE, None, story.tenant, namespace["metadata"]["uid"])


async def listed(story):
    return await orders.list_orders(story.world.clusters, list(REGISTRY.resources.values()), None, "management")


@story_test
async def test_deletions_wait_for_the_end_of_the_outage_and_then_leave_nothing(story):
    await story.keystone_stops()
    await story.delete("one")
    await story.turns(3)
    await force_delete_namespace(story)
    for part in ("user", "project", "role", "credential"):
        assert not (await story.world.torn_down(story.part("one", part))).finished

    await story.keystone_answers()
    await story.rests()
    assert story.made_for_orders() == {}
    assert [bool(await story.world.find(ref)) for ref in story.refs("one")] == [True] * 4

    await story.admin.create(NAMESPACE, {"metadata": {"name": story.tenant}})
    await story.turns(4)
    assert [await story.world.find(ref) for ref in story.refs("one")] == [None] * 4


@pytest.mark.parametrize(("source", "target"), [("credential", "role"), ("role", "user"), ("role", "project")])
@story_test
async def test_order_blocks_a_deletion_until_keystone_has_confirmed_its_revocation(story, source, target):
    await story.keystone_stops()
    await story.delete("one")
    await story.turns(3, 60)
    await force_delete_namespace(story)
    await story.keystone_answers()
    blocked = []
    for _ in range(40):
        await story.turns(1)
        await story.others_act()  # K-ORC releases the child before the order has begun to search for its resource
        metas = [live["metadata"] for live in story.admin.objects.values()]
        if any(meta["name"].startswith(f"one-{source}") and REVOKES in meta.get("annotations", {}) for meta in metas):
            blocked.append(bool((await story.world.torn_down(story.part("one", target))).blockers))
    assert set(blocked) == {True}
    assert story.made_for_orders() == {}


@story_test
async def test_finished_order_that_was_not_ready_blocks_a_deletion_only_while_its_namespace_exists(story):
    credential, role = story.part("one", "credential"), story.part("one", "role")
    await story.admin.patch(
        REGISTRY.resources[credential.kind],
        story.tenant,
        credential.name,
        {"metadata": {"finalizers": [REGISTRY[credential.kind].finalizer, "example.org/audit"]}},
    )
    await story.admin.patch(
        REGISTRY.resources[credential.kind], story.tenant, credential.name, {"status": {"conditions": []}}, sub="status"
    )
    for ref in (credential, role):
        await story.delete_order(ref)
    await story.rests()
    assert (await story.world.torn_down(role)).blockers
    await force_delete_namespace(story)
    assert not (await story.world.torn_down(role)).blockers


@story_test
async def test_rejected_status_is_not_retried_and_a_kept_finalizer_is_not_logged_as_released(story):
    credential = story.part("one", "credential")
    await story.delete_order(credential)
    await force_delete_namespace(story)
    examined = await run(story.world.orders.examine, credential)
    assert await story.world.report(credential, examined, Outcome(verdicts=()), "Deletion waits") is True

    records = []
    handler = logging.Handler()
    handler.emit = records.append
    logging.getLogger("activities.engine.activities").addHandler(handler)
    try:
        await run(story.world.orders.release, await story.world.removal(credential))
    finally:
        logging.getLogger("activities.engine.activities").removeHandler(handler)
    assert ["force-deleted" in record.getMessage() for record in records] == [True]


@story_test
async def test_doctor_reports_a_force_deleted_namespace_once_and_not_as_stuck_deletions(story):
    clusters = story.world.clusters
    await story.delete_order(story.part("one", "user"))
    await story.turns(2)
    before = await listed(story)
    assert await deletions.without_namespace(clusters, REGISTRY, before.orders) == {}

    await force_delete_namespace(story)
    places = await deletions.without_namespace(clusters, REGISTRY, before.orders)
    (finding,) = deletions.force_deleted_orders(places)
    assert "credentials are still valid" in finding.text
    assert f"kubectl create namespace {story.tenant} &&" in finding.remedy
    assert [check.state.value for check in deletions.check_stuck_deletions(before.orders, 1)] == ["warn"]
    marked = deletions.with_stranded_marked(before, places)
    assert [check.state.value for check in deletions.check_stuck_deletions(marked.orders, 1)] == ["ok"]

    for ref in story.refs("one"):
        del story.admin.objects[REGISTRY.resources[ref.kind].plural, ref.namespace, ref.name]
    assert await deletions.without_namespace(clusters, REGISTRY, before.orders) == {}
