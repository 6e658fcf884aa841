"""A tenant's four orders together, from creation through rotation to deletion."""

from __future__ import annotations

import pytest

from deploy.local import kube
from deploy.local.parts.keystone import auth_url
from deploy.local.parts.planes import secret
from tests.support.stack.services import SECRETS, decoded, login_of
from tests.support.stack.stage import until
from tests.support.stack.tenants import Tenants, allowing


@pytest.mark.row("U01", "U10", "R01", "AC06", "AC21", "U21", "AC26")
@pytest.mark.parametrize("cluster", ["management", "target"])
async def test_a_tenant_logs_in_rotates_and_leaves_nothing(tenants: Tenants, cluster: str) -> None:
    tenant = tenants(cluster=cluster)
    user, credential, keystone = tenant.user, tenant.credential, tenant.stage.keystone
    credential.spec["rotation"] = {"gracePeriod": "1s"}
    await tenant.ready()
    password, first = await user.delivered(), await credential.delivered()
    unscoped, scoped = await user.logs_in(), await credential.logs_in()
    assert unscoped
    assert (unscoped["user"]["domain"]["name"], unscoped.get("project")) == ("Default", None)
    assert scoped
    (member,) = (each["id"] for each in scoped["roles"] if each["name"] == "member")
    await tenant.role.ready_with(roleID=member, userID=scoped["user"]["id"], projectID=scoped["project"]["id"])
    inside = "http://cp-keystone.openstack.svc:5000/v3"
    assert login_of(decoded(await credential.child("Secret", "mint-cloud"))["clouds.yaml"])["auth_url"] == inside
    reached = inside if cluster == "management" else auth_url(tenant.stage.stack)
    assert {login_of(each["clouds.yaml"])["auth_url"] for each in (password, first)} == {reached}

    await user.edit(passwordGeneration=4)
    await user.ready_with(passwordGeneration=4)
    assert await user.logs_in(password) is None
    assert await user.logs_in()
    assert [name for name in await user.children() if "password" in name] == ["Secret/password-v4"]
    assert await credential.logs_in(first)

    await credential.is_ready()
    await credential.handle.execute_update("rotate")
    status = await credential.ready_with(credentialGeneration=2, previousCredentialID=None)
    assert [each["id"] for each in await tenant.credentials()] == [status["credentialID"]]
    assert await credential.logs_in()
    assert await credential.logs_in(first) is None

    await tenant.remove()
    assert await keystone.users(name=tenant.name) == await keystone.projects(name=tenant.name) == []
    for each in (user, credential):
        assert (await each.delivered(), await each.stored("metadata")) == ({}, None)


@pytest.mark.row("U19", "AC18")
async def test_a_delivered_secret_is_repaired_and_a_foreign_one_is_left_alone(tenants: Tenants) -> None:
    tenant = tenants()
    here = tenant.stage.stack
    await tenant.ready(tenant.project)
    await tenant.role.place()
    for order in (tenant.user, tenant.credential):
        where = ("management", SECRETS, tenant.namespace, f"{order.name}-credentials")
        await kube.apply(here, "management", [secret(*where[2:], password="theirs")])
        foreign = await kube.get(here, *where)
        await order.place()
        await order.reads("DeliveryReady", "DeliveryRefused")
        assert await kube.get(here, *where) == foreign

        await tenant.stage.delete(*where)
        await order.is_ready()
        values = await order.delivered()
        await kube.patch(here, *where, {"stringData": {"clouds.yaml": "edited", "note": "kept"}})
        await until(order.delivered, {**values, "note": "kept"}.__eq__)
        await tenant.stage.delete(*where)
        await until(order.delivered, values.__eq__)


