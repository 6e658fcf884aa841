"""A rotation never costs a working login, and one that cannot happen is reported."""

import asyncio
from datetime import UTC, datetime, timedelta

import pytest

from activities.api.kubernetes.kinds import KORC_APPLICATION_CREDENTIAL, KORC_PROJECT, SECRET
from activities.clients.errors import ClusterError
from activities.keystone.deletion.choice_of_login import LOGIN
from tests.support.fakes.keystone import SOMEBODY
from tests.support.stories.rotation import KINDS, account, generation, holder, logs_in, rotate
from tests.support.stories.story import ready
from tests.support.stories.tenants import reported, story_test
from tests.support.tenants import prefix


async def messages(story, ref):
    return " ".join(each["message"] for each in (await story.world.conditions(ref)).values())


# -- refusals ---------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("kind", KINDS)
@story_test
async def test_a_renamed_project_stops_no_rotation(story, kind):
    ref, _ = await holder(story, kind)
    story.keystone.rows[(await logs_in(story, ref)).project].fields["name"] = "renamed"
    await rotate(story, ref)
    await story.turns(8)
    assert await generation(story, ref) == 2
    assert await logs_in(story, ref)


@pytest.mark.parametrize("kind", KINDS)
@story_test
async def test_rotation_refused_by_keystone_is_reported_after_three_minutes_and_recovers(story, kind):
    ref, _ = await holder(story, kind)
    story.keystone.credential_limit = 1
    await rotate(story, ref)
    await story.turns(6)
    assert ready(await story.world.live(ref))
    await story.turns(4, 40)
    reason, message = await reported(story, ref)
    assert (reason.endswith("Failed"), "Maximum of 1" in message, "works until" in message) == (True, True, True)
    assert await logs_in(story, ref)

    story.keystone.credential_limit = None
    await story.turns(8, 30)  # K-ORC's pause is as long as the refusal has lasted
    assert ready(await story.world.live(ref))
    assert await generation(story, ref) == 2


@pytest.mark.parametrize("due", [False, True], ids=["requested", "one grace period before the expiry"])
@story_test
async def test_rotation_delayed_by_an_outage_fails_the_order_only_near_the_credentials_expiry(story, due):
    ref = story.part("one", "credential")
    await story.edit(story.part("one", "user"), rotation={"interval": "0s"})
    story.keystone.up = False
    await (story.turns(1, 720 * 3600) if due else rotate(story, ref))
    await story.turns(4)
    assert ready(await story.world.live(ref))
    await story.turns(4, 60)
    assert (await reported(story, ref))[0] == ("CredentialFailed" if due else "AllReady")


@story_test
async def test_orders_go_on_with_the_current_password_while_keystone_refuses_the_next(story):
    user, credential = story.part("one", "user"), story.part("one", "credential")
    story.keystone.passwords_refused = True
    await story.is_rotated("user")
    await story.turns(24)
    assert (await reported(story, user))[0] == "RotationRefused"
    await story.is_rotated("credential")
    await story.turns(8)
    assert ready(await story.world.live(story.part("one", "role")))
    assert (await generation(story, credential), (await reported(story, credential))[0]) == (2, "AllReady")
    assert await logs_in(story, user)


# -- revoke request ----------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("head_start", range(3))
@pytest.mark.parametrize("first", ["user", "credential"])
@story_test
async def test_password_and_credential_rotations_never_send_a_wrong_password(story, first, head_start):
    story.korc.restart()
    story.korc.stalled = {"ApplicationCredential"}
    await story.is_rotated(first)
    await story.turns(head_start, 1)
    await story.is_rotated("user" if first == "credential" else "credential")
    for _ in range(12):  # K-ORC's controller of credentials is late, and acts just after the password has changed
        if (await logs_in(story, story.part("one", "user"))) is None:
            break
        await story.turns(1, 1)
        await story.others_act()
    story.korc.stalled = set()
    await story.turns(12, 1)
    assert +story.keystone.wrong_passwords == {}
    assert await generation(story, story.part("one", "credential")) == 2


