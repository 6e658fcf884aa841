"""People, quota classes, tags and end dates, set with the CLI as a platform team would."""

import asyncio
from contextlib import asynccontextmanager
from datetime import UTC, datetime, timedelta

import pytest

from activities.api.text.times import rfc3339
from deploy.local.parts import external_plane
from tests.support.stack.people import editor
from tests.support.stack.plane_sites import site_with
from tests.support.stack.shell import Shell
from tests.support.stack.stage import condition, unique, until

pytestmark = pytest.mark.timeout(900)
PASSWORD = unique("of-a-person")


@pytest.fixture(scope="module")
async def campus(real_stack, tmp_path_factory):
    async with site_with(real_stack, tmp_path_factory.mktemp("campus"), "password") as made:
        yield made


@asynccontextmanager
async def person(stage):
    account = await stage.keystone.create("users", name=unique("alice"), domain_id="default", password=PASSWORD)
    try:
        yield account
    finally:
        await stage.keystone.delete("users", account["id"])


def role_for(tenant, name, suffix, role="member"):
    spec = {"user": {"name": name, "domainName": "Default"}, "projectRef": {"name": tenant.name}, "role": role}
    return tenant.order("KeystoneRoleAssignment", f"{tenant.name}-{suffix}", **spec)


async def fails(site, command):
    return await site.shell.run(f"! {command} 2>&1")


async def rejection(site, spec):
    patch = f"kubectl -n my-cloud patch controlplane {site.plane.name} --dry-run=server --type=merge"
    return await fails(site, f"""{patch} -p '{{"spec": {spec}}}'""")


@pytest.mark.parametrize(("cluster", "place"), [("management", "team-a"), ("target", "team-a@edge-1")])
async def test_person_has_the_role_until_it_is_deleted_and_no_other_user_is_reached(campus, cluster, place):
    keystone, assign = campus.stage.keystone, f"c5c3-orders plane assign {campus.key} {place}=member,reader"
    await campus.shell.run(assign)
    async with person(campus.stage) as alice, campus.team(cluster=cluster) as team:
        role = role_for(team, alice["name"].upper(), "alice")
        await team.ready(team.project)
        await role.place()
        if cluster == "management":
            await role.reads("AssignmentReady", "UserNotAllowed")
        await campus.shell.run(f"{assign} --user-domain Default")
        assert (await role.ready_with())["userID"] == alice["id"]
        assert await keystone.login(alice["name"], PASSWORD, project=team.name)

        project = (await team.project.status())["projectID"]
        (reader,) = await keystone.roles("reader")
        await keystone.assign(alice["id"], project, reader["id"])
        refused = [
            (role_for(team, campus.tenant.name.upper(), "ordered"), "UserNotAllowed"),
            (role_for(team, campus.admin.user["name"].upper(), "admin"), "UserNotAllowed"),
            (role_for(team, "Admin", "first-admin"), "UserNotAllowed"),
            (role_for(team, external_plane.ADMIN, "other-admin"), "UserNotAllowed"),
            (role_for(team, alice["name"], "manual", "reader"), "RoleAssignmentCollision"),
        ]
        for order, reason in refused:
            await order.place()
            await order.reads("AssignmentReady", reason)
        for order in (*(order for order, _ in refused), role):
            await order.delete()
            await order.gone()
        token = await keystone.login(alice["name"], PASSWORD, project=team.name)
        assert [each["name"] for each in token["roles"]] == ["reader"]
        assert await keystone.users(name=alice["name"]) == [alice]


async def test_tags_follow_the_assignment_and_skip_an_immutable_project(campus):
    keystone = campus.stage.keystone

    async def tags(team):
        (row,) = await keystone.projects(name=team.name)
        return {tag for tag in row["tags"] if not tag.startswith("c5c3-order-")}

    async def set_immutable(team, value):
        path = f"/projects/{(await team.project.status())['projectID']}"
        await keystone.request("PATCH", path, {"project": {"options": {"immutable": value}}})

    async with campus.team() as locked:
        await locked.ready(locked.project)
        before = condition(await locked.project.live(), "Ready")
        await set_immutable(locked, True)
        try:
            await campus.shell.run(f"c5c3-orders plane assign {campus.key} team-a --project-tag cost-center=4700")
            await until(lambda: tags(campus.tenant), {"c5c3-namespace=team-a", "cost-center=4700"}.__eq__)
            await until(lambda: locked.project.child("Project", "project"), lambda child: "skipped" in str(child))
            await locked.project.quiet()
            assert condition(await locked.project.live(), "Ready") == before
        finally:
            await set_immutable(locked, False)
        await locked.project.resync()
        await until(lambda: tags(locked), lambda found: "cost-center=4700" in found)
    project = f"ksproj/{campus.tenant.project.name} -n team-a"
    await campus.shell.run(f"c5c3-orders pause {project}")
    try:
        await campus.shell.run(f"c5c3-orders plane unassign {campus.key} team-a --project-tag cost-center=4700")
        await until(lambda: tags(campus.tenant), {"c5c3-namespace=team-a"}.__eq__)
    finally:
        await campus.shell.run(f"c5c3-orders unpause {project}")


