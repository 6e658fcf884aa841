"""A tenant's user, project, role assignment and application credential, from creation to deletion."""

import pytest

from deploy.local import kube
from deploy.local.parts.keystone import auth_url
from deploy.local.parts.planes import GROUP, secret
from tests.support.stack.services import SECRETS, decoded, login_of
from tests.support.stack.stage import until
from tests.support.stack.tenants import Tenants

pytestmark = pytest.mark.timeout(900)


@pytest.mark.row("U01", "U10", "R01", "AC06", "AC21", "U21", "AC26")
@pytest.mark.parametrize("cluster", ["management", "target"])
async def test_tenants_credentials_log_in_and_rotate_and_deleting_the_orders_leaves_nothing(
    tenants: Tenants, cluster: str
) -> None:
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
    await until(user.children, lambda found: [name for name in found if "password" in name] == ["Secret/password-v4"])
    assert await credential.logs_in(first)

    await credential.is_ready()
    await credential.handle.execute_update("rotate")
    status = await credential.ready_with(credentialGeneration=2, previousCredentialID=None)
    assert [each["id"] for each in await tenant.credentials()] == [status["credentialID"]]
    assert await credential.logs_in()
    assert await credential.logs_in(first) is None

    last = [await each.delivered() for each in (user, credential)]
    await tenant.remove()
    assert [await user.logs_in(values) for values in last] == [None, None]
    assert await keystone.users(name=tenant.name) == await keystone.projects(name=tenant.name) == []
    for each in (user, credential):
        assert (await each.delivered(), await each.stored("metadata")) == ({}, None)


@pytest.mark.row("R28")
async def test_group_member_has_project_access_until_the_order_is_deleted(tenants: Tenants) -> None:
    tenant = tenants(cluster="target")
    people, keystone = tenant.for_group(), tenant.stage.keystone
    (group,) = await keystone.groups(GROUP, "default")
    await tenant.ready(tenant.project, people)
    status = await people.ready_with(groupID=group["id"], userID=None)
    (reader,) = await keystone.roles("reader")
    by_hand = f"/projects/{status['projectID']}/groups/{group['id']}/roles/{reader['id']}"
    async with keystone.member_of(GROUP) as person:
        assert await keystone.login(*person, project=tenant.name)
        await keystone.request("PUT", by_hand)
        await people.delete()
        await people.gone()
        assert [role["name"] for role in (await keystone.login(*person, project=tenant.name))["roles"]] == ["reader"]
        await keystone.request("DELETE", by_hand)
        assert await keystone.login(*person, project=tenant.name) is None
    assert await keystone.groups(GROUP, "default") == [group]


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
    await tenant.role.delete()
    await tenant.role.gone()  # only the user's last role is held
    await tenant.user.delete()
    assert reader.name in (await tenant.user.reads("UserReady", "ReferencedByRoleAssignments"))["message"]
    await reader.delete()  # only now, because a role that is being deleted need not block its user
    held = await reader.reads("AssignmentReady", "ReferencedByApplicationCredentials")
    assert tenant.credential.name in held["message"]
    assert (await tenant.roles(), len(await tenant.credentials())) == ({"reader"}, 2)

    await tenant.credential.delete()
    assert unserved.name in (await tenant.user.reads("UserReady", "ReferencedByApplicationCredentials"))["message"]
    assert (await tenant.roles(), await tenant.credentials()) == (set(), [])
    assert (await tenant.credential.children(), await tenant.credential.stored("metadata")) == ({}, None)
    assert await tenant.user.logs_in()
    await unserved.delete()
    await tenant.user.gone()