async def leave_work_for_korc(story, work):
    """Rotates the credential until K-ORC has this work to do as the user."""
    ref = story.part("one", "credential")
    kind, suffix = {
        "creation": (KORC_APPLICATION_CREDENTIAL, "credential-v2"),
        "revocation": (KORC_PROJECT, "credential-v1-probe"),
    }[work]
    await story.grace_ends()
    await story.is_rotated("credential")
    while not await story.admin.get(kind, story.plane, prefix(ref) + suffix):
        await story.others_act()
        await story.world.reconcile(ref)
    await story.korc.turn([KORC_PROJECT])


async def has_next_password(story):
    return bool(await story.admin.get(SECRET, story.plane, prefix(story.part("one", "user")) + "password-v2"))


@pytest.mark.parametrize("work", ["creation", "revocation"])
@story_test
async def test_password_is_rotated_after_korc_has_finished_its_work_as_the_user(story, work):
    await leave_work_for_korc(story, work)
    await story.is_rotated("user")
    rotation = asyncio.create_task(story.world.reconcile(story.part("one", "user")))
    await asyncio.sleep(3)
    assert not await has_next_password(story)
    for _ in range(8):
        await story.korc.turn()
        await story.world.reconcile(story.part("one", "credential"))
    await asyncio.sleep(1)
    assert await has_next_password(story)
    await rotation
    await story.turns(12, 1)
    assert +story.keystone.wrong_passwords == {}
    assert await generation(story, story.part("one", "credential")) == 2


@pytest.mark.parametrize("login", ["withdrawn", "of the admin"])
@story_test
async def test_password_rotation_does_not_wait_for_work_that_korc_cannot_do_as_the_user(story, login):
    await leave_work_for_korc(story, "creation")
    await story.is_rotated("user")
    credential = story.part("one", "credential")
    if login == "withdrawn":
        await story.world.reconcile(credential)
        await story.korc.turn()
    else:
        admin = {"spec": {"cloudCredentialsRef": {"secretName": "admin"}}}
        await story.admin.patch(KORC_APPLICATION_CREDENTIAL, story.plane, prefix(credential) + "credential-v2", admin)
    rotation = asyncio.create_task(story.world.reconcile(story.part("one", "user")))
    await asyncio.sleep(1)
    assert await has_next_password(story)
    await rotation


@pytest.mark.parametrize("obstacle", ["stalled", "unlisted"])
@story_test
async def test_password_is_rotated_although_korc_does_not_finish_its_work_as_the_user(story, obstacle):
    await leave_work_for_korc(story, "creation")
    await story.is_rotated("user")
    if obstacle == "unlisted":
        story.admin.lacks.add(KORC_APPLICATION_CREDENTIAL)
    await story.world.reconcile(story.part("one", "user"))
    assert await has_next_password(story)
    login = await story.admin.get(SECRET, story.plane, prefix(story.part("one", "credential")) + LOGIN)
    assert "clouds.yaml" not in login["data"], "K-ORC would send the old password when it resumes"
    story.admin.lacks.clear()
    await story.turns(16, 1)
    assert (+story.keystone.wrong_passwords, await generation(story, story.part("one", "credential"))) == ({}, 2)


@story_test
async def test_rotations_that_are_due_together_after_a_pause_both_happen(story):
    await story.pause("one")
    await story.turns(1, 721 * 3600)
    await story.go_on("one")
    await story.turns(16, 1)
    assert +story.keystone.wrong_passwords == {}
    assert (await story.world.live(story.part("one", "user")))["status"]["passwordGeneration"] == 2
    assert await generation(story, story.part("one", "credential")) == 2


