"""A revoke request outlasts outages, and does not hold deletions."""

import pytest

from deploy.local import kube
from tests.support.stack.admins import administrator, saved
from tests.support.stack.restricted_admin import plane  # noqa: F401
from tests.support.stack.revoke_requests import whole_tenant
from tests.support.stack.shell import Shell
from tests.support.stack.stage import PLANES, Plane, condition, unique
from tests.support.stack.tenants import Tenant
from tests.support.stack.vhosts import needs_broker

pytestmark = [pytest.mark.timeout(1800), needs_broker]


async def test_revoke_survives_a_restart_of_the_broker_and_the_orders_can_still_be_deleted(real_stack, tmp_path):
    async with whole_tenant(real_stack, tmp_path) as tenant:
        await tenant.shell.run(f"c5c3-orders pause {tenant.vhost.workflow_id}")
        before = await tenant.delivered()
        await tenant.revoke()
        async with real_stack.without("rabbitmq", "topology-operator"):
            pass
        await tenant.revoke()
        assert await tenant.accepted(before) == set()

        await tenant.revoke("--undo")
        assert await tenant.accepted(await tenant.delivered()) == set(before)

        await tenant.shell.run(f"c5c3-orders unpause {tenant.vhost.workflow_id}")
        await tenant.revoke("--disable-projects")
        await tenant.remove()
        await tenant.database.left_nothing()
        await tenant.service.left_nothing()
        assert await real_stack.keystone.users(name=tenant.identity.name) == []


async def test_revoke_ends_a_tenants_access_even_while_its_target_cluster_is_down(real_stack, tmp_path):
    async with whole_tenant(real_stack, tmp_path, "target") as tenant:
        before = await tenant.delivered()
        async with real_stack.without("target"):
            await tenant.revoke()
            assert await tenant.accepted(before) == set()
        await tenant.identity.user.reads("UserReady", "AccessRevoked")
        await tenant.revoke("--undo")
        assert await tenant.accepted(await tenant.delivered()) == set(before)


async def test_revoke_during_a_keystone_outage_completes_after_the_outage(real_stack, tenants, tmp_path):
    tenant, shell = tenants(), Shell(real_stack, tmp_path)
    await tenant.ready()
    async with real_stack.without("keystone"):
        printed = await shell.run("! c5c3-orders revoke team-a --yes --timeout 40s")
    print(printed)
    assert "Timed out" in printed
    assert "\nrevoked" not in printed
    await _ends_and_comes_back(tenant, shell)


async def test_revoke_and_undo_work_with_a_restricted_admin_credential(real_stack, plane, tmp_path):  # noqa: F811
    tenant = Tenant(real_stack, unique("tenant"), plane=plane)
    await tenant.ready()
    await _ends_and_comes_back(tenant, Shell(real_stack, tmp_path))
    await tenant.remove()


async def test_undo_finishes_after_the_planes_cloud_was_renamed(real_stack, tmp_path):
    here, served, shell = real_stack.stack, Plane(unique("mine"), "my-cloud"), Shell(real_stack, tmp_path)
    tenant = Tenant(real_stack, unique("tenant"), plane=served)
    for order in (tenant.user, tenant.credential):
        order.spec["secret"] = {"cloudName": "admin"}  # or the delivered entry is renamed too
    async with administrator(real_stack) as admin, real_stack.served_namespace(served):
        init = f"c5c3-orders plane init {served.name} -n my-cloud --os-cloud mine --assign team-a=member"
        await shell.run(f"OS_CLIENT_CONFIG_FILE={saved(tmp_path, mine=admin.cloud())} {init} | kubectl apply -f -")
        await tenant.ready()
        await shell.run("c5c3-orders revoke team-a --yes")

        renamed = {"spec": {"korc": {"adminCredential": {"cloudCredentialsRef": {"cloudName": "root"}}}}}
        await kube.patch(here, "management", PLANES, served.namespace, served.name, renamed)
        await shell.run(f"kubectl -n my-cloud wait --for=condition=Ready --timeout=90s controlplane/{served.name}")
        await shell.run("c5c3-orders revoke team-a --yes --undo")
        assert all([await tenant.user.logs_in(), await tenant.credential.logs_in()])
        await tenant.remove()


async def test_order_whose_deletion_is_held_does_not_keep_reporting_revoke(real_stack, tenants, tmp_path):
    tenant, shell = tenants(), Shell(real_stack, tmp_path)
    await tenant.ready(tenant.user, tenant.project, tenant.role)
    await shell.run("c5c3-orders revoke team-a --yes")
    await tenant.user.delete()
    await tenant.user.reads("UserReady", "ReferencedByRoleAssignments")
    delivery = condition(await tenant.user.live(), "DeliveryReady")
    await tenant.remove()
    await shell.run("c5c3-orders revoke team-a --yes --undo")
    assert delivery["reason"] == "Deleting"


async def _ends_and_comes_back(tenant, shell):
    before = {order.kind: await order.delivered() for order in (tenant.user, tenant.credential)}
    print(await shell.run("time c5c3-orders revoke team-a --yes"))
    assert not any([await tenant.user.logs_in(values) for values in before.values()])
    print(await shell.run("time c5c3-orders revoke team-a --yes --undo"))
    assert not any([await tenant.user.logs_in(values) for values in before.values()])
    assert await tenant.user.logs_in()
    assert await tenant.credential.logs_in()
