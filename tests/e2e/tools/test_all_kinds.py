"""All kinds as a GitOps tool applies and deletes them: together, and in no particular order."""

import asyncio

import pytest
import yaml

from deploy.local import kube
from deploy.local.parts import rabbitmq
from tests.support.stack.databases import DATABASES, GENERATORS
from tests.support.stack.kinds import unplaced_orders
from tests.support.stack.shell import Shell
from tests.support.stack.tenants import CHILD_RESOURCES, Ordered
from tests.support.stack.vhosts import needs_broker

pytestmark = [pytest.mark.timeout(900), needs_broker]
WITH_BACKUP = ("KeystoneUser", "KeystoneApplicationCredential", "RabbitMQVhost")


async def everything(stage):
    """What Keystone, the broker and both clusters hold, by place."""
    found = {name: await stage.keystone.request("GET", f"/{name}") for name in ("users", "projects", "services")}
    found |= {
        f"broker's {name}": await rabbitmq.request(stage.stack, "GET", f"/{name}") for name in ("users", "vhosts")
    }
    resources = {*CHILD_RESOURCES.values(), DATABASES, GENERATORS}
    for cluster, resource in (("target", "secrets"), *(("management", each) for each in resources)):
        found[f"{resource} on {cluster}"] = [
            each["metadata"] for each in await kube.items(stage.stack, cluster, resource)
        ]
    return found


async def test_one_apply_makes_every_kind_ready_and_one_delete_leaves_nothing(real_stack, tmp_path):
    shell, target = Shell(real_stack, tmp_path), kube.kubeconfig(real_stack.stack, "target")

    async def kubectl(words):
        await asyncio.gather(
            shell.run(f"kubectl {words} -f {tmp_path}/management"),
            shell.run(f"kubectl --kubeconfig {target} {words} -f {tmp_path}/target"),
        )

    async def places_of(orders):
        found = await everything(real_stack)
        return {place for place, content in found.items() if any(order.name in str(content) for order in orders)}

    async with unplaced_orders(real_stack) as orders:
        for order in orders:
            (tmp_path / order.cluster).mkdir(exist_ok=True)
            (tmp_path / order.cluster / f"{order.body['kind']}.yaml").write_text(yaml.safe_dump(order.body))
        await kubectl("apply")
        await kubectl("wait --for=condition=Ready --timeout=150s")
        assert await places_of(orders) >= {"users", "projects", "services", "broker's users", "secrets on target"}
        backed_up = [order for order in orders if order.body["kind"] in WITH_BACKUP]
        assert all([await order.stored("metadata") for order in backed_up])

        await kubectl("delete --timeout=150s")
        assert await places_of(orders) == set()
        assert not any([await order.stored("metadata") for order in backed_up])
        for order in orders:
            if not isinstance(order, Ordered):  # these two also look into MariaDB and OpenBao
                await order.left_nothing()