@pytest.mark.parametrize("cached", [False, True], ids=["first login", "cached token"])
@pytest.mark.parametrize("kind", KINDS)
@story_test
async def test_a_refused_password_is_not_tried_again_until_it_has_changed(story, kind, cached):
    ref, user = await holder(story, kind)
    story.keystone.rows[user].secret, story.changed = "set by an administrator", True
    if not cached:
        story.korc.restart()
    await rotate(story, ref)
    await story.turns(30, 30)
    assert story.keystone.wrong_passwords[user] == (2 if cached else 1), "with a token, K-ORC lists and then creates"
    assert "could lock the user out" in (await reported(story, ref))[1]

    await (rotate(story, ref) if kind == "service" else rotate(story, story.part("one", "user"), 1))
    await story.turns(20)
    assert ready(await story.world.live(ref))
    assert await generation(story, ref) == 2
    assert not [name for _, _, name in story.admin.objects if name.endswith("-probe")]


@pytest.mark.parametrize("noun", ["user", "project"])
@pytest.mark.parametrize("kind", KINDS)
@story_test
async def test_rotation_blocked_by_a_disabled_resource_resumes_once_it_is_enabled(story, kind, noun):
    ref, _ = await holder(story, kind)
    row = story.keystone.rows[getattr(await logs_in(story, ref), noun)]
    row.fields["enabled"] = False
    await rotate(story, ref)
    await story.turns(12)
    assert f"because the {noun} is disabled" in (await reported(story, ref))[1]
    row.fields["enabled"] = True
    await story.turns(16)
    assert ready(await story.world.live(ref))
    assert await generation(story, ref) == 2


# -- expiry -----------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("kind", ["user", "Password", "ApplicationCredential"])
@story_test
async def test_a_password_is_replaced_before_keystone_lets_it_expire(story, kind):
    story.keystone.password_life = timedelta(days=5)
    ref = story.part("two", "user") if kind == "user" else story.service
    await story.order(ref, **({} if kind == "user" else {"account": account(kind)}))
    await story.turns(20, 1)
    user = story.keystone.rows[story.keystone.id_of("User", ref.name)]
    passwords = set()
    for _ in range(24):
        await story.turns(1, 12 * 3600)
        await story.turns(10, 1)
        assert datetime.fromisoformat(user.fields["passwordExpiresAt"]) > datetime.now(UTC)
        assert ready(await story.world.live(ref))
        passwords.add(user.secret)
    assert len(passwords) in (3, 4)


@story_test
async def test_a_password_that_expires_as_it_is_set_is_not_replaced_again_and_again(story):
    story.keystone.password_life = timedelta()
    await story.order(ref := story.part("two", "user"))
    await story.turns(30)
    assert (await story.world.live(ref))["status"]["passwordGeneration"] == 1
    assert "--ignore-change-password-upon-first-use" in (await reported(story, ref))[1]


# -- the delivery -----------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("kind", ["user", "service"])
@story_test
async def test_a_scheduled_rotation_waits_for_an_immutable_secret_to_go(story, kind):
    ref = story.part("one", "user") if kind == "user" else story.service
    await story.order(story.service, account=account())
    await story.turns(16, 1)
    before, name = await story.auth(ref), f"{ref.name}-credentials"
    secret = await story.admin.patch(SECRET, ref.namespace, name, {"immutable": True})
    await story.turns(1, 721 * 3600)
    await story.turns(12)
    assert await logs_in(story, ref)
    assert ready(await story.world.live(ref))
    assert "is immutable" in await messages(story, ref)

    await story.admin.delete(SECRET, ref.namespace, name, secret["metadata"]["uid"])
    await story.turns(16)
    assert await story.auth(ref) != before
    assert await logs_in(story, ref)


@story_test
async def test_a_scheduled_rotation_waits_for_a_policy_that_forbids_the_delivery(story):
    ref, request = story.part("one", "user"), story.admin._request

    async def with_policy(method, kind, namespace, name=None, **more):
        if (method, name) == ("PATCH", "one-user-credentials"):
            raise ClusterError("patching", 403, "Forbidden", "the policy frozen-secrets denies it")
        return await request(method, kind, namespace, name, **more)

    story.admin._request = with_policy
    await story.turns(1, 721 * 3600)
    await story.turns(12)
    assert await logs_in(story, ref)
    assert "frozen-secrets" in await messages(story, ref)


