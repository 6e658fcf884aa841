"""The procedures "Retire a cluster" of docs/how-to/target-clusters.md, beside a tenant with the same namespace."""

import asyncio

import pytest

from deploy.local import kube
from deploy.local.parts import mariadb, rabbitmq
from tests import ROOT
from tests.support.command_line import failed, found, run
from tests.support.pages import commands_under
from tests.support.stack.bystander import accepted, credentials_when_ready, tenant_orders, working_throughout
from tests.support.stack.kinds import check_removal, kind_of
from tests.support.stack.shell import Shell
from tests.support.stack.stage import CP, PLANES, unique
from tests.support.stack.vhosts import needs_broker

pytestmark = [pytest.mark.timeout(1200), needs_broker]

PAGE = ROOT / "docs" / "how-to" / "target-clusters.md"
DELETE_ORDERS, DEREGISTER, _ = commands_under(PAGE, "Retire a cluster")
REVOKE, CLEAN_UP, FORGET = commands_under(PAGE, "If the cluster is already gone")


@pytest.fixture
async def admin(real_stack, tmp_path):
    """An administrator's shell. The cluster is registered and assigned again afterward."""
    plane = (real_stack.stack, "management", PLANES, CP.namespace, CP.name)
    assignments = (await kube.get(*plane))["spec"]["namespaceAssignments"]
    yield Shell(real_stack, tmp_path)
    await kube.patch(*plane, {"spec": {"namespaceAssignments": assignments}})
    await real_stack.start("operator")


async def test_retiring_a_running_cluster_revokes_its_credentials(real_stack, admin, other_tenant, tmp_path):
    orders = tenant_orders(real_stack, unique("retired"), "team-a", "target")
    credentials = await credentials_when_ready(orders)
    for order in orders:
        await order.protect()
    target = Shell(real_stack, tmp_path, KUBECONFIG=str(kube.kubeconfig(real_stack.stack, "target")))
    async with working_throughout(other_tenant):
        await target.run(DELETE_ORDERS.replace("edge-1", '"$(kubectl config current-context)"'))
        await admin.run(DEREGISTER)
        await check_removal(real_stack, orders, credentials)
    assert failed(await run(real_stack.stack, "doctor", "-o", "json")) == []


async def test_retiring_a_lost_cluster_revokes_its_credentials_and_keeps_its_data(real_stack, admin, other_tenant):
    name = unique("lost")
    orders = tenant_orders(real_stack, name, "team-a", "target")
    by_kind = {kind_of(order): order for order in orders}
    database, vhost = by_kind["MariaDBDatabase"], by_kind["RabbitMQVhost"]
    credentials = await credentials_when_ready(orders)

    async with working_throughout(other_tenant), real_stack.without("controllers-target", "target"):
        await admin.run(REVOKE)
        assert await accepted(credentials) == []
        await admin.run(DEREGISTER)
        finding = found(await run(real_stack.stack, "doctor", "-o", "json"), database.workflow_id, "has left behind")
        assert "Retire a cluster" in finding["remedy"]

        await admin.run(CLEAN_UP, seconds=400)
        await admin.run(FORGET)
        assert failed(await run(real_stack.stack, "doctor", "-o", "json")) == []
        assert await accepted(credentials) == []
        assert await real_stack.keystone.users(name=name) == await by_kind["KeystoneCatalogEntry"].rows() == []
        (project,) = await real_stack.keystone.projects(name=name)
        assert await database.has_schema()
        assert await database.estate.role(database.role) is None
        assert await vhost.row()

    await real_stack.keystone.delete("projects", project["id"])
    await asyncio.to_thread(mariadb.execute, real_stack.stack, (f"DROP DATABASE {database.effective}", ()))
    await rabbitmq.request(real_stack.stack, "DELETE", f"/vhosts/{vhost.vhost}")
    for order in orders:
        await order.delete()
        await kube.patch(
            real_stack.stack, "target", order.resource, order.namespace, order.name, {"metadata": {"finalizers": None}}
        )
