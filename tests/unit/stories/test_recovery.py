"""Orders recover soon after an outage, although the fake K-ORC's pauses have grown to 1,000 seconds."""

import asyncio
from datetime import UTC, datetime

import pytest

from activities.api.children.waking import WAKE_UPS
from activities.api.kubernetes.kinds import KORC_ENDPOINT, KORC_USER
from activities.api.steps.decision import parse_child
from activities.keystone.children.lifecycle import force_korc_retry
from tests.support.fakes.keystone import ADMIN_PASSWORD
from tests.support.stories.entries import Entries, endpoints
from tests.support.stories.known import in_memory
from tests.support.stories.story import ready
from tests.support.stories.tenants import reported, story_test

OUTAGES = ("refused connections", "a gateway's 503", "a gateway's 404", "a restart of K-ORC")


def begin_outage(story, kind):
    story.keystone.up = False
    if "gateway" in kind:
        story.keystone.gateway = int(kind[-3:])
    if "restart" in kind:
        story.korc.restart()


async def outage_lasts(story):
    """Ends just after K-ORC's attempt at 655 s. The next one follows as much later."""
    await story.turns(4, 1)
    await story.turns(7, 96)
    await story.turns(2, 1)
    await story.keystone_answers()


async def two_minutes_pass(story):
    await story.turns(2, 31)
    await story.turns(14, 4)


async def until_written(story, kind, text):
    """Stops between the order's write of a managed child and K-ORC's turn."""
    for _ in range(10):
        await story.turns(1, 1)
        children = (await story.admin.list(kind, story.plane))["items"]
        if any(text in str(child["spec"].get("resource")) for child in children):
            return
    raise AssertionError(f"no {kind} has {text!r}")


async def status(story, part):
    return (await story.world.live(story.part("one", part)))["status"]


@pytest.mark.parametrize("outage", OUTAGES)
@story_test
async def test_creation_and_rotation_recover_within_two_minutes_of_an_outage(story, outage):
    begin_outage(story, outage)
    await story.order(story.part("two", "project"))
    await story.grace_ends()
    await story.both_are_rotated()
    await outage_lasts(story)
    await two_minutes_pass(story)
    assert ready(await story.world.live(story.part("two", "project")))
    assert (await status(story, "user"))["passwordGeneration"] == 2
    assert (await status(story, "credential"))["credentialGeneration"] == 2
    assert len(story.keystone.list("ApplicationCredential", {"userID": (await status(story, "user"))["userID"]})) == 1


@pytest.mark.parametrize("outage", OUTAGES)
@story_test
async def test_deletion_recovers_within_two_minutes_of_an_outage(story, outage):
    begin_outage(story, outage)
    await story.delete("one")
    await outage_lasts(story)
    await story.turns(2, 31)
    await story.turns(40, 1)
    await story.nothing_is_left()


@story_test
async def test_resync_ends_korcs_backoff_at_once(story):
    user = story.part("one", "user")
    begin_outage(story, "refused connections")
    await story.is_rotated("user")
    await outage_lasts(story)
    await story.turns(5, 1)
    assert (await status(story, "user"))["passwordGeneration"] == 1

    await story.world.reconcile(user, resync=True)
    await story.turns(5, 1)
    assert (await status(story, "user"))["passwordGeneration"] == 2


@story_test
async def test_poll_notices_when_korc_is_due_for_a_retry_and_stops_fast_retries_after_hours(story):
    user = story.part("one", "user")

    async def check():
        inputs = await story.world.inputs(user)
        result = await story.world.steps.check(inputs)
        return result.outcome.retried, result.due

    begin_outage(story, "refused connections")
    await story.is_rotated("user")
    await story.turns(3, 1)
    assert await check() == (True, False)
    await asyncio.sleep(60)
    assert await check() == (True, True)
    await asyncio.sleep(5 * 3600)
    assert await check() == (False, True)


@story_test
async def test_refused_admin_login_is_retried_only_after_the_plane_has_logged_in_again(story):
    project = story.part("two", "project")
    story.keystone.lockout_after = 100
    await story.admin_password_changes()
    story.korc.restart()
    await story.order(project)
    await story.turns(5, 1)
    await story.turns(1, 700)
    await story.turns(1, 1)
    attempts = story.keystone.wrong_passwords.total()
    await story.turns(2, 100)
    await story.world.reconcile(project, resync=True)
    await story.turns(2, 1)
    assert story.keystone.wrong_passwords.total() == attempts > 0

    story.keystone.rows[story.keystone.id_of("User", "admin")].secret = ADMIN_PASSWORD["password"]
    await story.world.credential(True)
    await story.turns(4, 1)
    assert ready(await story.world.live(project))


