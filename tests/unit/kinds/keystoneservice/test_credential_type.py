"""After a change of `credentialType`, the previous credential ends with its grace period, or with `rotate --now`."""

import asyncio
from datetime import UTC, datetime, timedelta

import pytest

from activities.api.kubernetes.kinds import KEYSTONE_SERVICE, KORC_APPLICATION_CREDENTIAL, SECRET
from activities.api.planes.controlplane import PAUSED
from activities.keystone.logins.condition import leftovers_remark_in
from activities.keystone.logins.passwords import HIDDEN
from activities.kinds.keystoneservice.kind import KIND
from tests.support.stories.first_order import lose
from tests.support.stories.leaks import live, rotate_now
from tests.support.stories.revoke_requests import Revoked
from tests.support.stories.rotation import account, rotate
from tests.support.stories.story import ready
from tests.support.stories.tenants import reported, story_test
from tests.support.tenants import prefix
from worker.cli.cluster.orders import order_of
from worker.cli.consumers import deadline_of, replaced_at

HOUR = 3600
PASSWORD, CREDENTIAL = "Password", "ApplicationCredential"


async def placed(story, type_, **rotation):
    """Places the service with a grace period of ten hours, and returns its credential."""
    await story.order(story.service, account=account(type_, **{"mode": "Manual", "gracePeriod": "10h", **rotation}))
    await story.turns(20, 1)
    return await working(story)


async def switched(story, type_):
    await story.edit(story.service, account={"credentialType": type_})
    await story.turns(12, 1)
    return await working(story)


async def working(story):
    assert ready(await story.world.live(story.service)), await reported(story, story.service)
    auth = await story.auth(story.service)
    assert story._token(auth)
    return auth


async def after(story, hours):
    await story.turns(1, hours * HOUR)
    await story.turns(12, 1)


async def status(story):
    return (await story.world.live(story.service))["status"]["account"]


async def as_left_by_0_9(story):
    """Removes what release 0.9.0 did not record."""
    generation = (await status(story))["passwordGeneration"]
    name = f"{prefix(story.service)}password-v{generation}"
    await story.admin.patch(SECRET, story.plane, name, {"metadata": {"annotations": {HIDDEN: None}}})
    await set_status(story, previousPasswordGeneration=None, previousPasswordDeleteAt=None)


async def set_status(story, **fields):
    await story.admin.patch(KEYSTONE_SERVICE, story.tenant, "billing", {"status": {"account": fields}}, sub="status")


async def revoked_now(story, *older):
    """Runs `rotate --now`. No status may confirm it while one of the `older` credentials works."""
    leaked = await rotate_now(story, story.service)
    for _ in range(30):
        await story.turns(1, 1)
        if (await live(story, story.service)).revoked_generation >= leaked:
            assert not any(map(story._token, older))
            return True
    return False


@pytest.mark.parametrize(("first", "second"), [(PASSWORD, CREDENTIAL), (CREDENTIAL, PASSWORD)])
@story_test
async def test_previous_credential_ends_with_the_grace_period(story, first, second):
    previous = await placed(story, first)
    current = await switched(story, second)
    await after(story, 9.9)
    assert story._token(previous)
    await after(story, 0.1)
    assert not story._token(previous)
    assert await working(story) == current

    settled = await status(story)
    assert not {"previousPasswordGeneration", "previousPasswordDeleteAt"} & settled.keys()
    await after(story, 30)
    assert await status(story) == settled


@pytest.mark.parametrize("switches", [1, 2, 3])
@pytest.mark.parametrize("first", [PASSWORD, CREDENTIAL])
@story_test
async def test_rotate_now_ends_every_credential_that_was_delivered(story, first, switches):
    older, type_ = [await placed(story, first)], first
    for _ in range(switches):
        type_ = PASSWORD if type_ == CREDENTIAL else CREDENTIAL
        older.append(await switched(story, type_))
    assert await revoked_now(story, *older)
    await story.turns(8, 1)
    await working(story)


@story_test
async def test_status_shows_the_end_of_the_grace_period_with_the_delivery(story):
    await placed(story, PASSWORD)
    await story.edit(story.service, account={"credentialType": CREDENTIAL})
    while "password" in await story.auth(story.service) or not ready(await story.world.live(story.service)):
        await story.turns(1, 1)
    order = await story.world.live(story.service)
    text = order["status"]["account"]["previousPasswordDeleteAt"]
    end = datetime.fromisoformat(text)
    assert abs(end - datetime.now(UTC) - timedelta(hours=10)) < timedelta(minutes=1)
    assert f"revoked at {text}" in (await story.world.conditions(story.service))["AccountReady"]["message"]
    assert text in KIND.rotation.next_rotation(order["spec"], order["status"]).dates


