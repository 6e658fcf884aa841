"""A vhost on the real broker, through the real topology operator."""

import asyncio

import pytest

from tests.support.stack.stage import until
from tests.support.stack.vhosts import closed, connect, is_open, needs_broker, opens

pytestmark = [pytest.mark.timeout(900), needs_broker]


@pytest.mark.row("Q01", "Q19", "Q21", "Q04")
async def test_vhost_works_from_either_cluster_and_its_deletion_leaves_nothing(bus):
    near, far = await asyncio.gather(bus.ready("jobs"), bus.ready("jobs", "target"))
    port = bus.stage.stack.ports["rabbitmq"]
    for order, other in ((near, far), (far, near)):
        values = await order.delivered()
        assert (
            values["transport_url"] == f"rabbit://{order.vhost}-v1:{values['password']}@127.0.0.1:{port}/{order.vhost}"
        )
        assert (await order.stored())["data"] == values
        await order.send(order.cluster)
        assert await order.receive() == order.cluster
        assert not await opens(values["transport_url"], other.vhost)
        assert not await opens(values["transport_url"], "%2F")
        await order.ready_with(vhost=order.vhost, username=values["username"], host="127.0.0.1", port=port)

    await bus.publish("[::1]:5673")
    await until(far.url, lambda url: "@[::1]:5673/" in url)
    await far.ready_with(host="::1", port=5673)
    await asyncio.gather(near.remove(), far.remove())
    assert (await near.row(), await far.row()) == (None, None)


@pytest.mark.row("Q09")
async def test_connected_old_broker_user_is_kept_until_the_spec_raises_the_generation(bus):
    order = await bus.ready(rotation={"gracePeriod": "2s"})
    first = await order.url()
    since = (await order.reads("Ready", "AllReady"))["lastTransitionTime"]
    async with connect(first) as connection:
        await order.backdate("lastRotation")
        await order.ready_with(
            passwordGeneration=2, previousPasswordGeneration=None, connectedUsers=[f"{order.vhost}-v1"]
        )
        second = await order.url()
        assert [await opens(url) for url in (first, second)] == [True, True]

        await order.backdate("lastRotation")
        await order.ready_with(passwordGeneration=3)
        await until(order.users, [1, 3].__eq__)
        assert not await opens(second)
        assert (await order.reads("VhostReady", "VhostProvisioned"))["lastTransitionTime"] <= since
        assert await is_open(connection)

        await order.edit(passwordGeneration=3)
        await until(order.users, [3].__eq__)
        await closed(connection)
    assert not await opens(first)
    await order.ready_with(connectedUsers=None)
    await until(order.children, lambda found: not [name for name in found if name.endswith(("-v1", "-v2"))])