async def test_end_date_revokes_a_prefix_also_after_downtime_and_only_a_later_date_restores_it(campus):
    assign = f"c5c3-orders plane assign {campus.key} 'team-*=member' --expires"
    undo = f"c5c3-orders revoke team-b --undo --yes --plane {campus.key}"
    await campus.shell.run(f"{assign} {datetime.now(UTC).date() + timedelta(days=3)}")
    async with campus.team("team-b") as team:
        await team.ready()
        first = await team.credential.delivered()
        assert "access ends at" in condition(await team.user.live(), "Ready")["message"]
        assert "the access of team-* ends at" in await campus.shell.run("c5c3-orders doctor || true")

        async with campus.stage.without("watcher"):
            await campus.shell.run(f"{assign} {(date := rfc3339(datetime.now(UTC) + timedelta(seconds=5)))}")
            await asyncio.sleep(5)
        await until(lambda: team.user.logs_in(first), lambda works: not works)
        await team.user.wait_for_message("UserReady", f"ended at {date}")
        assert "expiresAt" in await fails(campus, undo)
        assert await campus.tenant.credential.logs_in()

        await campus.shell.run(f"{assign} 2099-01-01")
        await until(team.credential.logs_in, bool, 240)
        assert not await team.user.logs_in(first)

        await campus.shell.run(f"c5c3-orders revoke team-b --yes --plane {campus.key}")
        assert "Add --yes" in await fails(campus, f"{assign} 2020-01-01")
        for date in ("2020-01-01 --yes", "2099-01-01"):
            await campus.shell.run(f"{assign} {date}")
            await asyncio.sleep(12)  # the watcher scans every ten seconds
        await team.user.wait_for_message("UserReady", "The platform team has revoked")
        await campus.shell.run(undo)


@pytest.mark.parametrize(
    ("spec", "named"),
    [
        ('{"namespaceAssignments": [{"namespace": "a", "quotaClass": "smal"}]}', "smal"),
        ('{"namespaceAssignments": [{"namespace": "a", "expiresAt": "2027-03-31"}]}', "expiresAt"),
        ('{"namespaceAssignments": [{"namespace": "a", "expires": "2027-03-31T00:00:00Z"}]}', "expires"),
        ('{"namespaceAssignments": [{"namespace": "a", "projectTags": ["c5c3-order-1"]}]}', "projectTags"),
        ('{"namespaceAssignments": [{"namespace": "a", "projectTags": ["a/b"]}]}', "projectTags"),
        ('{"quotaClasses": {"small": {"computer": {"cores": 1}}}}', "computer"),
    ],
)
async def test_mistake_is_rejected_by_its_name(campus, spec, named):
    assert named in await rejection(campus, spec)


async def test_tenant_lists_and_resyncs_its_namespace_and_other_assignments_do_not_wake_it(campus, tmp_path):
    async with editor(campus.stage, "team-a") as login:
        tenant = Shell(campus.stage, tmp_path, **login)
        await tenant.run("kubectl config set-context --current --namespace team-a")
        listed = await tenant.run("c5c3-orders list")
        assert ("showing only namespace team-a" in listed, campus.tenant.name in listed) == (True, True)
        resynced = await tenant.run("c5c3-orders resync --all")
        assert all(f"{order.workflow_id} is Ready" in resynced for order in campus.tenant.orders)
    await campus.tenant.user.quiet()
    passes = await campus.tenant.user.passes()
    await campus.shell.run(f"c5c3-orders plane assign {campus.key} long-gone=member")
    assert "No orders are affected" in await campus.shell.run(f"c5c3-orders plane unassign {campus.key} long-gone")
    await campus.tenant.user.quiet()
    assert await campus.tenant.user.passes() == passes
    await campus.shell.run(f"c5c3-orders plane assign {campus.key} openstack=member")
    advice = await campus.shell.run(f"c5c3-orders plane unassign {campus.key} openstack")
    assert ("no longer allowed are frozen" in advice, "Their credentials expire" in advice) == (True, True)
