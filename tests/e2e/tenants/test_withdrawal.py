"""Roles that come and go while a credential lives, and others that depend on what an order deletes."""

import pytest

from deploy.local import kube
from tests.support.stack.services import SECRETS, catalog
from tests.support.stack.stage import CHILDREN


@pytest.mark.row("R14")
async def test_credential_gains_a_role_assigned_later_and_loses_a_withdrawn_role(tenants):
    tenant = tenants()
    tenant.role.spec["role"] = "reader"
    await tenant.ready()
    project = (await tenant.project.status())["projectID"]
    await tenant.stage.keystone.request(
        "PATCH", f"/projects/{project}", {"project": {"name": f"{tenant.name}-renamed"}}
    )
    member = tenant.order("KeystoneRoleAssignment", f"{tenant.name}-member", **tenant.pair, role="member")
    await tenant.ready(member)
    await tenant.credential.ready_with(credentialGeneration=2)
    assert await tenant.credential.token_roles() == {"member", "reader"}

    await member.delete()
    await member.gone()
    assert await tenant.credential.token_roles() == {"reader"}
    await tenant.role.delete()
    await tenant.role.reads("AssignmentReady", "ReferencedByApplicationCredentials")
    assert (await tenant.credential.status())["credentialGeneration"] == 2


async def test_revocation_waits_until_no_korc_object_uses_the_delivered_secret(real_stack, tenants):
    tenant = tenants()
    order, at = tenant.credential, (real_stack.stack, "management")
    await tenant.ready()
    spec = {
        "cloudCredentialsRef": {"secretName": f"{order.name}-credentials", "cloudName": "admin"},
        "managementPolicy": "unmanaged",
        "import": {"id": (await tenant.project.status())["projectID"]},
    }
    meta = {"name": tenant.name, "namespace": tenant.namespace}
    await kube.apply(
        *at, [{"apiVersion": "openstack.k-orc.cloud/v1alpha1", "kind": "Project", "metadata": meta, "spec": spec}]
    )
    await kube.wait(*at, CHILDREN, tenant.namespace, tenant.name, kube.condition("Available"), 120)

    await order.delete()
    assert "openstack.k-orc.cloud/project" in (await order.reads("DeliveryReady", "SecretInUse"))["message"]
    assert await order.logs_in()
    await real_stack.delete("management", CHILDREN, tenant.namespace, tenant.name)
    await order.gone()
    assert await tenant.credentials() == []
    assert await order.delivered() == {}


async def test_scheduled_rotation_waits_while_the_delivered_secret_is_immutable(real_stack, tenants):
    tenant = tenants()
    user, secret = tenant.user, ("management", SECRETS, tenant.namespace, f"{tenant.name}-credentials")
    await tenant.ready(user)
    await kube.patch(real_stack.stack, *secret, {"immutable": True})
    await user.backdate("lastPasswordRotation")
    assert (await user.wait_for_message("UserReady", "is immutable"))["status"] == "True"
    assert await user.logs_in()
    await real_stack.delete(*secret)
    await user.ready_with(passwordGeneration=2)
    assert await user.logs_in()


@pytest.mark.parametrize("regions", [1, 2])
async def test_service_with_endpoints_of_other_regions_survives_the_orders_deletion(real_stack, register, regions):
    service = await register(catalog=catalog("public")).place()
    id_ = (await service.is_ready())["status"]["catalog"]["serviceID"]
    fields = {"service_id": id_, "interface": "public", "url": "https://two.example.org"}
    theirs = {(await real_stack.keystone.create("endpoints", **fields))["id"] for _ in range(regions)}
    await service.delete()
    await service.gone()
    assert {each["id"] for each in await real_stack.keystone.endpoints(id_)} == theirs
    assert f"({id_}) stays in the catalog" in real_stack.log("worker")
    await real_stack.keystone.delete("services", id_)
