"""`spec.managementAccess` on the real broker. `outages/test_revoke.py` covers `revoke`."""

import asyncio

import pytest

from tests.support.stack.shell import Shell
from tests.support.stack.vhosts import connect, is_open, needs_broker

pytestmark = [pytest.mark.timeout(900), needs_broker]
QUEUES = "/queues?disable_stats=true&columns=vhost,name"


async def test_team_lists_only_its_own_queues_across_a_rotation_until_the_field_is_removed(bus, tmp_path):
    shell = Shell(bus.stage, tmp_path)
    order, other = await asyncio.gather(bus.ready(), bus.ready(cluster="target", managementAccess=True))
    await asyncio.gather(order.send("ours"), other.send("theirs"))
    own_queues = [{"vhost": order.vhost, "name": "jobs"}]
    first = await order.delivered()
    assert await order.manage(QUEUES) == 401
    assert await other.manage(QUEUES) == [{"vhost": other.vhost, "name": "jobs"}]
    assert "managementURL" not in await other.status()

    async with connect(await order.url()) as client:
        await order.edit(managementAccess=True)
        await shell.run(f"c5c3-orders wait {order.workflow_id}")
        assert (await order.manage(QUEUES), await order.delivered()) == (own_queues, first)

        await shell.run(f"c5c3-orders rotate {order.workflow_id}")
        second = await order.delivered()
        assert [await order.manage(QUEUES, each) for each in (first, second)] == [own_queues, own_queues]
        assert (await order.manage("/whoami"))["tags"] == ["management"]
        assert [vhost["name"] for vhost in await order.manage("/vhosts")] == [order.vhost]
        assert [await order.manage(path) for path in (f"/queues/{other.vhost}", "/users")] == [401, 401]

        await order.edit(managementAccess=None)
        await shell.run(f"c5c3-orders wait {order.workflow_id}")
        assert [await order.manage(QUEUES, each) for each in (first, second)] == [401, 401]
        await order.ready_with(passwordGeneration=2, previousPasswordGeneration=1, managementURL=None)
        assert await is_open(client)
