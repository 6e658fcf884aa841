"""What becomes of open AMQP connections when access ends. `outages/test_revoke.py` covers `revoke`."""

import asyncio

import pytest

from tests.support.stack.shell import Shell
from tests.support.stack.vhosts import closed, connect, is_open, needs_broker

pytestmark = [pytest.mark.timeout(900), needs_broker]


@pytest.mark.parametrize("ending", ["rotate --now", "Retain", "Delete"])
async def test_connections_outlast_a_rotation_and_end_with_their_access(bus, tmp_path, ending):
    shell = Shell(bus.stage, tmp_path)
    order = await bus.order().place()
    namesake, _ = await asyncio.gather(bus.ready(order.name, "target"), order.is_ready())
    async with connect(await order.url()) as previous, connect(await namesake.url()) as other:
        await shell.run(f"c5c3-orders rotate {order.workflow_id}")
        await order.ready_with(passwordGeneration=2, previousPasswordGeneration=1)
        async with connect(await order.url()) as current:
            assert [await is_open(each) for each in (previous, current)] == [True, True]
            printed = ""
            if ending == "rotate --now":
                printed = await shell.run(f"c5c3-orders rotate --now --timeout 100s {order.workflow_id}")
            else:
                await order.edit(deletionPolicy=ending)
                await order.remove()
            await closed(previous, current)
        assert await is_open(other)
    assert "Keystone" not in printed
    if ending == "Retain":
        await bus.api("DELETE", f"/vhosts/{order.vhost}")
