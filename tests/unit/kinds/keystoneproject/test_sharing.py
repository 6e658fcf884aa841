"""The other order is on another plane, is waiting, or has a new name: the product's steps against the fakes."""

from unittest import mock

import pytest

from activities.api.children.naming import CLAIMS, GRANT
from activities.api.kubernetes.kinds import CONTROL_PLANE, KORC_PROJECT, KORC_ROLE_ASSIGNMENT, LEASE
from activities.kinds.keystoneroleassignment import claim
from tests.support.fakes.keystone import SOMEBODY
from tests.support.registry import REGISTRY
from tests.support.stories.known import in_memory
from tests.support.stories.revoke_command import command, followed, recorded, revoked, undone
from tests.support.stories.sharing import Sharing
from tests.support.stories.tenants import Tenants
from tests.support.tenants import prefix
from worker.cli.audit.access import ordered_grants
from worker.cli.audit.inventory import read_inventory

DUPLICATE = "DuplicateRoleAssignment"


class OnlyTheProject(Sharing):
    async def begins(self):
        await self.project_is_made()

    async def serve(self, *names):
        for name in names:
            await self.place(name)
            await self.turns(8, 1)

    async def remove(self, name):
        await self.delete(name)
        await self.turns(16, 1)
        assert await self.find(name) is None

    async def leases(self):
        return (await self.admin.list(LEASE, labels={CLAIMS: GRANT}))["items"]

    async def copy(self, kind, live, namespace):
        meta = {"name": live["metadata"]["name"], "namespace": namespace, "labels": live["metadata"]["labels"]}
        await self.admin.create(kind, {"metadata": meta, "spec": live["spec"]})


story_test = in_memory(OnlyTheProject)


# -- a project --------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("turns", [1, 8], ids=["waiting", "ready"])
@story_test
async def test_project_stays_for_an_order_of_another_plane(story, turns):
    await story.place("two-project")
    await story.turns(turns, 1)
    story.second.korc.stalled = {"Project"}
    await story.remove("one-project")
    assert story.allowed in story.keystone.rows


@story_test
async def test_project_stays_if_its_restored_maker_is_deleted_before_it_has_the_id(story):
    await story.serve("two-project")
    await story.backup_is_made()
    await story.lose_and_restore([story.ref("one-project")], status=False)
    story.korc.stalled = {"Project"}
    await story.delete("one-project")
    await story.turns(4, 1)
    story.korc.stalled = set()
    await story.remove("one-project")
    assert story.allowed in story.keystone.rows


@story_test
async def test_import_in_a_tenants_namespace_keeps_no_project(story):
    await story.serve("two-project")
    (imported,) = await story.second.children()
    await story.copy(KORC_PROJECT, imported, "team-b")
    await story.remove("two-project")
    await story.remove("one-project")
    assert story.allowed not in story.keystone.rows


@in_memory(Tenants)
async def test_former_project_of_a_service_stays_for_an_order_that_uses_it(story):
    await story.service_is_placed()
    await story.turns(12, 1)
    allowed = {"name": "billing", "domainName": "Default", "id": story.keystone.id_of("Project", "billing")}
    await story.edit_plane(namespaceAssignments=[{"namespace": story.tenant, "allowedProjects": [allowed]}])
    await story.order(story.part("two", "project"), projectName="billing", existing=True)
    await story.turns(4, 1)
    await story.edit(story.service, account={"project": {"name": "invoices"}})
    await story.turns(16, 1)
    assert {"billing", "invoices"} <= set(story.keystone.names("Project"))


# -- a group's role ---------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(("first", "second"), [("one-people", "two-people"), ("two-people", "one-people")])
@story_test
async def test_role_has_one_owner_across_planes_and_is_handed_over(story, first, second):
    await story.serve("two-project", first, second)
    assert [await story.reason(name) for name in (first, second)] == ["AllReady", DUPLICATE]
    await story.remove(first)
    assert (await story.reason(second), story.is_granted()) == ("AllReady", True)
    await story.remove(second)
    assert (story.is_granted(), await story.leases()) == (False, [])


@pytest.mark.parametrize(("namespace", "reason"), [("openstack-two", DUPLICATE), ("team-b", "AllReady")])
@story_test
async def test_lease_that_is_created_a_moment_earlier_wins_only_beside_a_plane(story, namespace, reason):
    create = story.admin.create

    async def overtaken(kind, body):
        if kind == LEASE:
            await create(kind, {**body, "metadata": {**body["metadata"], "namespace": namespace}})
        return await create(kind, body)

    with mock.patch.object(story.admin, "create", overtaken):
        await story.serve("one-people")
    wins = reason == "AllReady"
    assert (await story.reason("one-people"), story.is_granted(), len(await story.leases())) == (reason, wins, 1 + wins)


@pytest.mark.parametrize("fate", ["reconciled", "deleted", "revoked"])
@story_test
async def test_younger_of_two_stored_owners_leaves_the_role(story, fate):
    with mock.patch.object(claim, "foreign_lease", return_value=None):
        await story.serve("two-project", "two-people", "one-people")
    assert len(await story.leases()) == 2
    if fate == "deleted":
        await story.remove("one-people")
    elif fate == "revoked":
        await revoked(story)
    else:
        await story.world.reconcile(story.ref("one-people"))
        await story.turns(6, 1)
    name = f"{prefix(story.ref('one-people'))}assignment"
    assert await story.admin.get(KORC_ROLE_ASSIGNMENT, story.plane, name) is None
    assert (await story.reason("two-people"), story.is_granted(), len(await story.leases())) == ("AllReady", True, 1)


