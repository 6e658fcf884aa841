"""Roles of groups: the product's steps against the fakes."""

import pytest

from activities.api.kubernetes.kinds import KORC_KEYSTONE_GROUP
from activities.api.orders.identity import OrderRef
from tests.support.fakes.keystone import SOMEBODY
from tests.support.stories.groups import GROUP, SPELLINGS, Groups
from tests.support.stories.known import in_memory
from tests.support.stories.tenants import reported
from tests.support.tenants import USER, prefix

story_test = in_memory(Groups)


async def second(story, group, turns=8):
    await story.place("two", group)
    await story.turns(turns)
    return await reported(story, story.ref("two"))


def group_id(story):
    return story.keystone.id_of("Group", GROUP["name"], domainID=story.corp)


@pytest.mark.row("R26")
@pytest.mark.parametrize(
    "group",
    [
        {"name": "admins", "domainName": "corp"},
        {"name": "équipe livres", "domainName": "corp"},
        {"name": "Équipe livres", "domainName": "Default"},
        {"name": "Équipe livres"},
    ],
)
@story_test
async def test_group_must_be_allowed_with_its_exact_spelling_and_domain(story, group):
    await story.allow(GROUP)
    reason, message = await second(story, group, turns=2)
    assert (reason, "Allowed: group 'Équipe livres' of domain 'corp'." in message) == ("GroupNotAllowed", True)
    assert not [name for _, _, name in story.admin.objects if name.startswith(prefix(story.ref("two")))]


@pytest.mark.row("R26")
@story_test
async def test_group_allowed_only_for_other_namespaces_or_clusters_keeps_its_role_until_deletion(story):
    own = {"namespace": story.tenant, "allowedRoles": ["member"]}
    others = [{**own, "namespace": "other"}, {**own, "targetClusterRef": {"name": "edge-1"}}]
    await story.edit_plane(namespaceAssignments=[*({**each, "allowedGroups": [GROUP]} for each in others), own])
    await story.turns(2)
    reason, message = await reported(story, story.ref("one"))
    assert (reason, "No group is allowed yet, so ask the platform team" in message) == ("GroupNotAllowed", True)
    assert story.granted() == [group_id(story)]
    await story.delete("one")
    await story.turns(12)
    assert (await story.find("one"), story.granted()) == (None, [])


@pytest.mark.parametrize(
    ("spelling", "expected"),
    [("that group in capitals", "DuplicateRoleAssignment"), ("that name without its accent", "GroupNameMismatch")],
)
@story_test
async def test_order_for_another_spelling_of_a_group_neither_assigns_nor_revokes_its_role(story, spelling, expected):
    assert (await second(story, SPELLINGS[spelling]))[0] == expected
    await story.delete("two")
    await story.turns(8)
    assert (await story.find("two"), story.granted()) == (None, [group_id(story)])


@story_test
async def test_a_renamed_group_keeps_its_role_until_the_orders_for_both_names_are_deleted(story):
    id_ = group_id(story)
    story.keystone.rows[id_].fields["name"] = "books"
    renamed = {"name": "books", "domainName": "corp"}
    await story.allow(GROUP, renamed)
    await second(story, renamed)
    await story.delete("one")
    await story.turns(12)
    assert (await story.find("one"), story.granted()) == (None, [id_])
    assert (await reported(story, story.ref("two")))[0] == "AllReady"


@pytest.mark.row("R27")
@story_test
async def test_order_waits_for_a_missing_domain_and_group_and_recovers_when_they_exist(story):
    group = {"name": "developers", "domainName": "partners"}
    await story.allow(GROUP, group)
    reason, message = await second(story, group)
    assert (reason, "has no domain 'partners'" in message) == ("WaitingForGroup", True)

    domain = story.keystone.add("Domain", "partners")
    await story.turns(5)
    reason, message = await reported(story, story.ref("two"))
    assert (reason, "has no group 'developers' of domain 'partners'" in message) == ("WaitingForGroup", True)

    id_ = story.add_group("developers", domain)
    await story.turns(6)
    status = (await story.find("two"))["status"]
    assert (status["groupID"], "userID" in status, id_ in story.granted()) == (id_, False, True)


