"""Two orders for one project or role: on two planes with one Keystone, and after an order's rename."""

import asyncio
from dataclasses import dataclass

import pytest
import pytest_asyncio

from deploy.local import kube
from deploy.local.parts import planes
from tests.support.stack.services import account
from tests.support.stack.shell import Shell
from tests.support.stack.stage import PLANES, Plane, unique, until
from tests.support.stack.tenants import Tenant

pytestmark = pytest.mark.timeout(900)

_MANAGED = {
    "infrastructure": {"database": {"clusterRef": {"name": "mariadb"}}},
    "services": {"keystone": {"mode": "Managed"}},
}


@dataclass
class Shared:
    """A project that one tenant has made, and that a tenant of another plane uses."""

    maker: Tenant
    guest: Tenant
    id: str

    async def is_granted(self):
        found = await self.maker.stage.keystone.request("GET", f"/role_assignments?scope.project.id={self.id}")
        return bool(found["role_assignments"])


async def allow(tenant, *projects):
    entry = {
        "namespace": tenant.namespace,
        "allowedRoles": ["member"],
        "allowedGroups": [{"name": planes.GROUP}],
        "allowedProjects": projects,
    }
    where = (tenant.stage.stack, "management", PLANES, tenant.plane.namespace, tenant.plane.name)
    await kube.patch(*where, {"spec": {"namespaceAssignments": [entry]}})


async def use(tenant, name, id_, domain="Default"):
    await allow(tenant, {"name": name, "domainName": domain, "id": id_})
    tenant.project.spec |= {"existing": True, "projectName": name, "domainName": domain}
    await tenant.ready(tenant.project)


def revoke(tenant):
    return f"c5c3-orders revoke {tenant.namespace} --plane {tenant.plane.namespace}/{tenant.plane.name} --yes"


@pytest_asyncio.fixture
async def on_own_plane(real_stack):
    made = []

    async def one(namespace):
        tenant = Tenant(real_stack, unique("sharing"), namespace, plane=Plane(unique("cp"), unique("plane")))
        made.append(tenant)
        await real_stack.plane(tenant.plane, _MANAGED, namespace)
        await allow(tenant)
        return tenant

    yield one
    await asyncio.gather(*(tenant.remove() for tenant in made))
    for tenant in made:
        await real_stack.drop_plane(tenant.plane)
        for left in await real_stack.keystone.projects(name=tenant.name):
            await real_stack.keystone.delete("projects", left["id"])


@pytest_asyncio.fixture
async def shared(on_own_plane):
    maker, guest = await asyncio.gather(on_own_plane("team-a"), on_own_plane("team-b"))
    await maker.ready(maker.project)
    id_ = (await maker.project.status())["projectID"]
    await use(guest, maker.name, id_)
    return Shared(maker, guest, id_)


async def test_project_stays_for_an_order_of_another_plane(real_stack, shared):
    promise = await shared.maker.project.reads("ProjectReady", "ProjectProvisioned")
    await shared.maker.project.delete()
    await shared.maker.project.gone()
    assert [row["id"] for row in await real_stack.keystone.projects(name=shared.maker.name)] == [shared.id]
    assert "unless another order is using the project" in promise["message"]


async def test_former_project_of_a_service_stays_for_an_order_that_uses_it(real_stack, register, on_own_plane):
    guest = await on_own_plane("team-b")
    service = await register(catalog={"serviceType": guest.name}, account=account(guest.name)).place()
    await use(guest, guest.name, (await service.is_ready())["status"]["account"]["projectID"])

    where = (real_stack.stack, "management", service.resource, service.namespace, service.name)
    await kube.patch(*where, {"metadata": {"annotations": {"c5c3.io/paused": "true"}}})
    await service.edit(account=None)
    await service.edit(account=account(f"{guest.name}-next"))
    await kube.patch(*where, {"metadata": {"annotations": None}})
    await service.is_ready()
    assert await real_stack.keystone.projects(name=guest.name)


async def test_groups_role_has_one_owner_across_planes_and_is_handed_over(shared):
    first, second = shared.guest.for_group(), shared.maker.for_group()
    await shared.guest.ready(first)
    await second.place()
    waiting = await second.reads("AssignmentReady", "DuplicateRoleAssignment", "RoleAssigned")
    assert waiting["reason"] == "DuplicateRoleAssignment"

    await first.delete()
    await first.gone()
    await second.is_ready()
    assert await shared.is_granted()


async def test_revoke_and_undo_report_a_role_that_another_namespace_takes_over(real_stack, shared, tmp_path):
    shell = Shell(real_stack, tmp_path)
    first, second = shared.maker.for_group(), shared.guest.for_group()
    await shared.maker.ready(first)
    await second.place()
    await second.reads("AssignmentReady", "DuplicateRoleAssignment")

    revoked = await shell.run(f"{revoke(shared.maker)} --disable-projects")
    assert "also locks out the orders of team-b" in revoked
    assert "another namespace has ordered" in revoked
    await second.is_ready()
    undone = await shell.run(f"! {revoke(shared.maker)} --undo")
    assert f"not restored  KeystoneRoleAssignment {first.name}" in undone
    assert await shared.is_granted()


async def test_undo_does_not_report_a_role_on_a_withdrawn_project_as_back(real_stack, shared, tmp_path):
    role = shared.guest.for_group()
    await shared.guest.ready(role)
    await allow(shared.guest)
    await role.reads("AssignmentReady", "WaitingForProject")
    undone = await Shell(real_stack, tmp_path).run(f"{revoke(shared.guest)}; ! {revoke(shared.guest)} --undo")
    assert not await shared.is_granted()
    assert f"not restored  KeystoneRoleAssignment {role.name}" in undone


async def test_renamed_domain_is_accepted_by_the_edit_that_the_order_advises(real_stack, on_own_plane):
    keystone = real_stack.keystone
    tenant = await on_own_plane("team-b")
    domain = await keystone.create("domains", name=tenant.name)
    try:
        project = await keystone.create("projects", name="books", domain_id=domain["id"])
        await use(tenant, "books", project["id"], tenant.name)
        renamed = f"{tenant.name}-renamed"
        await keystone.request("PATCH", f"/domains/{domain['id']}", {"domain": {"name": renamed}})
        await tenant.project.resync()
        assert "edit domainName" in (await tenant.project.reads("ProjectReady", "ChangedInKeystone"))["message"]

        await allow(tenant, {"name": "books", "domainName": renamed, "id": project["id"]})
        await tenant.project.edit(domainName=renamed)
        await tenant.project.ready_with(domainName=renamed)
    finally:
        await keystone.delete("domains", domain["id"])


@pytest.mark.parametrize("restriction", [{}, {"roles": ["member"]}], ids=["all roles", "named role"])
async def test_order_for_a_users_only_role_can_be_renamed(tenants, restriction):
    tenant = tenants()
    tenant.credential.spec |= restriction
    await tenant.ready()
    loaded = await tenant.credential.delivered()
    renamed = await tenant.order("KeystoneRoleAssignment", f"{tenant.name}-member", **tenant.role.spec).place()
    await tenant.role.delete()
    await tenant.role.gone(60)
    await renamed.is_ready()
    await tenant.credential.ready_with(credentialGeneration=1)
    await until(lambda: tenant.credential.logs_in(loaded), bool)

    await tenant.credential.edit(credentialGeneration=2)
    await tenant.credential.ready_with(credentialGeneration=2)