@story_test
async def test_waking_korc_does_not_reenable_a_user_that_the_administrator_disabled(story):
    """The outage begins between the import and K-ORC's write, so K-ORC is failing on the User itself."""
    user = story.part("one", "user")
    await story.is_rotated("user")
    await until_written(story, KORC_USER, "password-v2")
    begin_outage(story, "a gateway's 503")
    await outage_lasts(story)
    assert "503" in (await reported(story, user))[1]

    story.keystone.rows[(await status(story, "user"))["userID"]].fields["enabled"] = False
    story.disabled.add((await status(story, "user"))["userID"])
    await two_minutes_pass(story)
    assert "is disabled in Keystone" in (await reported(story, user))[1]


@pytest.mark.parametrize("disabled", [False, True])
@in_memory(Entries)
async def test_endpoint_edit_recovers_after_an_outage_without_reenabling_the_endpoint(story, disabled):
    await story.is_placed("one")
    await story.turns(10, 1)
    await story.edit(story.one, endpoints=endpoints("public", host="moved.example.org"))
    await until_written(story, KORC_ENDPOINT, "moved.example.org")
    begin_outage(story, "a gateway's 503")
    await outage_lasts(story)
    (endpoint,) = story.rows("Endpoint")
    endpoint["enabled"] = not disabled
    await two_minutes_pass(story)
    (endpoint,) = story.rows("Endpoint")
    assert (endpoint["url"], endpoint["enabled"]) == ("https://moved.example.org/public", not disabled)
    assert ready(await story.find("one")) is not disabled


async def korc_loses_its_status(story):
    story.korc.loses_status = True
    await story.korc.turn()
    story.korc.loses_status = False


async def wake_ups(story):
    users = (await story.admin.list(KORC_USER, story.plane))["items"]
    return sum(int(user["metadata"].get("annotations", {}).get(WAKE_UPS.count_key, 0)) for user in users)


@pytest.mark.parametrize("child", ["password-v2", "'enabled': False"])
@story_test
async def test_update_recovers_after_korc_has_lost_its_status(story, child):
    if "enabled" in child:
        await story.user_is_disabled()
    await story.is_rotated("user")
    await until_written(story, KORC_USER, child)
    await korc_loses_its_status(story)
    await story.turns(2, 55)
    assert await wake_ups(story) == 0
    await two_minutes_pass(story)
    expected = "is disabled in Keystone" if "enabled" in child else "'passwordGeneration': 2"
    assert expected in str(await status(story, "user"))


@pytest.mark.parametrize("turns", range(1, 7))
@story_test
async def test_creation_and_deletion_recover_after_korc_has_lost_its_status(story, turns):
    project = story.part("two", "project")
    await story.order(project)
    await story.delete("one")
    await story.turns(turns, 1)
    await korc_loses_its_status(story)
    await story.turns(2, 61)
    await story.turns(40, 1)
    assert ready(await story.world.live(project))
    assert await story.world.find(story.part("one", "user")) is None


@story_test
async def test_stopped_korc_is_woken_only_once(story):
    await story.is_rotated("user")
    await until_written(story, KORC_USER, "password-v2")
    reconcile = story.korc._reconcile

    async def only_imports(live):
        if "import" in live["spec"]:
            await reconcile(live)

    story.korc._reconcile = only_imports
    for _ in range(4):
        await story.turns(1, 300)
        await story.turns(5, 1)
    assert await wake_ups(story) == 1


@pytest.mark.parametrize("has_stopped", [False, True])
@story_test
async def test_earlier_wake_up_does_not_prevent_the_recovery_from_a_lost_status(story, has_stopped):
    await story.is_rotated("user")
    await until_written(story, KORC_USER, "password-v2")
    await korc_loses_its_status(story)
    await story.turns(3, 61)
    await two_minutes_pass(story)
    await story.grace_ends()
    await story.is_rotated("user")
    await until_written(story, KORC_USER, "password-v3")
    if has_stopped:
        users = (await story.admin.list(KORC_USER, story.plane))["items"]
        (user,) = (each for each in users if "resource" in each["spec"])
        retry = force_korc_retry(parse_child(KORC_USER, user), datetime.now(UTC))
        await story.admin.patch(KORC_USER, story.plane, retry.name, {"metadata": retry.body["metadata"]})
        await story.admin.patch(KORC_USER, story.plane, retry.name, {"status": retry.body["status"]}, sub="status")
    await korc_loses_its_status(story)
    await story.turns(3, 61)
    await two_minutes_pass(story)
    assert ((await status(story, "user"))["passwordGeneration"], await wake_ups(story)) == (3, 2)
