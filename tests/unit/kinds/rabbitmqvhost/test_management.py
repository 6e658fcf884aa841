"""`spec.managementAccess` sets and removes the tag `management` on every user of a vhost."""

import pytest

from activities.api.kubernetes.kinds import BROKER_USER, RABBITMQ_CLUSTER
from tests.support.stories.known import in_memory
from tests.support.stories.ready_vhost import reasons, served
from tests.support.stories.story import ready
from tests.support.stories.tenants import reported
from tests.support.stories.vhosts import Vhosts

story_test = in_memory(Vhosts)
ACCESS = ["management"]


def tags(story):
    """Returns the tags in the broker, from the oldest generation to the newest."""
    return [story.broker.user_tags[f"{story.vhost()}-v{number}"] for number in story.users()]


async def set_access(story, value):
    await story.edit(story.one, managementAccess=value)
    await story.turns(3, 1)


async def rotate(story):
    await story.is_rotated()
    for _ in range(6):
        await story.turns(1, 1)
        assert (await reasons(story))[0] == "VhostProvisioned"


async def edit_user(story, tags):
    await story.admin.patch(BROKER_USER, story.plane, story.child_name("BrokerUser"), {"spec": {"tags": tags}})


@pytest.mark.parametrize("off", [None, False])
@story_test
async def test_edit_changes_the_current_and_the_previous_user_without_a_rotation(story, off):
    await served(story)
    await rotate(story)
    passwords = dict(story.broker.users)
    assert (tags(story), "managementURL" in await story.status()) == ([[], []], False)
    await set_access(story, True)
    assert tags(story) == [ACCESS, ACCESS]
    assert (await story.status())["managementURL"] == f"http://rabbitmq.{story.plane}.svc:15672"
    await set_access(story, off)
    assert (tags(story), "managementURL" in await story.status()) == ([[], []], False)
    assert (story.broker.users, ready(await story.find("one"))) == (passwords, True)


@story_test
async def test_each_new_user_is_created_with_the_tag_and_the_order_stays_ready(story):
    await story.order(story.one, managementAccess=True)
    await story.turns(7, 1)
    await rotate(story)
    assert tags(story) == [ACCESS, ACCESS]
    assert (await story.child("BrokerUser", 2))["metadata"]["generation"] == 1
    await set_access(story, None)
    assert tags(story) == [[], []]


@story_test
async def test_user_that_is_kept_for_its_connections_loses_its_access(story):
    await story.client_connects()
    await set_access(story, True)
    await story.is_due()
    await story.turns(12, 300)
    await set_access(story, None)
    assert (tags(story), (await story.status())["connectedUsers"]) == ([[], []], [f"{story.vhost()}-v1"])


@pytest.mark.parametrize("value", [True, None])
@story_test
async def test_order_is_not_ready_until_the_change_has_reached_the_broker(story, value):
    await served(story)
    await set_access(story, not value)
    story.operator.stalled = True
    await set_access(story, value)
    assert await reasons(story) == ("WaitingForUser", "Delivered")
    story.operator.stalled, story.broker.refuses = False, "User"
    await story.turns(2, 1)
    assert await reasons(story) == ("VhostFailed", "Delivered")
    story.broker.refuses = ""
    await story.turns(2, 1)
    assert (ready(await story.find("one")), tags(story)) == (True, [ACCESS if value else []])


@story_test
async def test_order_stays_ready_if_an_unchanged_user_cannot_be_declared_again(story):
    await served(story)
    await set_access(story, True)
    story.broker.refuses = "User"
    await story.report(True, whole=False)
    await story.turns(2, 1)
    assert (await story.child("BrokerUser"))["status"]["conditions"][0]["status"] == "False"
    assert ready(await story.find("one"))


@pytest.mark.parametrize("edited", [ACCESS, ["monitoring"]])
@story_test
async def test_manually_edited_tags_are_kept_until_the_order_sets_the_field(story, edited):
    await served(story)
    await edit_user(story, edited)
    await story.turns(3, 1)
    assert tags(story) == [edited]
    await set_access(story, True)
    assert tags(story) == [ACCESS]
    await set_access(story, None)
    assert tags(story) == [[]]


@story_test
async def test_other_tags_are_removed_from_a_user_with_management_access(story):
    await served(story)
    await set_access(story, True)
    await edit_user(story, ["management", "administrator"])
    await story.turns(3, 1)
    assert tags(story) == [ACCESS]


@story_test
async def test_previous_user_without_its_password_is_reported_only_if_it_keeps_unwanted_access(story):
    await served(story)
    await set_access(story, True)
    await story.child_is_deleted("Secret")
    await story.turns(7, 1)
    await set_access(story, None)
    assert tags(story) == [ACCESS, []]
    assert "rotate --now" in (await reported(story, story.one))[1]
    await edit_user(story, None)
    await set_access(story, True)
    assert ready(await story.find("one"))


@story_test
async def test_management_url_in_the_status_contains_no_credentials(story):
    await served(story)
    annotations = {"rabbitmq.com/operator-connection-uri": "https://admin:se@cret@mq.example.org/mq"}
    await story.admin.patch(RABBITMQ_CLUSTER, story.plane, "rabbitmq", {"metadata": {"annotations": annotations}})
    await set_access(story, True)
    assert (await story.status())["managementURL"] == "https://mq.example.org/mq"
