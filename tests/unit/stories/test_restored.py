"""Children that have come out of a backup with K-ORC's finalizers, which K-ORC does not remove."""

import pytest

from activities.api.kubernetes.kinds import KORC_ROLE
from tests.support.stories.story import ready
from tests.support.stories.tenants import roles_of, story_test
from tests.support.tenants import prefix


@pytest.mark.parametrize("status", [True, False], ids=["with status", "without status"])
@story_test
async def test_restored_import_that_is_deleted_by_hand_is_created_again(story, status):
    ref = story.part("one", "role")
    await story.lose_and_restore([ref], status=status)
    await story.turns(8)
    name = f"{prefix(ref)}role"
    uid = (await story.admin.get(KORC_ROLE, story.plane, name))["metadata"]["uid"]
    await story.admin.delete(KORC_ROLE, story.plane, name, uid)
    await story.turns(16)
    assert (await story.admin.get(KORC_ROLE, story.plane, name))["metadata"]["uid"] != uid
    assert ready(await story.world.live(ref))
    assert roles_of(story, "one-user") == ["member"]