@story_test
async def test_audit_does_not_take_the_grant_that_a_refused_order_has_found_for_an_ordered_one(story):
    ids = {"roleID": story.keystone.id_of("Role", "member"), "groupID": story.crew, "projectID": story.allowed}
    story.keystone.create("RoleAssignment", ids, SOMEBODY)
    await story.serve("two-project", "two-people")
    assert await story.reason("two-people") == "RoleAssignmentCollision"
    assert not ordered_grants((await read_inventory(story.world.clusters, REGISTRY)).children)


@pytest.mark.parametrize("is_for_this_project", [True, False])
@in_memory(OnlyTheProject)
async def test_groups_manual_role_is_adopted_without_a_gap_only_with_adopt_roles(story, is_for_this_project):
    ids = {"groupID": story.crew, "projectID": story.allowed, "roleID": story.keystone.id_of("Role", "member")}
    story.keystone.create("RoleAssignment", ids, SOMEBODY)
    (entry,) = (await story.admin.get(CONTROL_PLANE, story.second.plane_ns, "cp"))["spec"]["namespaceAssignments"]
    entry["allowedProjects"].append({"name": "other", "domainName": "Default", "id": "f" * 32})
    entry["allowedProjects"][0 if is_for_this_project else 1]["adoptRoles"] = True
    await story.admin.patch(CONTROL_PLANE, story.second.plane_ns, "cp", {"spec": {"namespaceAssignments": [entry]}})
    await story.serve("two-project")
    await story.place("two-people")
    for _ in range(10):
        await story.turns(1, 1)
        assert story.is_granted()
    assert await story.reason("two-people") == ("AllReady" if is_for_this_project else "RoleAssignmentCollision")
    await story.remove("two-people")
    assert story.is_granted() is not is_for_this_project


# -- a renamed order --------------------------------------------------------------------------------------------------


@in_memory(Sharing)
async def test_order_for_a_users_only_role_can_be_renamed(story):
    former, logins = story.ref("one-role"), story.logins()
    await story.is_renamed("one-role")
    await story.turns(16, 1)
    assert (await story.world.find(former), await story.reason("one-credential")) == (None, "AllReady")
    assert story.logins() == logins


@pytest.mark.parametrize("obstacle", ["paused", "deleted", "not allowed", "another plane"])
@in_memory(Sharing)
async def test_only_role_stays_if_the_new_order_would_not_grant_it(story, obstacle):
    former = story.ref("one-role")
    changes = {
        "not allowed": {"role": "Member"},
        "another plane": {"controlPlaneRef": {"name": "cp", "namespace": story.second.plane_ns}},
    }
    await story.is_renamed("one-role", **changes.get(obstacle, {}))
    successor = story.ref("one-role")
    await story.world.reconcile(successor)
    if obstacle == "paused":
        await story.world.annotate(successor, "c5c3.io/paused", "true")
    elif obstacle == "deleted":
        await story.delete_order(successor)
    assert (await story.world.torn_down(former)).blockers


# -- revoke -----------------------------------------------------------------------------------------------------------


@story_test
async def test_revoke_and_undo_report_a_role_that_another_namespace_takes_over(story, capsys):
    await story.serve("two-project", "one-people", "two-people")
    assert await followed(story) == 0
    assert "another namespace has ordered the same role" in capsys.readouterr().out
    await story.turns(8, 1)
    remark = (await undone(story))["KeystoneRoleAssignment one-people"]
    assert remark.startswith("Another order now manages the same role assignment.")
    assert story.is_granted()


@pytest.mark.parametrize("project", ["not allowed", "deleted"])
@story_test
async def test_undo_does_not_report_a_role_as_back_that_waits_for_its_project(story, project):
    await story.serve("two-project", "two-people")
    await (story.delete("two-project") if project == "deleted" else story.project_is_withdrawn())
    await story.turns(3, 1)
    story.plane = story.second.plane_ns
    assert await followed(story, namespace="team-b") == 0
    assert await followed(story, namespace="team-b", undo=True) == 1
    left = {access.order for access in (await recorded(story)).report.accesses if not access.done}
    assert ("KeystoneRoleAssignment two-people" in left, story.is_granted()) == (True, False)


@story_test
async def test_revoke_of_one_plane_names_the_teams_of_other_planes_that_it_locks_out(story, capsys):
    await story.serve("two-project")
    await command(story, plane="openstack/cp", disable_projects=True)
    assert "disabling project atlas also locks out the orders of team-b" in capsys.readouterr().err


@story_test
async def test_revoke_does_not_call_a_project_enabled_that_it_disables_through_another_plane(story, capsys):
    story.second.order_ns = story.tenant
    await story.allow(story.second, story.allowed)
    await story.serve("two-project")
    await command(story, disable_projects=True)
    assert "is not disabled" not in capsys.readouterr().out