@story_test
async def test_a_requested_rotation_does_not_wait_for_an_immutable_secret(story):
    ref = story.part("one", "user")
    await story.admin.patch(SECRET, ref.namespace, "one-user-credentials", {"immutable": True})
    await story.is_rotated("user")
    await story.turns(10)
    assert await logs_in(story, ref) is None
    reason, message = await reported(story, ref)
    assert (reason, "is immutable" in message) == ("DeliveryRefused", True)


# -- restores ---------------------------------------------------------------------------------------------------------


def secrets_in_keystone(story, user):
    return {story.keystone.rows[id_].secret for id_ in story.keystone.list("ApplicationCredential", {"userID": user})}


@pytest.mark.parametrize("status", [False, True], ids=["without status", "with status"])
@pytest.mark.parametrize("kind", KINDS)
@story_test
async def test_restore_without_the_command_issues_a_new_credential_and_names_the_orphaned_one(story, kind, status):
    ref, user = await holder(story, kind, gracePeriod="0s")
    revoked = (await story.auth(ref))["application_credential_secret"]
    await story.backup_is_made()
    await rotate(story, ref)
    await story.turns(20)
    (orphaned,) = story.keystone.list("ApplicationCredential", {"name": f"{prefix(ref)}credential-v2"})
    await story.lose_and_restore([ref], status=status)
    await story.turns(40)
    assert ready(await story.world.live(ref))
    assert await generation(story, ref) == 3
    assert await logs_in(story, ref)
    assert revoked not in secrets_in_keystone(story, user)
    assert f"such as {prefix(ref)}credential-v2" in await messages(story, ref)

    story.keystone.remove(orphaned)
    await story.delete_order(ref)
    await story.turns(30)
    assert await story.world.find(ref) is None
    assert not [name for _, _, name in story.admin.objects if name.startswith(prefix(ref))]


@pytest.mark.parametrize("status", [False, True], ids=["without status", "with status"])
@story_test
async def test_a_restored_credential_that_clients_still_use_gets_its_grace_period(story, status):
    ref = story.part("one", "credential")
    before = await story.auth(ref)
    await story.lose_and_restore([ref], status=status)
    await story.turns(20)
    assert await story.auth(ref) != before
    assert story.keystone.token_for(before)
    await story.turns(1, 24 * 3600)
    await story.turns(20)
    assert story.keystone.names("ApplicationCredential") == [f"{prefix(ref)}credential-v2"]


@story_test
async def test_a_secret_that_was_revoked_gets_no_grace_period_after_a_restore(story):
    ref, user = await holder(story, "credential")
    revoked = (await story.auth(ref))["application_credential_secret"]
    story.keystone.remove((await story.auth(ref))["application_credential_id"])
    await story.lose_and_restore([ref], status=False)
    await story.turns(20)
    assert revoked not in secrets_in_keystone(story, user)
    assert await logs_in(story, ref)


@story_test
async def test_generation_whose_name_is_taken_is_skipped_and_the_foreign_credential_stays(story):
    ref, user = await holder(story, "credential")
    theirs = story.keystone.create(
        "ApplicationCredential", {"name": f"{prefix(ref)}credential-v2", "userID": user}, SOMEBODY
    )
    await story.turns(1, 720 * 3600)
    await story.turns(30)
    assert await generation(story, ref) == 3
    assert theirs in story.keystone.rows


@pytest.mark.parametrize("status", [False, True], ids=["without status", "with status"])
@story_test
async def test_orders_that_are_deleted_right_after_a_restore_leave_nothing(story, status):
    await story.lose_and_restore(story.refs("one"), status=status)
    await story.delete("one")
    await story.turns(40)
    await story.nothing_is_left()
