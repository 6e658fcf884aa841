"""The restores that tests/e2e/outages leaves out, and what `after-restore` reports."""

import json
import re

import pytest

from deploy.local import kube
from tests.support.stack.backups import KORC, Backup, stopped
from tests.support.stack.korc_version import assignment_controller
from tests.support.stack.restore import restore_and_delete
from tests.support.stack.restore_changes import change, keystone_rows, restore_after_changes
from tests.support.stack.revoke_requests import whole_tenant
from tests.support.stack.shell import Shell
from tests.support.stack.stage import CP, LEASES, PLANES, Plane, condition, unique, until
from tests.support.stack.vhosts import needs_broker

pytestmark = [pytest.mark.timeout(900), needs_broker]

COMMAND = "c5c3-orders after-restore"


@pytest.fixture
def shell(real_stack, tmp_path):
    return Shell(real_stack, tmp_path)


@pytest.mark.parametrize(("status", "older"), [(False, False), (True, False), (True, True)])
async def test_restored_orders_are_served_and_leave_nothing(real_stack, shell, tenants, register, status, older):
    await restore_and_delete(real_stack, shell, tenants, register, status=status, older=older)


@pytest.mark.parametrize(("status", "managers"), [(False, True), (True, False), (True, True)])
async def test_restore_undoes_no_change_in_keystone(real_stack, shell, tenants, register, status, managers):
    await restore_after_changes(real_stack, shell, tenants, register, status=status, managers=managers)


async def test_plane_is_served_after_its_own_objects_were_restored(real_stack, shell, tenants):
    plane = Plane("cp-ext", "openstack-ext")
    team = tenants(namespace="team-ext", plane=plane)
    await team.ready()
    before = await keystone_rows(real_stack)
    backup = await Backup(real_stack, team.orders, more=[f"'namespace': '{plane.namespace}'"]).take()
    async with backup.restored(status=False, managers=False):
        await shell.run(COMMAND)
    await team.user.ready_with(passwordGeneration=2)
    await team.credential.ready_with(credentialGeneration=2)
    assert all([await team.user.logs_in(), await team.credential.logs_in()])
    live = await kube.get(real_stack.stack, "management", PLANES, plane.namespace, plane.name)
    assert (condition(live, "Ready")["status"], await keystone_rows(real_stack)) == ("True", before)


@pytest.mark.parametrize("status", [False, True])
async def test_namespace_that_was_revoked_before_the_backup_has_no_access_until_the_undo(real_stack, tmp_path, status):
    async with whole_tenant(real_stack, tmp_path) as tenant:
        secrets = await tenant.delivered()
        await tenant.revoke()
        backup = await Backup(real_stack, tenant.orders, more=["c5c3-lockout-"]).take()
        before = await keystone_rows(real_stack)
        await change(real_stack, "user", (await tenant.identity.user.status())["userID"], enabled=True)
        async with backup.restored(status=status):
            await tenant.shell.run(COMMAND)
        await backup.reconciled()
        await until(lambda: keystone_rows(real_stack), before.__eq__)
        assert await tenant.accepted(secrets) == set()
        await tenant.revoke("--undo")
        for order in tenant.orders:
            await order.is_ready()
        assert await tenant.accepted(await tenant.delivered()) == set(secrets)
        assert await tenant.accepted(secrets) == set()


@pytest.mark.parametrize("status", [False, True])
async def test_restored_revocation_keeps_an_administrators_later_changes(real_stack, tmp_path, status):
    async with whole_tenant(real_stack, tmp_path) as tenant:
        ids = await tenant.identity.role.status()
        await tenant.revoke("--disable-projects")
        backup = await Backup(real_stack, tenant.orders, more=["c5c3-lockout-"]).take()
        await change(real_stack, "project", ids["projectID"], name=unique("archived"), tags=["legal-hold"])
        await change(real_stack, "user", ids["userID"], name=unique("departed"))
        before = await keystone_rows(real_stack)
        async with backup.restored(status=status):
            await tenant.shell.run(COMMAND)
        await tenant.revoke("--disable-projects")  # it returns once the revoke request has read everything
        assert await keystone_rows(real_stack) == before


async def test_namespace_that_was_revoked_after_the_backup_gets_no_access_back(real_stack, tmp_path):
    async with whole_tenant(real_stack, tmp_path) as tenant:
        secrets = await tenant.delivered()
        backup = await Backup(real_stack, tenant.orders, more=["c5c3-lockout-"]).take()
        await tenant.revoke()
        before = await keystone_rows(real_stack)
        async with backup.restored(status=False):
            await tenant.shell.run(f"{COMMAND}; ! c5c3-orders revoke team-a --yes --timeout 1s")
        await tenant.revoke()
        assert (await tenant.accepted(secrets), await keystone_rows(real_stack)) == (set(), before)


async def test_role_that_was_not_granted_at_the_backup_is_listed_and_then_granted(real_stack, shell, tenants):
    team = tenants()
    await team.ready(team.user, team.project)
    async with real_stack.without(assignment_controller()):
        await team.role.place()
        await until(lambda: team.role.child("RoleAssignment", "assignment"), bool)
        backup = await Backup(real_stack, [team.user, team.project, team.role]).take()
        async with backup.restored(status=True):
            report = json.loads(await shell.run(f"{COMMAND} -o json"))
    assert [entry["order"] for entry in report["unfinished"]] == [team.role.workflow_id]
    await team.role.is_ready()
    assert await team.roles() == {"member"}


