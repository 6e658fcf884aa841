"""A vhost stays with its order, even if another order has the same hash."""

import asyncio
from copy import deepcopy

import pytest

from activities.api.children.naming import ownership_labels
from activities.api.kubernetes.kinds import BROKER_VHOST, CONTROL_PLANE
from activities.api.orders.identity import OrderRef
from tests.support.stories.handover_command import hand_over
from tests.support.stories.known import in_memory
from tests.support.stories.ready_vhost import reasons, served
from tests.support.stories.revoke_requests import Revoked
from tests.support.stories.vhosts import Vhosts
from tests.support.vhosts import lose, tags_of, vanish

story_test = in_memory(Vhosts)
RIVAL = OrderRef.parse("RabbitMQVhost:another/one")
WITHOUT_OWNER = ["c5c3-orders"]


def state_of_broker(story):
    return deepcopy(story.resources())


def give_to_rival(story, tags):
    """Puts a vhost of the order's name into the broker, with a user that the order has not created."""
    user = f"{story.vhost()}-v7"
    story.broker.vhosts[story.vhost()] = tags
    story.broker.users[user] = "theirs"
    story.broker.permissions.add((story.vhost(), user))


async def create_rivals_child(story, namespace, *, has_plane):
    if has_plane:
        plane = {"metadata": {"name": "second", "namespace": namespace}, "spec": {"openStackRelease": "2025.2"}}
        await story.admin.create(CONTROL_PLANE, plane)
    meta = {"name": story.child_name("Vhost"), "namespace": namespace, "labels": ownership_labels(RIVAL)}
    spec = {"name": story.vhost(), "rabbitmqClusterReference": {"name": "rabbitmq"}}
    await story.admin.create(BROKER_VHOST, {"metadata": meta, "spec": spec})


async def served_by_earlier_release(story):
    await served(story)
    await story.edit(story.one, deletionPolicy="Retain")
    await story.admin.patch(BROKER_VHOST, story.plane, story.child_name("Vhost"), {"spec": {"tags": WITHOUT_OWNER}})
    await story.turns(2, 1)
    assert story.broker.vhosts == {story.vhost(): WITHOUT_OWNER}


async def served_after_hand_over(story):
    """A vhost that an earlier release has retained has no record of its namespace."""
    await story.is_placed("one")
    await story.turns(1)
    await hand_over(story, story.tenant)
    await served(story)


async def deleted(story):
    await story.delete("one")
    await story.turns(14, 1)
    assert await story.find("one") is None


@pytest.mark.parametrize("policy", ["Retain", "Delete"])
@pytest.mark.parametrize("evidence", ["owner tag", "two owner tags", "Vhost of another plane"])
def test_rejected_order_changes_nothing_in_another_orders_vhost(caplog, policy, evidence):
    @story_test
    async def play(story):
        if evidence == "Vhost of another plane":
            give_to_rival(story, WITHOUT_OWNER)
            await create_rivals_child(story, "second-plane", has_plane=True)
        else:
            give_to_rival(story, tags_of(RIVAL) + (tags_of(story.one) if evidence == "two owner tags" else []))
        before = state_of_broker(story)
        await story.order(story.one, deletionPolicy=policy)
        await story.turns(8, 1)
        assert ((await reasons(story))[0], await story.child("Vhost")) == ("VhostCollision", None)
        await Revoked(story).take()
        # An order that has never had a user does not wait for a replica.
        await story.report(True, whole=False)
        await deleted(story)
        assert state_of_broker(story) == before
        assert "delete_vhost" not in caplog.text

    play()


@story_test
async def test_vhost_object_in_a_tenants_namespace_does_not_block_a_retained_vhost(story):
    story.broker.vhosts[story.vhost()] = WITHOUT_OWNER
    await create_rivals_child(story, "a-tenant", has_plane=False)
    await served_after_hand_over(story)


@pytest.mark.parametrize("child", ["kept", "lost", "set to delete"])
@story_test
async def test_order_whose_vhost_went_to_another_order_removes_only_its_own_user(story, child):
    await served(story)
    if child == "lost":
        await lose(story, "Vhost")
    if child == "set to delete":
        change = {"spec": {"deletionPolicy": "delete"}}
        await story.admin.patch(BROKER_VHOST, story.plane, story.child_name("Vhost"), change)
        await story.operator.turn()
    give_to_rival(story, tags_of(RIVAL))
    await story.is_rotated()
    await story.turns(4, 1)
    assert ((await reasons(story))[0], story.users()) == ("VhostCollision", [1, 7])
    await deleted(story)
    assert (story.users(), list(story.broker.vhosts)) == ([7], [story.vhost()])
    if child != "set to delete":
        assert story.broker.vhosts[story.vhost()] == tags_of(RIVAL)


@story_test
async def test_rejected_order_changes_nothing_while_the_broker_does_not_answer(story):
    give_to_rival(story, tags_of(RIVAL))
    before = state_of_broker(story)
    story.broker.up = False
    await story.is_placed("one")
    await story.turns(3)
    await story.delete("one")
    await story.turns(4, 160)
    story.broker.up = True
    await story.operator.turn()
    assert (await story.find("one"), state_of_broker(story)) == (None, before)


@pytest.mark.parametrize("tags", ["own", "without owner"])
@story_test
async def test_retained_vhost_is_reclaimed_and_then_has_the_owner_tag(story, tags):
    story.broker.vhosts[story.vhost()] = tags_of(story.one) if tags == "own" else WITHOUT_OWNER
    await served_after_hand_over(story)
    assert story.broker.vhosts == {story.vhost(): tags_of(story.one)}


@pytest.mark.parametrize("lost", ["nothing", "Vhost", "Vhost and status", "Vhost and user"])
@story_test
async def test_vhost_of_an_earlier_release_gets_the_owner_tag_when_it_is_retained(story, lost):
    await served_by_earlier_release(story)
    if lost == "Vhost and status":
        await vanish(story, "Vhost")
    elif lost != "nothing":
        await lose(story, "Vhost")
    if lost == "Vhost and user":
        story.broker.delete_user(f"{story.vhost()}-v1")
    await deleted(story)
    assert (story.broker.vhosts, await story.child("Vhost")) == ({story.vhost(): tags_of(story.one)}, None)


@story_test
async def test_vhost_that_is_retained_without_its_plane_gets_the_owner_tag(story):
    async def operate():
        while True:
            await asyncio.sleep(1)
            await story.operator.turn()

    await served_by_earlier_release(story)
    await story.world.delete_plane()
    await story.delete("one")
    operator = asyncio.create_task(operate())
    try:
        await story.world.removed(story.one)
    finally:
        operator.cancel()
    assert story.broker.vhosts == {story.vhost(): tags_of(story.one)}


@story_test
async def test_owner_tag_survives_a_rotation_a_repair_and_a_lost_child(story):
    await served(story)
    await story.edit(story.one, deletionPolicy="Retain")
    await story.is_rotated()
    await story.turns(6, 1)
    story.broker.vhosts.clear()
    story.broker.permissions.clear()
    story.signal(story.one)
    await story.turns(6, 40)
    assert story.broker.vhosts == {story.vhost(): tags_of(story.one)}
    await lose(story, "Vhost")
    await story.turns(3, 1)
    assert (await story.child("Vhost"))["spec"]["tags"] == tags_of(story.one)