def test_explain_and_doctor_give_a_workload_with_the_previous_password_until_the_end_of_its_grace_period():
    first = {"credentialID": "a", "credentialGeneration": 1, "lastRotation": "2025-01-01T00:00:00Z"}
    body = {
        "metadata": {
            "name": "billing",
            "namespace": "team-a",
            "creationTimestamp": "2020-01-01T00:00:00Z",
        },
        "spec": {"account": account(CREDENTIAL)},
        "status": {
            "observedGeneration": 2,
            "account": {"previousPasswordDeleteAt": "2999-01-01T00:00:00Z", "applicationCredential": first},
        },
    }
    order = order_of(KEYSTONE_SERVICE, "", body)
    assert (replaced_at(order).year, deadline_of(order, KIND, datetime.now(UTC)).at.year) == (2025, 2999)


@story_test
async def test_grace_period_starts_only_once_the_secret_has_an_application_credential(story):
    password = await placed(story, PASSWORD)
    story.registered.eso.sealed = "sealed"
    await story.edit(story.service, account={"credentialType": CREDENTIAL})
    await story.turns(12, 1)
    await after(story, 20)
    story.registered.eso.sealed = ""
    await after(story, 1)
    await after(story, 9)
    assert await working(story) != password
    assert story._token(password)
    await after(story, 1)
    assert not story._token(password)


@story_test
async def test_rotate_now_is_confirmed_only_after_a_delayed_delivery_and_the_end_of_the_password(story):
    password = await placed(story, PASSWORD)
    story.registered.eso.sealed = "sealed"
    await story.edit(story.service, account={"credentialType": CREDENTIAL})
    await story.turns(12, 1)
    assert not await revoked_now(story, password)
    story.registered.eso.sealed = ""
    await story.turns(20)
    assert (await live(story, story.service)).revoked_generation == 1
    assert not story._token(password)


@story_test
async def test_switching_back_keeps_the_password_and_the_next_switch_gets_a_whole_grace_period(story):
    password = await placed(story, PASSWORD)
    await switched(story, CREDENTIAL)
    await after(story, 9)
    assert await switched(story, PASSWORD) == password
    await after(story, 2)
    assert await working(story) == password
    await switched(story, CREDENTIAL)
    await after(story, 9)
    assert story._token(password)
    await after(story, 1)
    assert not story._token(password)
    assert await switched(story, PASSWORD) != password


@story_test
async def test_only_a_shorter_grace_period_applies_to_the_running_one(story):
    password = await placed(story, PASSWORD)
    await switched(story, CREDENTIAL)
    end = (await status(story))["previousPasswordDeleteAt"]
    await story.edit(story.service, account={"rotation": {"gracePeriod": "20h"}})
    await story.turns(3)
    assert (await status(story))["previousPasswordDeleteAt"] == end
    await story.edit(story.service, account={"rotation": {"gracePeriod": "0s"}})
    await story.turns(12)
    assert not story._token(password)


@pytest.mark.parametrize("turns", [0, 1, 2, 3, 4])
@story_test
async def test_switch_during_a_password_rotation_ends_both_passwords(story, turns):
    await placed(story, PASSWORD)
    await rotate(story, story.service, 1)
    await story.turns(turns, 1)
    await story.edit(story.service, account={"credentialType": CREDENTIAL})
    await story.turns(25, 1)
    await after(story, 10)
    await working(story)
    passwords = [auth for (ref, _), auth in story.delivered.items() if ref == story.service and "password" in auth]
    assert not any(map(story._token, passwords))


@story_test
async def test_scheduled_rotations_go_on_while_the_previous_password_ends(story):
    password = await placed(story, PASSWORD, mode="Scheduled", interval="11h")
    await after(story, 10)
    seen = [await switched(story, CREDENTIAL)]
    await after(story, 9)
    assert story._token(password), "the password's former schedule must not shorten its grace period"
    for _ in range(3):
        await after(story, 2 if len(seen) == 1 else 11)
        seen.append(await working(story))
    assert [bool(story._token(auth)) for auth in (password, *seen)] == [False, False, False, True, True]
    assert (await status(story))["passwordGeneration"] == 2


@story_test
async def test_paused_order_keeps_the_previous_password_until_it_resumes(story):
    password = await placed(story, PASSWORD)
    await switched(story, CREDENTIAL)
    await story.world.annotate(story.service, PAUSED, "true")
    await after(story, 11)
    assert story._token(password)
    assert all(verdict.status and verdict.until is None for verdict in story.world.verdicts[story.service])
    await story.world.annotate(story.service, PAUSED, None)
    await story.turns(12, 1)
    assert not story._token(password)


@story_test
async def test_missing_role_delays_neither_the_end_of_the_password_nor_a_deletion(story):
    password = await placed(story, PASSWORD)
    await switched(story, CREDENTIAL)
    await story.edit(story.service, account={"roles": ["member", "missing"]})
    await story.turns(8, 1)
    await after(story, 10)
    assert not ready(await story.world.live(story.service))
    assert not story._token(password)

    story.korc.restart()  # it forgets its tokens
    story.keystone.wrong_passwords.clear()
    await story.delete_order(story.service)
    await story.rests()
    assert await story.world.find(story.service) is None


