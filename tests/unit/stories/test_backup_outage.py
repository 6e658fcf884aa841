"""While OpenBao is sealed, a new credential waits for its backup only as long as the delivered one is usable."""

import asyncio

from activities.api.kubernetes.kinds import SECRET
from tests.support.stories.known import in_memory
from tests.support.stories.leaks import live, rotate_now
from tests.support.stories.story import ready
from tests.support.stories.tenants import reported, story_test
from tests.support.stories.vhosts import Vhosts

HOUR = 3600
DAY = 24 * HOUR


async def delivered_id(story, ref):
    return (await story.auth(ref))["application_credential_id"]


async def works(story, ref):
    return bool(story._token(await story.auth(ref)))


async def source_annotations(story):
    secrets = (await story.admin.list(SECRET, story.plane))["items"]
    return [each["metadata"].get("annotations", {}) for each in secrets if each["metadata"]["name"].endswith("-source")]


@story_test
async def test_successor_waits_for_half_the_grace_period_and_later_ones_do_not_wait_until_a_backup_succeeds(story):
    ref = story.part("one", "credential")
    first = await delivered_id(story, ref)
    story.backups.sealed = "sealed"
    await asyncio.sleep(30 * DAY)
    await story.turns(20, 30)
    await asyncio.sleep(11 * HOUR)
    await story.turns(2)
    assert await delivered_id(story, ref) == first
    _, delivery = story.world.verdicts[ref]
    assert delivery.until is not None, "the workflow needs a timer for the deadline"

    await asyncio.sleep(HOUR)
    await story.turns(2)
    second = await delivered_id(story, ref)
    assert (second != first, await works(story, ref)) == (True, True)
    reason, message = await reported(story, ref)
    assert (reason, "has no backup yet" in message) == ("BackupNotSynced", True)
    assert "deliveredCredentialExpiresAt" not in (await story.world.live(ref))["status"]

    await asyncio.sleep(29.6 * DAY)
    await story.turns(20, 30)
    third = await delivered_id(story, ref)
    assert third != second

    story.backups.sealed = ""
    await story.rests()
    assert ready(await story.world.live(ref))
    assert third in str(story.backups.bao)
    assert "backup-pending" not in str(await source_annotations(story))


@story_test
async def test_leaked_application_credential_is_revoked_without_a_backup(story):
    ref = story.part("one", "credential")
    await story.turns(20, 1)
    leaked = await story.auth(ref)
    story.backups.sealed = "sealed"
    generation = await rotate_now(story, ref)
    await story.turns(20, 2)
    assert (story._token(leaked), await works(story, ref)) == (None, True)
    assert (await live(story, ref)).revoked_generation == generation
    assert (await reported(story, ref))[0] == "BackupNotSynced"

    secret = await story.admin.get(SECRET, story.tenant, f"{ref.name}-credentials")
    await story.admin.delete(SECRET, story.tenant, f"{ref.name}-credentials", secret["metadata"]["uid"])
    await story.turns(2)
    assert await works(story, ref)


@story_test
async def test_credential_that_has_lost_its_role_is_replaced_without_a_backup(story):
    ref = story.part("one", "credential")
    story.backups.sealed = "sealed"
    await story.role_is_replaced("reader")
    await story.turns(40, 3)
    assert await works(story, ref)
    assert (await reported(story, ref))[0] == "BackupNotSynced"


@story_test
async def test_first_delivery_waits_for_its_backup_even_after_a_leak(story):
    ref = story.part("one", "credential").model_copy(update={"name": "two-credential"})
    story.backups.sealed = "sealed"
    await story.order(ref, **story._pair("one"))
    await story.turns(14, 2)
    await rotate_now(story, ref)
    await story.turns(14, 2)
    assert (await live(story, ref)).generation == 2
    assert await story.admin.get(SECRET, story.tenant, f"{ref.name}-credentials") is None


@in_memory(Vhosts)
async def test_vhost_waits_for_its_backup_after_a_rotation_but_not_after_a_leak(story):
    await story.is_placed("one")
    await story.turns(7, 1)
    leaked = await story.login()
    await story.openbao_changes("sealed")
    await story.edit(story.one, passwordGeneration=2)
    await story.turns(10, 60)
    assert await story.login() == leaked

    await rotate_now(story, story.one)
    await story.turns(14, 2)
    assert (story.broker.opens(leaked), story.broker.opens(await story.login())) == (False, True)
    assert (await story.world.conditions(story.one))["DeliveryReady"]["reason"] == "BackupNotSynced"
