"""`after-restore` gives each order the application credentials that it created after the backup."""

import pytest

from activities.api.kubernetes.kinds import KORC_APPLICATION_CREDENTIAL
from tests.support.fakes.keystone import SOMEBODY
from tests.support.stories.leaks import rotate_now
from tests.support.stories.rotation import KINDS, generation, holder, logs_in, rotate
from tests.support.stories.story import ready
from tests.support.stories.tenants import story_test
from tests.support.tenants import prefix


async def restored_after_a_rotation(story, kind, *, status=False):
    """Returns the order, and the ID of the credential that its workloads have."""
    ref, _ = await holder(story, kind, gracePeriod="1h")
    await story.backup_is_made()
    await rotate(story, ref)
    await story.turns(12)
    newer = (await story.auth(ref))["application_credential_id"]
    await story.lose_and_restore([ref], status=status)
    report = await story.after_restore()
    assert report.changes.newer_credentials == 1
    return ref, newer


def credentials_of(story, ref):
    rows = (story.keystone.rows[id_] for id_ in story.keystone.list("ApplicationCredential", {}))
    return sorted(row.fields["name"].removeprefix(prefix(ref)) for row in rows if prefix(ref) in row.maker)


@pytest.mark.parametrize("status", [False, True], ids=["without status", "with status"])
@pytest.mark.parametrize("kind", KINDS)
@story_test
async def test_newer_credential_works_for_a_grace_period_and_is_then_revoked(story, kind, status):
    ref, newer = await restored_after_a_rotation(story, kind, status=status)
    assert (await story.after_restore()).changes.newer_credentials == 0
    await story.turns(40)
    live = await story.world.live(ref)
    assert (ready(live), await generation(story, ref), newer in story.keystone.rows) == (True, 3, True)
    assert newer in str(live["status"])
    assert "no order will revoke" not in str(live["status"])
    await story.turns(1, 3600)
    await story.turns(16)
    assert credentials_of(story, ref) == ["credential-v3"]
    assert await logs_in(story, ref)


@pytest.mark.parametrize("turns", [0, 40], ids=["at once", "during the grace period"])
@story_test
async def test_deleting_the_order_leaves_no_application_credential(story, turns):
    ref, _ = await restored_after_a_rotation(story, "credential")
    await story.turns(turns)
    await story.delete_order(ref)
    await story.turns(30)
    assert (await story.world.find(ref), credentials_of(story, ref)) == (None, [])


@story_test
async def test_newer_credential_is_revoked_by_a_rotation_for_a_leak_that_comes_before_its_replacement(story):
    ref, newer = await restored_after_a_rotation(story, "credential", status=True)
    await rotate_now(story, ref)
    await story.turns(40)
    assert (newer in story.keystone.rows, len(credentials_of(story, ref))) == (False, 1)


@story_test
async def test_user_cannot_give_its_own_credential_to_an_order_in_another_namespace(story):
    ref = story.part("one", "credential")
    (own,) = story.keystone.list("ApplicationCredential", {"name": f"{prefix(ref)}credential-v1"})
    foreign = ref.model_copy(update={"namespace": "team-b"})
    for name in (f"{prefix(foreign)}credential-v7", "terraform"):
        story.keystone.create("ApplicationCredential", {**story.keystone.rows[own].fields, "name": name}, SOMEBODY)
    assert (await story.after_restore()).changes.newer_credentials == 0
    assert len((await story.admin.list(KORC_APPLICATION_CREDENTIAL))["items"]) == 1


@story_test
async def test_order_warns_if_keystone_could_not_list_its_credentials(story):
    async def unreachable(_user, ids):
        return dict.fromkeys(ids, "Keystone is unreachable")

    story.list_credentials = unreachable
    assert [each.message for each in (await story.after_restore()).unlisted] == ["Keystone is unreachable"]
    await story.turns(40)
    assert "no order will revoke" in str((await story.world.live(story.part("one", "credential")))["status"])
