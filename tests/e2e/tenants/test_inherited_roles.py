"""K-ORC's list of role assignments also matches an inherited grant, which gives no access to the project itself."""

import asyncio
import json

import pytest

from tests.support.stack.shell import Shell

pytestmark = pytest.mark.timeout(900)


async def grant_inherited(tenant):
    keystone = tenant.stage.keystone
    user, project = (await tenant.user.status())["userID"], (await tenant.project.status())["projectID"]
    (role,) = await keystone.roles("member")
    await keystone.request(
        "PUT", f"/OS-INHERIT/projects/{project}/users/{user}/roles/{role['id']}/inherited_to_projects"
    )


async def test_a_deletion_names_an_inherited_grant_and_ends_once_it_is_removed(real_stack, tenants, tmp_path):
    before, after, shell = tenants("before"), tenants("after"), Shell(real_stack, tmp_path)
    await asyncio.gather(before.ready(before.user, before.project), after.ready(after.user, after.project, after.role))
    await asyncio.gather(grant_inherited(before), grant_inherited(after))
    await before.ready(before.role)
    password = (await before.user.delivered())["password"]
    assert await real_stack.keystone.login(before.name, password, project=before.name) is None

    roles = (before.role, after.role)
    await asyncio.gather(*(role.delete() for role in roles))
    for role in roles:
        await role.wait_for_message("Ready", "inherited")

    findings = json.loads(await shell.run("c5c3-orders audit --plane openstack/cp -o json || true"))["findings"]
    for role in roles:
        (finding,) = (each for each in findings if (each["problem"], each["order"]) == ("inherited", role.workflow_id))
        await shell.run(f"OS_CLOUD=admin {finding['remedy'].partition('subprojects: ')[2]}")
    await asyncio.gather(*(role.gone(120) for role in roles))
    assert await before.roles() == await after.roles() == set()