async def test_command_refuses_beside_the_product_and_repairs_nothing_without_a_restore(real_stack, shell, tenants):
    team = tenants()
    await team.ready()
    assert "error: c5c3-orders is running" in await shell.run(f"{COMMAND} || test $? = 1")
    assert "is running" in await shell.run(f"{COMMAND} --operator-namespace default || test $? = 1")
    assert "nothing was written" in await shell.run(f"{COMMAND} --dry-run")
    async with stopped(real_stack):
        warning, report = (await shell.run(f"{COMMAND} --keep-passwords -o json")).split("\n", 1)
    assert "password was rotated after the backup, Keystone rejects the restored one" in warning
    changes = json.loads(report)["changes"]
    unchanged = {"statuses": 0, "finalizers": 0, "passwords": 0, "newerCredentials": 0}
    assert changes == unchanged | {"logins": 1, "credentials": 1}
    await team.credential.ready_with(credentialGeneration=2)
    await team.user.ready_with(passwordGeneration=1)
    assert all([await team.user.logs_in(), await team.credential.logs_in()])


async def test_child_without_an_id_fails_the_command_until_the_printed_line_is_run(real_stack, shell, tenants):
    team = tenants()
    await team.ready(team.project)
    id_ = (await team.project.status())["projectID"]
    backup = await Backup(real_stack, [team.project]).take()
    await change(real_stack, "project", id_, name=unique("renamed"))
    async with backup.restored(status=False):
        await team.project.patch_child("Project", "project", {"metadata": {"annotations": None}})
        printed = await shell.run(f"{COMMAND} || echo exit code $?")
        assert "exit code 1" in printed
        await shell.run(re.search("kubectl .*", printed)[0].replace("<ID>", id_))
        await shell.run(COMMAND)
    await team.project.ready_with(projectID=id_)
    assert await real_stack.keystone.projects(name=team.name) == []


async def replace_project(real_stack, team) -> tuple[str, str]:
    """Restores a team whose project was renamed, without `after-restore`. Returns the former and the new project id."""
    await team.ready()
    former = (await team.project.status())["projectID"]
    backup = await Backup(real_stack, team.orders).take()
    await change(real_stack, "project", former, name=unique("renamed"))
    async with backup.restored(status=False):
        await real_stack.start(*KORC)
        (new,) = await until(lambda: real_stack.keystone.projects(name=team.name), bool)
    return former, new["id"]


@pytest.mark.parametrize("remedy", ["return", "accept"])
async def test_project_that_korc_has_replaced_is_reported_and_neither_is_lost(real_stack, shell, tenants, remedy):
    keystone, team = real_stack.keystone, tenants()
    people = team.for_group()
    former, new = await replace_project(real_stack, team)
    message = (await team.project.reads("ProjectReady", "ProjectFailed", "ProjectProvisioned"))["message"]
    assert former in message
    assert new in message

    if remedy == "return":
        chosen, other = former, new
        async with stopped(real_stack):
            assert f"switches back to project {former}" in await shell.run(COMMAND)
    else:
        chosen, other = new, former
        await shell.run(re.search("`(kubectl .*?)`", message)[1])
    for order in (team.project, team.role, people):
        await order.ready_with(projectID=chosen)
    await team.credential.ready_with(credentialGeneration=2)
    assert (await team.credential.logs_in())["project"]["id"] == chosen
    await team.remove()
    await keystone.request("DELETE", f"/projects/{other}")


async def test_group_role_that_was_revoked_while_its_order_had_no_lease_is_reported(real_stack, tenants):
    team = tenants()
    people = team.for_group()
    await team.ready(team.project, people)
    grant = "/projects/{projectID}/groups/{groupID}/roles/{roleID}".format(**await people.status())
    (lease,) = [live for name, live in (await people.children()).items() if name.startswith("Lease/c5c3-claim-")]
    await real_stack.keystone.request("DELETE", grant)
    await real_stack.delete("management", LEASES, CP.namespace, lease["metadata"]["name"])
    await people.handle.signal("changed")
    await people.reads("AssignmentReady", "MissingInKeystone", seconds=15)


@pytest.mark.parametrize("prepared", [True, False])
async def test_team_that_is_deleted_right_after_its_restore_leaves_no_user(real_stack, shell, tenants, prepared):
    team = tenants()
    await team.ready()
    backup = await Backup(real_stack, team.orders).take()
    async with backup.restored(status=False):
        if prepared:
            await shell.run(f"{COMMAND} --keep-passwords")
        await team.user.delete()
    await team.project.is_ready()
    await team.remove()
    assert await real_stack.keystone.users(name=team.name) == []


@pytest.mark.parametrize("revoked", [False, True])
async def test_deletion_or_revoke_leaves_a_replaced_project_without_roles(real_stack, shell, tenants, revoked):
    team = tenants()
    team.for_group()
    former, _ = await replace_project(real_stack, team)
    await team.project.reads("ProjectReady", "ProjectFailed")
    if revoked:
        await shell.run("c5c3-orders revoke team-a --yes")
        assert await real_stack.keystone.assignments(project=former) == []
    await team.remove()
    for lease in await kube.items(real_stack.stack, "management", LEASES, selector="c5c3.io/lockout"):
        await real_stack.delete("management", LEASES, lease["metadata"]["namespace"], lease["metadata"]["name"])
    assert await real_stack.keystone.assignments(project=former) == []
    await real_stack.keystone.request("DELETE", f"/projects/{former}")