@pytest.mark.row("U23", "R14", "AC19")
async def test_deletions_wait_for_the_orders_that_depend_on_them(tenants: Tenants) -> None:
    tenant = tenants()
    reader = tenant.order("KeystoneRoleAssignment", f"{tenant.name}-reader", **tenant.pair, role="reader")
    elsewhere = {**tenant.pair, "projectRef": {"name": "missing"}}
    await tenant.ready()
    unserved = await tenant.order("KeystoneApplicationCredential", f"{tenant.name}-other", **elsewhere).place()
    await tenant.credential.edit(credentialGeneration=2)
    await tenant.credential.ready_with(credentialGeneration=2)
    for order in (tenant.user, tenant.role, reader):
        await order.delete()
    assert reader.name in (await tenant.user.reads("UserReady", "ReferencedByRoleAssignments"))["message"]
    for order in (tenant.role, reader):
        held = await order.reads("AssignmentReady", "ReferencedByApplicationCredentials")
        assert tenant.credential.name in held["message"]
    assert (await tenant.roles(), len(await tenant.credentials())) == ({"member", "reader"}, 2)

    await tenant.credential.delete()
    assert unserved.name in (await tenant.user.reads("UserReady", "ReferencedByApplicationCredentials"))["message"]
    assert (await tenant.roles(), await tenant.credentials()) == (set(), [])
    assert (await tenant.credential.children(), await tenant.credential.stored("metadata")) == ({}, None)
    assert await tenant.user.logs_in()
    await unserved.delete()
    await tenant.user.gone()


@pytest.mark.row("U04", "U05")
async def test_reserved_and_existing_users_are_refused(tenants: Tenants) -> None:
    tenant = tenants()
    keystone = tenant.stage.keystone
    names = (
        "ÁDMIN",
        "Glance",
        "placément",
        "BARBICAN",
        "neutron ",
        "cinder",
        "nóva",
        "Neutron-Nova",
        "hypervisor-operator",
    )
    orders = [
        await tenant.order("KeystoneUser", f"{tenant.name}-{n}", userName=name).place() for n, name in enumerate(names)
    ]
    for order in orders:
        assert "built-in service account" in (await order.reads("UserReady", "ServiceAccountCollision"))["message"]
        assert await order.children() == {}

    stranger = await keystone.create("users", name=tenant.name.upper(), domain_id="default", password="theirs")
    await tenant.user.place()
    assert "never takes over" in (await tenant.user.reads("UserReady", "ServiceAccountCollision"))["message"]
    await tenant.user.delete()
    await tenant.user.gone()
    assert await keystone.login(stranger["name"], "theirs")
    await keystone.delete("users", stranger["id"])


@pytest.mark.row("U17", "U24")
async def test_a_lost_password_is_replaced_and_a_frozen_user_is_torn_down(tenants: Tenants) -> None:
    tenant = tenants()
    user = tenant.user
    await tenant.ready(user)
    await user.patch_child("Secret", "password-v1", {"data": {"password": ""}})
    await user.ready_with(passwordGeneration=2)
    assert await user.logs_in()
    await tenant.stage.delete("management", SECRETS, user.plane.namespace, f"{user.prefix}password-v2")
    await user.ready_with(passwordGeneration=3)
    assert await user.logs_in()

    async with allowing(tenant.stage, assigned=False):
        await user.reads("UserReady", "NamespaceNotAssigned")
        await user.delete()
        await user.gone()
    assert (await tenant.stage.keystone.users(name=tenant.name), await user.stored("metadata")) == ([], None)


@pytest.mark.row("R04", "R08", "R09", "R13")
async def test_a_role_stays_bound_until_its_last_order_is_deleted(tenants: Tenants) -> None:
    tenant = tenants()
    await tenant.ready(tenant.user, tenant.project, tenant.role)
    second, third, missing = (
        tenant.order("KeystoneRoleAssignment", f"{tenant.name}-{number}", **tenant.pair, role=role)
        for number, role in enumerate(("member", "member", "missing"))
    )
    for order in (second, third):
        await order.place()
        await order.reads("AssignmentReady", "DuplicateRoleAssignment")
    await third.delete()
    await third.gone()
    assert await tenant.roles() == {"member"}
    await tenant.role.delete()
    await second.is_ready()
    assert await tenant.roles() == {"member"}

    async with allowing(tenant.stage, "missing"):
        await missing.place()
        await missing.says("AssignmentReady", "created externally")
        conditions = ((await missing.child("Role", "role")) or {})["status"]["conditions"]
        aged = [{**each, "lastTransitionTime": "2020-01-01T00:00:00Z"} for each in conditions]
        await missing.patch_child("Role", "role", {"status": {"conditions": aged}}, "status")
        await missing.handle.signal("resync")
        await missing.says("AssignmentReady", "may not exist")

        await second.reads("AssignmentReady", "RoleNotAllowed")
        assert await tenant.roles() == {"member"}
        await second.delete()
        await second.gone()
        assert await tenant.roles() == set()
    assert await tenant.stage.keystone.projects(name=tenant.name)
