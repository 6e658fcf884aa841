"""A RabbitMQVhost on a target cluster, whose administrator writes its status and its Secret."""

from copy import deepcopy
from unittest import mock

import pytest

from activities.api.children.naming import child_prefix
from activities.api.kubernetes.kinds import BROKER_VHOST, SECRET
from activities.clients.errors import ClusterError
from tests.support.stories.known import in_memory
from tests.support.stories.story import ready
from tests.support.stories.targets import forged_deletion, on_target, passes, turns, write
from tests.support.stories.vhosts import Vhosts
from tests.support.vhosts import tags_of

story_test = in_memory(Vhosts)
WITHOUT_OWNER = ["c5c3-orders"]


def vhost_of(ref):
    return child_prefix(ref, "vhost").removesuffix("-vhost-")


async def served_on_target(story, **spec):
    ref = await on_target(story)
    await story.edit_plane(infrastructure={"publishedMessagingEndpoint": "mq.example.org:5672"})
    await story.order(ref, **spec)
    await turns(story, ref, count=7)
    assert ready(await story.world.find(ref))
    return ref


async def deleted(story, ref):
    await story.world.delete(ref)
    await passes(story, ref, 14)
    assert await story.world.find(ref) is None


@pytest.mark.parametrize("policy", ["Retain", "Delete"])
@pytest.mark.parametrize("retained", ["without an owner tag", "with a user", "by an order of the same name"])
@story_test
async def test_order_with_a_forged_status_and_no_children_leaves_a_retained_vhost_unchanged(story, retained, policy):
    ref = await on_target(story)
    vhost = vhost_of(ref)
    story.broker.vhosts[vhost] = tags_of(ref) if retained == "by an order of the same name" else WITHOUT_OWNER
    if retained == "with a user":
        story.broker.users[f"{vhost}-v7"] = "theirs"
        story.broker.permissions.add((vhost, f"{vhost}-v7"))
    before = deepcopy(story.resources())
    await forged_deletion(story, ref, {"vhost": vhost}, deletionPolicy=policy)
    await passes(story, ref, 8)
    assert (await story.world.find(ref), story.resources()) == (None, before)


@story_test
async def test_claim_and_forged_status_do_not_drop_a_vhost_without_an_owner_tag(story):
    ref = await on_target(story)
    story.broker.vhosts[vhost_of(ref)] = WITHOUT_OWNER
    story.broker.up = False
    await story.order(ref, deletionPolicy="Delete")
    await turns(story, ref, count=2)
    await write(story, ref, {"status": {"vhost": vhost_of(ref)}}, "status")
    story.broker.up = True
    await deleted(story, ref)
    assert story.broker.vhosts == {vhost_of(ref): WITHOUT_OWNER}


@pytest.mark.parametrize(("has_owner_tag", "has_user"), [(True, False), (False, True)])
@story_test
async def test_order_that_has_lost_everything_but_its_claim_is_torn_down(story, has_owner_tag, has_user):
    ref = await served_on_target(story, deletionPolicy="Delete")
    for key in [key for key in story.admin.objects if key[2].startswith(child_prefix(ref, "vhost"))]:
        del story.admin.objects[key]
    if not has_owner_tag:
        story.broker.vhosts[vhost_of(ref)] = WITHOUT_OWNER
    if not has_user:
        story.broker.delete_user(f"{vhost_of(ref)}-v1")
    await deleted(story, ref)
    assert story.resources() == ({}, {}, set())


@story_test
async def test_users_of_a_vhost_with_the_orders_tag_are_removed_although_children_and_claims_are_lost(story):
    ref = await served_on_target(story)
    for key, live in list(story.admin.objects.items()):
        if "c5c3.io/rabbitmqvhost-name" in (live["metadata"].get("labels") or {}):
            del story.admin.objects[key]
    await deleted(story, ref)
    assert story.resources() == ({vhost_of(ref): tags_of(ref)}, {}, set())


@pytest.mark.parametrize(
    "status",
    [
        {"passwordGeneration": 10**19 - 1},
        {"passwordGeneration": 2**63 - 1, "revokedGeneration": 10**18},
        {"passwordGeneration": -5, "previousPasswordGeneration": -1},
        {"passwordGeneration": 7, "previousPasswordGeneration": 1, "previousPasswordDeleteAt": "9999-12-31T23:59:59Z"},
        {"lastRotation": "9999-12-31T23:59:59Z"},
        {"lastRotation": "8999-12-31T23:59:59Z"},
        {"vhost": "theirs", "username": "theirs-v1", "connectedUsers": ["theirs-v1"]},
    ],
    ids=str,
)
@story_test
async def test_forged_status_leaves_no_user_behind_and_changes_no_other_vhost(story, status):
    story.broker.vhosts["theirs"] = WITHOUT_OWNER
    story.broker.users["theirs-v1"] = "theirs"
    story.broker.permissions.add(("theirs", "theirs-v1"))
    before = deepcopy(story.resources())
    ref = await served_on_target(story, deletionPolicy="Delete")
    await write(story, ref, {"status": status}, "status")
    await passes(story, ref, 6)
    await deleted(story, ref)
    assert story.resources() == before


@story_test
async def test_retain_overrides_a_vhost_object_that_would_delete_the_vhost(story):
    ref = await served_on_target(story, deletionPolicy="Delete")
    child = f"{child_prefix(ref, 'vhost')}vhost"
    await story.admin.patch(BROKER_VHOST, story.plane, child, {"spec": {"deletionPolicy": "delete"}})
    await write(story, ref, {"spec": {"deletionPolicy": "Everything"}})
    await deleted(story, ref)
    assert story.resources() == ({vhost_of(ref): tags_of(ref)}, {}, set())


@pytest.mark.parametrize("plane", ["cp", "missing"])
@story_test
async def test_order_in_a_namespace_that_was_never_assigned_sends_no_request_to_the_broker(story, plane):
    ref = await on_target(story, assigned=False)
    story.broker.vhosts[vhost_of(ref)] = tags_of(ref)
    status = {"vhost": vhost_of(ref), "passwordGeneration": 1, "secretName": "mine-credentials"}
    with mock.patch.object(story.broker, "_answer") as requests:
        reference = {"name": plane, "namespace": story.plane}
        await forged_deletion(story, ref, status, deletionPolicy="Delete", controlPlaneRef=reference)
    assert (await story.world.find(ref), requests.called) == (None, False)
    assert [name for _, _, name in story.admin.objects if "mine" in name] == []


@story_test
async def test_denied_secret_blocks_neither_the_revocation_nor_the_end_of_the_teardown(story):
    ref = await served_on_target(story, deletionPolicy="Delete")
    send = story.world.target._request

    async def request(method, kind, *args, **kwargs):
        if kind == SECRET:
            raise ClusterError("reading the Secret", 403, "Forbidden", "no")
        return await send(method, kind, *args, **kwargs)

    with mock.patch.object(story.world.target, "_request", request):
        await deleted(story, ref)
    assert (story.resources(), story.backups.bao) == (({}, {}, set()), {})
    assert [name for _, _, name in story.admin.objects if "mine" in name] == []
