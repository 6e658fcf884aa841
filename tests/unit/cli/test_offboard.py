"""Each way in which `offboard` could delete someone else's project or resource."""

from dataclasses import replace
from types import SimpleNamespace

import pytest
from openstack.network.v2.router import Router

from activities.api.kubernetes.kinds import KEYSTONE_PROJECT
from tests.support.fakes.keystone import SOMEBODY
from tests.support.registry import REGISTRY
from tests.support.stories.audited import AuditedTenant
from tests.support.stories.known import in_memory
from tests.support.stories.sharing import Sharing
from worker.cli.audit.inventory import read_inventory
from worker.cli.offboard.cleanup import belongs_to, check_member_token, cleanable_services
from worker.cli.offboard.team import Team
from worker.cli.output.errors import CommandError
from worker.cli.report.rows import project_children

story_test = in_memory(Sharing)


async def team_of(story, name="one"):
    world = story.world_of(name)
    inventory = await read_inventory(story.world.clusters, REGISTRY)
    planes = [plane for plane in inventory.planes if plane.namespace == world.plane_ns]
    return Team(world.order_ns, frozenset({""}), planes, inventory, REGISTRY)


def row(id_, **fields):
    return {"id": id_, "name": "atlas", "enabled": True, **fields}


def role_of(user_id, role_id, **scope):
    return {"user": {"id": user_id, "name": "ann"}, "role": {"id": role_id, "name": "member"}, "scope": scope}


async def unshare(story):
    await story.delete("two")
    await story.turns(8, 1)
    await story.allow(story.second)


@story_test
async def test_project_stays_while_another_namespace_uses_it_or_may_use_it(story):
    async def cause():
        return (await team_of(story)).project(row(story.allowed), (), []).why_kept([story.allowed])

    await story.allow(story.second)
    assert await cause() == "it is shared with team-b"
    await unshare(story)
    assert await cause() == ""
    await story.allow(story.second, story.allowed)
    assert await cause() == "it is shared with team-b"


@story_test
async def test_existing_project_and_a_forged_status_give_a_team_no_project(story):
    ref = story.ref("two-project")
    await story.admin.patch(
        KEYSTONE_PROJECT, ref.namespace, ref.name, {"status": {"projectID": "f" * 32}}, sub="status"
    )
    team = await team_of(story, "two")
    assert (team.created_ids, len(team.children)) == (frozenset(), 1)
    assert team.project(row(story.allowed), (), []).obstacle == "it is shared with team-a"
    assert (await team_of(story)).created_ids == {story.allowed}


@story_test
async def test_tag_alone_and_a_disabled_project_are_never_deleted(story):
    await unshare(story)
    team, other = await team_of(story), "f" * 32
    assert "only a tag" in team.project(row(other), (), []).why_kept([other])
    assert team.project(row(other), [other], []).why_kept([]) == ""
    assert "disabled" in team.project(row(story.allowed, enabled=False), (), []).why_kept([story.allowed])


@story_test
async def test_only_a_manual_role_makes_a_project_wait_for_its_name(story):
    await unshare(story)
    team, id_ = await team_of(story), story.allowed
    user, member = story.keystone.id_of("User", "one-user"), story.keystone.id_of("Role", "member")
    assert team.project(row(id_), (), [role_of(user, member)]).why_kept([]) == ""

    inherited = role_of(user, member, **{"OS-INHERIT:inherited_to": "projects"})
    for manual, option in ((role_of("other", member), "--user other"), (inherited, f"--user {user} --inherited")):
        project = team.project(row(id_), (), [manual])
        assert (project.why_kept([]).endswith(f"--project {id_}"), project.why_kept([id_])) == (True, "")
        assert project.manual_roles[0].removal == f"openstack role remove --project {id_} {option} {member}"


@story_test
async def test_rejected_order_for_a_manual_role_does_not_hide_it(story):
    member = story.keystone.id_of("Role", "member")
    grant = {"roleID": member, "groupID": story.crew, "projectID": story.allowed}
    story.keystone.create("RoleAssignment", grant, SOMEBODY)
    await story.place("two-people")
    await story.turns(8, 1)
    assert await story.reason("two-people") == "RoleAssignmentCollision"
    manual = {"group": {"id": story.crew}, "role": {"id": member}, "scope": {}}
    assert (await team_of(story)).project(row(story.allowed), (), [manual]).manual_roles


@story_test
async def test_project_is_unretained_until_its_child_has_the_record(story):
    assert [owned.ref for owned in (await team_of(story)).unretained] == [story.ref("one-project")]
    await story.edit_plane(namespaceAssignments=[{"namespace": "team-a", "retainProjects": True}])
    await story.turns(2, 1)
    assert (await team_of(story)).unretained == []


@story_test
async def test_same_namespace_name_on_another_cluster_or_of_another_plane_is_another_team(story):
    team = await team_of(story)
    assert replace(team, clusters=frozenset({"edge-1"})).created_ids == frozenset()
    assert replace(team, planes=(await team_of(story, "two")).planes).created_ids == frozenset()


@in_memory(AuditedTenant)
async def test_project_of_a_service_is_never_deleted(story):
    inventory = await read_inventory(story.world.clusters, REGISTRY)
    (owned,) = (each for each in project_children(inventory, REGISTRY) if each.ref.kind == "KeystoneService")
    team, id_ = Team(owned.ref.namespace, frozenset({""}), inventory.planes, inventory, REGISTRY), owned.child.status.id
    assert id_ not in team.created_ids
    assert "KeystoneService" in team.project(row(id_), [id_], []).why_kept([id_])


@pytest.mark.parametrize(("project", "role"), [("other", "member"), ("own", "Admin"), ("own", "service")])
def test_cleanup_rejects_a_token_that_reaches_other_projects(project, role):
    check_member_token(SimpleNamespace(project_id="own", role_names=["member", "reader"]), "own")
    with pytest.raises(CommandError):
        check_member_token(SimpleNamespace(project_id=project, role_names=["member", role]), "own")


def test_cleanup_skips_a_resource_that_names_another_project():
    assert [belongs_to(Router(project_id=owner), "own") for owner in ("own", None, "other")] == [True, True, False]


def test_service_that_a_tenant_has_registered_gets_no_token_also_under_an_alias():
    types = {"1": "compute", "2": "block-storage", "3": "volumev3", "4": "sharev2", "5": "identity", "6": "dns"}
    catalog = [{"id": id_, "type": type_} for id_, type_ in types.items()]
    assert cleanable_services(catalog, {"3", "6"}) == ({"compute"}, ["block-storage", "dns", "shared-file-system"])
