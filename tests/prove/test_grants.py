"""One grant has one owner, on the real Keystone: after a group's rename, and on a project that was made by hand."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import pytest

from deploy.local import kube
from tests.support.stack.stage import CP, PLANES, Object, Stage, unique, until
from tests.support.stack.tenants import CHILD_RESOURCES, Ordered, Tenant, Tenants

pytestmark = pytest.mark.timeout(900)

RENAMES = 30
_GROUPS_PER_PROJECT = 5


@asynccontextmanager
async def allowing(stage: Stage, **consents: object) -> AsyncIterator[None]:
    """Within the block every entry of the stack's plane has these fields."""
    where = (stage.stack, "management", PLANES, CP.namespace, CP.name)
    before = ((await kube.get(*where)) or {})["spec"]["namespaceAssignments"]
    await kube.patch(*where, {"spec": {"namespaceAssignments": [{**each, **consents} for each in before]}})
    try:
        yield
    finally:
        await kube.patch(*where, {"spec": {"namespaceAssignments": before}})


def for_group(tenant: Tenant, group: str, role: str = "member") -> Ordered:
    spec = {"group": {"name": group}, "projectRef": {"name": tenant.name}, "role": role}
    return tenant.order("KeystoneRoleAssignment", f"{group}-{role}", **spec)


async def roles_of(stage: Stage, group: Object) -> list[str]:
    found = await stage.keystone.request("GET", f"/role_assignments?group.id={group['id']}&include_names=true")
    return sorted(each["role"]["name"] for each in found["role_assignments"])


async def test_thirty_renames_of_a_group_with_a_prune_each_end_with_the_role(
    real_stack: Stage, tenants: Tenants
) -> None:
    keystone = real_stack.keystone
    owners = [tenants() for _ in range(RENAMES // _GROUPS_PER_PROJECT)]
    groups = [await keystone.create("groups", name=unique("crew"), domain_id="default") for _ in range(RENAMES)]
    pairs = [
        (for_group(owner, group["name"]), for_group(owner, f"{group['name']}-new"))
        for owner, group in zip(owners * _GROUPS_PER_PROJECT, groups, strict=True)
    ]

    async def rename(number: int) -> None:
        group = groups[number]
        old, new = pairs[number]
        await asyncio.sleep(number)  # all at once would queue behind each other, and no prune would meet the race
        await keystone.request("PATCH", f"/groups/{group['id']}", {"group": {"name": f"{group['name']}-new"}})
        await new.place()
        await asyncio.sleep(3 * number / (RENAMES - 1))
        await old.delete()
        await old.gone(300)
        await new.is_ready(300)

    names = [{"name": group["name"] + suffix} for group in groups for suffix in ("", "-new")]
    async with allowing(real_stack, allowedGroups=names):
        await asyncio.gather(*(owner.ready(owner.project) for owner in owners))
        await kube.apply(real_stack.stack, "management", [old.body for old, _ in pairs])
        await asyncio.gather(*(old.is_ready(300) for old, _ in pairs))
        await asyncio.gather(*map(rename, range(RENAMES)))
    assert [group["name"] for group in groups if await roles_of(real_stack, group) != ["member"]] == []

    await asyncio.gather(*(new.delete() for _, new in pairs))
    await asyncio.gather(*(new.gone(300) for _, new in pairs))
    assert [group["name"] for group in groups if await roles_of(real_stack, group)] == []
    for group in groups:
        await keystone.delete("groups", group["id"])


async def test_resync_finds_that_a_group_or_a_role_was_renamed(real_stack: Stage, tenants: Tenants) -> None:
    keystone = real_stack.keystone
    tenant = tenants()
    name = unique("crew")
    group = await keystone.create("groups", name=name, domain_id="default")
    role = await keystone.create("roles", name=name)
    async with allowing(real_stack, allowedGroups=[{"name": name}], allowedRoles=[name]):
        order = for_group(tenant, name, name)
        await tenant.ready(tenant.project, order)
        await keystone.request("PATCH", f"/groups/{group['id']}", {"group": {"name": f"{name}-former"}})
        await keystone.request("PATCH", f"/roles/{role['id']}", {"role": {"name": f"{name}-former"}})
        successor = await keystone.create("groups", name=name, domain_id="default")
        await order.resync()
        found = await order.reads("AssignmentReady", "ChangedInKeystone")
    assert f"openstack group set --name={name} {group['id']}" in found["message"]
    assert f"openstack role set --name={name} {role['id']}" in found["message"]
    await order.delete()
    await order.gone()
    assert await roles_of(real_stack, group) == []
    for collection, row in (("groups", group), ("groups", successor), ("roles", role)):
        await keystone.delete(collection, row["id"])


async def test_role_ends_although_the_import_of_its_renamed_group_was_deleted_in_an_outage(
    real_stack: Stage, tenants: Tenants
) -> None:
    keystone = real_stack.keystone
    tenant = tenants()
    name = unique("crew")
    group = await keystone.create("groups", name=name, domain_id="default")
    async with allowing(real_stack, allowedGroups=[{"name": name}]):
        order = for_group(tenant, name)
        await tenant.ready(tenant.project, order)
        await keystone.request("PATCH", f"/groups/{group['id']}", {"group": {"name": f"{name}-former"}})
        async with real_stack.without("keystone"):
            await real_stack.delete("management", CHILD_RESOURCES["Group"], CP.namespace, f"{order.prefix}group")
            await until(order.status, lambda status: all(each["status"] == "False" for each in status["conditions"]))
        await order.delete()
        await order.gone(300)
    assert await roles_of(real_stack, group) == []
    await keystone.delete("groups", group["id"])


async def test_existing_project_keeps_its_own_grants_and_loses_the_ordered_ones(
    real_stack: Stage, tenants: Tenants
) -> None:
    keystone = real_stack.keystone
    name = unique("books")
    project = await keystone.create("projects", name=name, domain_id="default")
    group = await keystone.create("groups", name=name, domain_id="default")
    (member,) = await keystone.roles("member")
    await keystone.request("PUT", f"/projects/{project['id']}/groups/{group['id']}/roles/{member['id']}")
    here, there = tenants(), tenants(cluster="target")
    consents = {
        "allowedRoles": ["member", "reader"],
        "allowedGroups": [{"name": name}],
        "allowedProjects": [{"name": name, "domainName": "Default", "id": project["id"]}],
    }
    async with allowing(real_stack, **consents):
        for tenant in (here, there):
            tenant.project.spec |= {"existing": True, "projectName": name}
            await tenant.ready(tenant.project)
        by_hand = await for_group(here, name).place()
        first = for_group(here, name, "reader")
        await here.ready(first)
        await by_hand.reads("AssignmentReady", "RoleAssignmentCollision")

        second = await for_group(there, name, "reader").place()
        refusal = await second.reads("AssignmentReady", "DuplicateRoleAssignment")
        assert "another namespace or cluster" in refusal["message"]
        await here.remove()
        await second.is_ready(300)
        assert await roles_of(real_stack, group) == ["member", "reader"]
    await there.remove()
    assert await roles_of(real_stack, group) == ["member"]
    await keystone.delete("groups", group["id"])
    await keystone.delete("projects", project["id"])
