"""Roles of people: what differs from groups, whose random stories they share."""

from copy import deepcopy

import pytest

from activities.api.kubernetes.kinds import CONTROL_PLANE, KEYSTONE_USER, KORC_USER
from activities.api.orders.identity import OrderRef
from tests.support.fakes.keystone import SOMEBODY
from tests.support.stories.groups import GROUP, RENAMED, People
from tests.support.stories.known import in_memory
from tests.support.stories.tenants import reported
from tests.support.tenants import prefix

story_test = in_memory(People)


async def second(story, name, domain="Default"):
    await story.place("two", {"name": name, "domainName": domain})
    await story.turns(10)
    return await reported(story, story.ref("two"))


def person_id(story):
    return story.keystone.id_of("User", GROUP["name"], domainID=story.corp)


@story_test
async def test_deletion_revokes_only_the_ordered_role_and_leaves_the_account(story):
    person = person_id(story)
    before = deepcopy(story.keystone.rows[person])
    assert story.granted() == [person]
    await story.delete("one")
    await story.turns(8)
    others = story.keystone.list("RoleAssignment", {"userID": person})
    assert (await story.find("one"), story.granted(), len(others)) == (None, [], 1)
    assert story.keystone.rows[person] == before


@pytest.mark.parametrize("turns", range(4))
@story_test
async def test_role_is_revoked_whenever_a_gateways_404s_begin(story, turns):
    await story.delete("one")
    await story.turns(turns)
    await story.gateway_answers("404")
    await story.turns(6)
    await story.keystone_answers()
    await story.turns(24, 5)
    assert (await story.find("one"), story.granted()) == (None, [])


@story_test
async def test_domain_that_is_not_allowed_is_not_looked_up(story):
    assert (await second(story, "alice", "other"))[0] == "UserNotAllowed"
    assert not [name for _, _, name in story.admin.objects if name.startswith(prefix(story.ref("two")))]


@pytest.mark.parametrize("name", ["admin", "ÁDMIN", "Nova", "c5c3-new-1"])
@story_test
async def test_reserved_user_gets_no_role_in_any_spelling(story, name):
    assert (await second(story, name))[0] == "UserNotAllowed"


@story_test
async def test_first_admin_gets_no_role_although_the_control_plane_has_another(story):
    await story.edit_plane(korc={"adminCredential": {"userName": "orders-admin"}})
    assert (await second(story, "Admin"))[0] == "UserNotAllowed"


@story_test
async def test_admin_of_another_control_plane_gets_no_role(story):
    story.keystone.add("User", "their-admin", domainID="default")
    spec = {"korc": {"adminCredential": {"userName": "Their-Admin"}}}
    await story.admin.create(CONTROL_PLANE, {"metadata": {"name": "theirs", "namespace": "elsewhere"}, "spec": spec})
    assert (await second(story, "their-admin"))[0] == "UserNotAllowed"


@pytest.mark.parametrize("has_status", [True, False])
@story_test
async def test_user_of_an_order_gets_no_role(story, has_status):
    owner = OrderRef(kind=KEYSTONE_USER.kind, cluster="", namespace=story.tenant, name="robot")
    await story.order(owner)
    for _ in range(8):
        await story.world.reconcile(owner, raising=False)
        await story.turns(1)
    if not has_status:
        await story.admin.patch(
            KORC_USER, story.plane, prefix(owner) + "user", {"spec": {"resource": {"enabled": True}}}
        )
        story.admin.objects[KORC_USER.plural, story.plane, prefix(owner) + "user"]["status"]["id"] = ""
    assert (await second(story, "ROBOT"))[0] == "UserNotAllowed"
    assert story.granted() == [person_id(story)]


@story_test
async def test_role_that_a_person_already_has_is_never_adopted_or_revoked(story):
    bob = story.keystone.add("User", "bob", domainID=story.corp)
    project = story.keystone.id_of("Project", "project")
    manual = story.keystone.create(
        "RoleAssignment", {"roleID": story.member, "projectID": project, "userID": bob}, SOMEBODY
    )
    assert (await second(story, "bob", "corp"))[0] == "RoleAssignmentCollision"
    await story.delete("two")
    await story.turns(8)
    assert (await story.find("two"), manual in story.keystone.rows) == (None, True)


@story_test
async def test_role_of_a_renamed_person_is_revoked_by_the_id(story):
    await story.group_is_renamed()
    assert (await second(story, RENAMED["name"], "corp"))[0] == "DuplicateRoleAssignment"
    for name in ("two", "one"):
        await story.delete(name)
        await story.turns(8)
    assert story.granted() == []


@story_test
async def test_deleted_person_blocks_no_teardown(story):
    await story.group_is_deleted()
    await story.delete("one")
    await story.turns(12)
    assert await story.find("one") is None


@story_test
async def test_missing_person_is_awaited(story):
    assert (await second(story, "bob", "corp"))[0] == "WaitingForAccount"
    bob = story.keystone.add("User", "bob", domainID=story.corp)
    await story.turns(10)
    assert bob in story.granted()


@story_test
async def test_end_date_revokes_the_role_and_a_later_one_restores_it(story):
    await story.date_is_set("yesterday")
    await story.turns(12)
    reason, message = await reported(story, story.ref("one"))
    assert (reason, story.entry["expiresAt"] in message, story.granted()) == ("AccessRevoked", True, [])
    await story.date_is_set("next month")
    await story.turns(16)
    assert story.granted() == [person_id(story)]