@story_test
async def test_group_recreated_before_its_role_is_assigned_is_looked_up_again(story):
    await story.group_is_created("Default")
    story.korc.stalled.add("RoleAssignment")
    await second(story, {"name": GROUP["name"]})
    story.keystone.remove(story.keystone.id_of("Group", GROUP["name"], domainID="default"))
    id_ = story.add_group(GROUP["name"], "default")
    story.korc.stalled.clear()
    await story.turns(12)
    assert (await story.find("two"))["status"]["groupID"] == id_


@pytest.mark.row("R28")
@pytest.mark.parametrize("requests", range(6))
@story_test
async def test_deletion_during_an_outage_revokes_only_the_ordered_role(story, requests):
    await story.keystone_stops_later(requests)
    await story.delete("one")
    await story.delete("project")
    await story.turns(12)
    await story.heals()
    await story.rests()
    await story.nothing_is_left()
    (kept,) = story.keystone.list("RoleAssignment", {"groupID": group_id(story)})
    assert story.keystone.rows[kept].maker == SOMEBODY


@story_test
async def test_role_of_a_group_does_not_count_as_a_users_role_on_the_project(story):
    user = OrderRef(kind=USER, cluster="", namespace=story.tenant, name="ann")
    refs = [*story.all_refs(), user]
    story.all_refs = lambda: refs
    await story.order(user, secret={"projectRef": {"name": "project"}})
    await story.turns(8)
    assert (await reported(story, user))[0] == "NoRoleOnProject"


@story_test
async def test_cluster_without_the_group_crd_is_reported(story):
    story.admin.lacks.add(KORC_KEYSTONE_GROUP)
    await story.group_is_created("Default")
    reason, message = await second(story, {"name": GROUP["name"]}, turns=1)
    assert (reason, "has no Group CRD" in message) == ("RoleAssignmentError", True)


@pytest.mark.parametrize(
    ("kind", "name", "new_name", "expected"),
    [
        ("Group", GROUP["name"], "former", "ChangedInKeystone"),
        ("Role", "member", "former", "ChangedInKeystone"),
        ("Domain", "corp", "former", "ChangedInKeystone"),
        ("Group", GROUP["name"], GROUP["name"].upper(), "AllReady"),
    ],
)
@story_test
async def test_resync_reports_a_rename_until_it_is_undone(story, kind, name, new_name, expected):
    async def resync():
        await story.turns(1, 61)
        await story.world.reconcile(story.ref("one"), resync=True)
        await story.turns(6, 1)
        return await reported(story, story.ref("one"))

    before = story.granted()
    id_ = story.keystone.id_of(kind, name)
    story.keystone.rows[id_].fields["name"] = new_name
    reason, message = await resync()
    assert (reason, story.granted()) == (expected, before)
    assert (f"openstack {kind.lower()} set --name=" in message) == (expected != "AllReady")
    story.keystone.rows[id_].fields["name"] = name
    assert (await resync())[0] == "AllReady"


@pytest.mark.parametrize("id_", ["developers", "x" * 32, "a" * 64])
@story_test
async def test_resync_searches_by_name_for_a_group_whose_id_is_no_uuid(story, id_):
    rows = story.keystone.rows
    rows[id_] = rows.pop(story.keystone.add("Group", "developers"))
    await story.allow(GROUP, {"name": "developers"})
    await second(story, {"name": "developers"})
    await story.world.reconcile(story.ref("two"), resync=True)
    imports = []
    for _ in range(6):
        await story.turns(1, 1)
        groups = (await story.admin.list(KORC_KEYSTONE_GROUP, story.plane))["items"]
        imports += [each["spec"]["import"] for each in groups if "resync" in each["metadata"]["name"]]
    assert {key for each in imports for key in each} == {"filter"}
    assert (await reported(story, story.ref("two")))[0] == "AllReady"
