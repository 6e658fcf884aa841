"""Vhosts from 0.7.0, which has neither owner tags nor `managementAccess`, through upgrades and a rollback."""

import asyncio

import pytest

from activities.api.orders.identity import OrderRef
from tests.support.stack.stage import until
from tests.support.stack.vhosts import bus_of, needs_broker
from tests.support.upgrades.installing import CHECKOUT, RELEASE_0_7, install, installed
from tests.support.vhosts import tags_of

pytestmark = [pytest.mark.timeout(1200), needs_broker]


async def retain(order):
    await order.edit(deletionPolicy="Retain")
    await order.remove()


async def has_owner_tag(order):
    return (await order.row())["tags"] == tags_of(OrderRef.parse(order.workflow_id))


async def topology_of(order):
    """Returns what a write to the order's Vhost and Users would change."""
    children = await order.children()
    return {
        name: (child["metadata"]["generation"], child["metadata"].get("annotations"))
        for name, child in children.items()
        if name.startswith(("Vhost/", "BrokerUser/"))
    }


async def test_vhosts_keep_their_users_messages_and_owner_through_an_upgrade_and_a_rollback(real_stack, tmp_path):
    async with installed(real_stack, RELEASE_0_7, tmp_path) as previous, bus_of(real_stack) as bus:
        retained = await bus.ready()
        await retained.send("retained by 0.7.0")
        await retain(retained)
        edited = await bus.ready()
        await edited.patch_child("BrokerUser", "user-v1", {"spec": {"tags": ["management"]}})
        await until(lambda: edited.manage("/queues"), lambda queues: queues == [])
        owner, rival = await bus.same_hash("app", "old-11414", "old-107244")
        await bus.ground.assign(*({"namespace": order.namespace} for order in (retained, owner, rival)))
        await (await owner.place()).is_ready()
        await owner.send("created by 0.7.0")
        before = [await topology_of(order) for order in (edited, owner)]

        await install(real_stack, CHECKOUT)
        assert [each["ready"] for each in await asyncio.gather(edited.resync(), owner.resync())] == [True, True]
        assert [await topology_of(order) for order in (edited, owner)] == before
        assert [await order.manage("/queues") for order in (edited, owner)] == [[], 401]
        await (await retained.place()).wait_for_message("VhostReady", "hand-over")
        await CHECKOUT.run(real_stack, "hand-over", retained.namespace, f"--plane={bus.ground.namespace}/cp")
        await retained.is_ready()
        assert (await retained.receive(), await has_owner_tag(retained)) == ("retained by 0.7.0", True)
        await retain(owner)

        newer = await retained.handle.describe()
        await install(real_stack, previous)
        # The older worker cannot replay this run, so an update that reaches it fails.
        await until(retained.handle.describe, lambda run: run.run_id != newer.run_id and run.close_time is None)
        assert (await retained.resync())["ready"]
        await retain(retained)

        await install(real_stack, CHECKOUT)
        assert [await has_owner_tag(order) for order in (retained, owner)] == [True, True]
        await (await rival.place()).reads("VhostReady", "VhostCollision")
        await rival.delete()
        await rival.gone()
        for order in (retained, owner):
            await (await order.place()).is_ready()
        assert await owner.receive() == "created by 0.7.0"
