"""The uninstall of docs/how-to/uninstall.md that keeps the tenants' resources, with Helm and orders of every kind."""

import pytest

from deploy.local import kube
from tests import ROOT
from tests.support.deploy.installed import installed
from tests.support.pages import commands_under
from tests.support.stack.bystander import credentials_when_ready, working_throughout
from tests.support.stack.kinds import check_removal, delivered_to, keystone_ids, kind_of, unplaced_orders
from tests.support.stack.shell import Shell

pytestmark = pytest.mark.timeout(1200)

PAGE = ROOT / "docs" / "how-to" / "uninstall.md"


async def test_resources_and_secrets_outlive_the_uninstall_and_a_new_installation_takes_them_over(
    real_stack, helm, tmp_path
):
    pause, uninstall, _, orphan, _ = commands_under(PAGE, "Keep the tenants' resources")
    shells = [
        Shell(real_stack, tmp_path, KUBECONFIG=str(kube.kubeconfig(real_stack.stack, cluster)))
        for cluster in ("management", "target")
    ]
    async with unplaced_orders(real_stack) as every:
        orders = [order for order in every if kind_of(order) != "CredentialRotation"]
        async with installed(real_stack, helm, tmp_path) as product:
            credentials = await credentials_when_ready(orders)
            for order in orders:
                await order.protect()
            ids = await keystone_ids(real_stack)
            async with working_throughout(credentials):
                for shell in shells:
                    await shell.run(pause)
                await product.end()
                await shells[0].run(uninstall.replace("helm", str(helm.program), 1))
                for shell in shells:
                    assert "Warning" not in await shell.run(orphan)
                for order, values in credentials:
                    assert (await order.live(), await delivered_to(order)) == (None, values)

        credentials = await credentials_when_ready(orders)
        async with working_throughout(credentials):
            assert await keystone_ids(real_stack) == ids
        for order in orders:
            await order.delete()
        await check_removal(real_stack, orders, credentials)
