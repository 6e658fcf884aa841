"""A user's login that Keystone refuses while an application credential has to be made."""

from datetime import UTC, datetime, timedelta

import pytest

from activities.api.kubernetes.kinds import SECRET
from tests.support.stories.story import ready
from tests.support.stories.tenants import reported, story_test
from tests.support.tenants import prefix

HOUR = 3600


def credential(story):
    return story.part("one", "credential")


async def generation(story):
    return (await story.world.live(credential(story)))["status"]["credentialGeneration"]


async def rotation_is_refused(story):
    story.korc.restart()
    await story.is_rotated("credential")
    await story.turns(8, 1)
    reason, message = await reported(story, credential(story))
    assert (reason, "locked out" in message) == ("CredentialFailed", True)
    return message


def change_password_by_hand(story):
    user = story.keystone.id_of("User", "one-user")
    story.changed = True
    story.keystone.lockout_after = 0
    story.keystone.rows[user].secret = "set by an administrator"
    return lambda: story.keystone.wrong_passwords[user]


@pytest.mark.parametrize(("grace", "pause"), [("24h", 6 * HOUR), ("0s", 60)])
@story_test
async def test_login_is_tried_again_after_a_quarter_of_the_grace_period_and_at_least_a_minute(story, grace, pause):
    await story.edit(credential(story), rotation={"gracePeriod": grace})
    story.lock_out("one-user", 45)
    began = datetime.now(UTC)
    message = await rotation_is_refused(story)
    next_try = story.world.verdicts[credential(story)][0].until
    assert f"retries at {next_try:%FT%TZ}" in message
    assert began + timedelta(seconds=pause - 1) <= next_try <= datetime.now(UTC) + timedelta(seconds=pause)
    await story.turns(1, pause)
    await story.turns(8)
    assert (await generation(story), ready(await story.world.live(credential(story)))) == (2, True)


@story_test
async def test_wrong_password_is_tried_three_more_times_and_once_for_each_resync(story):
    logins = change_password_by_hand(story)
    await rotation_is_refused(story)
    await story.is_resynced()
    await story.turns(8)
    assert logins() == 2
    await story.turns(60, HOUR)
    assert logins() == 5
    _, message = await reported(story, credential(story))
    assert f"only when you run `c5c3-orders resync {credential(story).workflow_id}`" in message
    assert f"`c5c3-orders rotate {story.part('one', 'user').workflow_id}`" in message
    await story.is_resynced()
    await story.turns(20, HOUR)
    assert logins() == 6


@story_test
async def test_resync_tries_once_although_the_refusal_comes_within_its_step(story):
    logins = change_password_by_hand(story)
    await rotation_is_refused(story)
    async with story.korc.playing():
        await story.world.reconcile(credential(story), resync=True)
    assert logins() == 2


@story_test
async def test_success_clears_the_count(story):
    await story.grace_ends()
    for wanted in range(2, 7):
        story.lock_out("one-user", 45)
        await rotation_is_refused(story)
        await story.turns(20)
        assert await generation(story) == wanted


@story_test
async def test_new_password_clears_the_count(story):
    story.lock_out("one-user", 100 * HOUR)
    await rotation_is_refused(story)
    await story.turns(40, HOUR)
    await story.is_rotated("user")
    await story.turns(16)
    assert "The operator retries at" in (await reported(story, credential(story)))[1]


@story_test
async def test_refusal_that_0_4_0_has_recorded_is_tried_again_at_once(story):
    story.lock_out("one-user", 45)
    await rotation_is_refused(story)
    await story.turns(1, 60)
    undated = {"metadata": {"annotations": {"c5c3.io/refused-at": None}}}
    await story.admin.patch(SECRET, story.plane, f"{prefix(credential(story))}mint-cloud", undated)
    await story.turns(8)
    assert await generation(story) == 2


@story_test
async def test_late_credential_does_not_wait_for_the_grace_period_of_an_expired_one(story):
    story.lock_out("one-user", 60 * 24 * HOUR)
    await story.turns(1, 30 * 24 * HOUR)
    story.korc.restart()
    await story.turns(20)  # the second generation is refused. It expires on day 61
    await story.turns(1, 30.5 * 24 * HOUR)
    await story.turns(40)
    assert await generation(story) == 3
    assert story._token(await story.auth(credential(story)))