@story_test
async def test_retired_credential_is_deleted_with_the_rotated_password(story):
    credential = await placed(story, CREDENTIAL)
    await switched(story, PASSWORD)
    await rotate(story, story.service, 1)
    await story.turns(14, 1)
    story.korc.restart()  # it forgets its tokens
    await after(story, 10)  # every turn checks that K-ORC sends no outdated password
    assert not story._token(credential)


@story_test
async def test_password_that_was_never_delivered_survives_edits_and_rotations(story):
    credential = await placed(story, CREDENTIAL)
    for hours in (9, 8, 7):
        await story.edit(story.service, account={"rotation": {"gracePeriod": f"{hours}h"}})
        await story.turns(2)
    assert await revoked_now(story, credential)
    await after(story, 20)
    assert (await status(story))["passwordGeneration"] == 1


@story_test
async def test_undo_of_a_revocation_leaves_no_previous_password(story):
    password = await placed(story, PASSWORD)
    await switched(story, CREDENTIAL)
    revoke_request = Revoked(story)
    await revoke_request.take()
    await revoke_request.undo()
    await after(story, 20)
    await working(story)
    assert not story._token(password)
    assert (await status(story))["passwordGeneration"] == 2


@pytest.mark.parametrize("is_reported", [True, False])
@story_test
async def test_password_of_an_undo_ends_too_once_it_was_delivered(story, is_reported):
    await placed(story, PASSWORD)
    revoke_request = Revoked(story)
    await revoke_request.take()
    await revoke_request.undo()
    password = await working(story)
    await story.edit(story.service, account={"credentialType": CREDENTIAL})
    if not is_reported:
        await set_status(story, passwordGeneration=1)
    await story.turns(12, 1)
    if is_reported:
        await as_left_by_0_9(story)
        await story.turns(1)
    await after(story, 10)
    assert not story._token(password)


@story_test
async def test_account_without_a_schedule_names_a_credential_whose_korc_object_is_lost(story):
    lost = await placed(story, CREDENTIAL)
    await lose(story, KORC_APPLICATION_CREDENTIAL)
    await story.turns(14, 1)
    assert story._token(lost)
    message = (await story.world.conditions(story.service))["AccountReady"]["message"]
    assert f"{prefix(story.service)}credential-v1" in leftovers_remark_in(message)


@pytest.mark.parametrize("first", [PASSWORD, CREDENTIAL])
@story_test
async def test_upgrade_gives_a_switched_account_one_grace_period(story, first):
    await placed(story, first)
    password = await switched(story, PASSWORD)
    await switched(story, CREDENTIAL)
    await after(story, 9)
    await as_left_by_0_9(story)
    await story.turns(1)
    await after(story, 9)
    assert story._token(password)
    await after(story, 1)
    assert not story._token(password)


@story_test
async def test_upgrade_keeps_the_password_of_an_account_that_never_delivered_it(story):
    await placed(story, CREDENTIAL)
    await as_left_by_0_9(story)
    await story.turns(1)
    await story.edit(story.service, account={"rotation": {"gracePeriod": "0s"}})
    await after(story, 20)
    assert (await status(story))["passwordGeneration"] == 1


@pytest.mark.parametrize("loses", ["its status", "its Secret"])
@story_test
async def test_order_that_was_recreated_with_another_type_ends_the_password_in_its_secret(story, loses):
    password = await placed(story, PASSWORD)
    await story.backup_is_made()
    await story.lose_and_restore([story.service], status=False)
    await story.strip(story.service)
    await asyncio.sleep(60)
    await story.order(story.service, account=account(CREDENTIAL, mode="Manual", gracePeriod="10h"))
    await story.turns(25, 1)
    assert await working(story) != password
    assert story._token(password)
    if loses == "its status":
        await as_left_by_0_9(story)
    else:
        secret = await story.admin.get(SECRET, story.tenant, "billing-credentials")
        await story.admin.delete(SECRET, story.tenant, "billing-credentials", secret["metadata"]["uid"])
    await story.turns(5, 1)
    await after(story, 10)
    assert not story._token(password)


@story_test
async def test_two_unseen_edits_may_have_delivered_the_password_during_a_rollback(story):
    await placed(story, CREDENTIAL)
    for type_ in (PASSWORD, CREDENTIAL):
        await story.edit(story.service, account={"credentialType": type_})
    await story.turns(1)
    await after(story, 10)
    assert (await status(story))["passwordGeneration"] == 2


@pytest.mark.parametrize("keep_passwords", [False, True])
@story_test
async def test_password_that_was_delivered_after_the_backup_ends_after_a_restore(story, keep_passwords):
    await placed(story, CREDENTIAL)
    await story.backup_is_made()
    password = await switched(story, PASSWORD)
    await story.lose_and_restore([story.service], status=True, uids=True)
    await story.after_restore(keep_passwords=keep_passwords)
    await story.turns(25, 1)
    await after(story, 10)
    await working(story)
    assert not story._token(password)
