"""What the deletion of a vhost removes, and what it leaves alone."""

import asyncio

import pytest

from deploy.local import kube
from deploy.local.parts import rabbitmq
from tests.support.stack.stage import PLANES, until
from tests.support.stack.vhosts import bus_of, closed, connect, is_open, needs_broker, opens

pytestmark = [pytest.mark.timeout(900), needs_broker]
EVERYTHING = {"configure": ".*", "write": ".*", "read": ".*"}


@pytest.mark.row("Q16")
async def test_retain_keeps_the_messages_for_the_next_order_and_delete_drops_them(bus):
    first = await bus.ready(deletionPolicy="Retain")
    await first.send("kept")
    await first.remove()
    second = await bus.ready(first.name)
    assert await second.receive() == "kept"
    await second.send("dropped")
    await second.remove()
    assert await (await bus.ready(first.name)).receive() == ""


@pytest.mark.row("Q17")
async def test_deletion_follows_the_current_policy_even_for_a_frozen_order(bus):
    dropped, kept = await asyncio.gather(bus.ready(deletionPolicy="Retain"), bus.ready())
    await bus.ground.assign()
    for order, policy in ((dropped, "Delete"), (kept, "Retain")):
        await order.reads("VhostReady", "NamespaceNotAssigned")
        await order.edit(deletionPolicy=policy)
        await order.remove()
    assert (await dropped.row(), bool(await kept.row())) == (None, True)
    await bus.api("DELETE", f"/vhosts/{kept.vhost}")


@pytest.mark.row("Q19")
async def test_deletion_waits_while_the_broker_has_zero_replicas_and_then_leaves_nothing(bus):
    order = await bus.ready()
    await bus.edit_cluster({"spec": {"replicas": 0}})
    await order.delete()
    assert "scaled to zero" in (await order.reads("VhostReady", "WaitingForMessaging"))["message"]
    assert "BrokerUser/user-v1" in await order.children()
    await bus.edit_cluster({"spec": {"replicas": 1}})
    await order.remove()
    assert await order.row() is None


@pytest.mark.row("Q19", "Q14")
async def test_broker_user_whose_child_vanished_at_zero_replicas_is_still_removed_by_the_teardown(bus):
    order = await bus.ready(passwordGeneration=3)
    url = await order.url()
    await bus.edit_cluster({"spec": {"replicas": 0}})
    await bus.stage.delete("management", "users.rabbitmq.com", order.plane.namespace, f"{order.prefix}user-v3")
    await until(lambda: order.child("BrokerUser", "user-v3"), lambda live: live is None)
    assert await opens(url)
    await order.delete()
    await bus.edit_cluster({"spec": {"replicas": 1}})
    await order.remove()


@pytest.mark.row("Q19")
async def test_without_the_plane_the_order_is_released_and_the_operator_removes_its_user(bus):
    order = await bus.ready()
    await bus.stage.delete("management", PLANES, bus.ground.namespace, bus.ground.name)
    await order.delete()
    await order.gone()
    await until(order.users, [].__eq__)
    await until(order.row, lambda row: row is None)


@pytest.mark.row("Q07")
async def test_vhost_and_user_created_by_hand_outlive_an_order_of_the_same_name(bus):
    order = bus.order()
    user, theirs = f"{order.vhost}-v1", f"{order.name}-theirs"
    for vhost in (order.vhost, theirs):
        await bus.api("PUT", f"/vhosts/{vhost}", {"description": "by hand", "tags": "mine"})
    await bus.api("PUT", f"/users/{user}", {"password": "by hand", "tags": "monitoring"})
    await bus.api("PUT", f"/permissions/{theirs}/{user}", EVERYTHING)

    async def by_hand():
        return (
            await order.row(),
            await bus.api("GET", f"/users/{user}"),
            await bus.api("GET", f"/users/{user}/permissions"),
        )

    before = await by_hand()
    message = (await (await order.place()).reads("VhostReady", "VhostCollision"))["message"]
    await order.delete()
    await order.gone()
    assert await by_hand() == before

    await order.place()
    await bus.control(*message.partition("`rabbitmqctl ")[2].partition("`")[0].split())
    await order.resync()
    await order.ready_with(passwordGeneration=2)
    await order.delete()
    await order.gone()
    assert await by_hand() == (None, *before[1:])
    await bus.api("DELETE", f"/users/{user}")
    await bus.api("DELETE", f"/vhosts/{theirs}")


async def test_a_protected_vhost_is_reported_and_can_be_retained_instead(bus):
    order = await bus.ready()
    if await bus.api("POST", f"/vhosts/{order.vhost}/deletion/protection", {}) is None and "protect" not in str(
        await order.row()
    ):
        pytest.skip("this broker is older than RabbitMQ 4.1")
    await order.delete()
    await order.wait_for_message("Ready", "protected_from_deletion")
    await order.edit(deletionPolicy="Retain")
    await order.remove()
    assert await order.row()
    await bus.api("DELETE", f"/vhosts/{order.vhost}/deletion/protection")
    await bus.api("DELETE", f"/vhosts/{order.vhost}")


async def test_order_moves_to_the_planes_new_rabbitmq_cluster_once_the_former_is_gone(bus):
    order, here, namespace = await bus.ready(rotation={"gracePeriod": "0s"}), bus.stage.stack, bus.ground.namespace
    await rabbitmq.describe_cluster(here, namespace, "second")
    await bus.ground.patch(
        PLANES, bus.ground.name, {"spec": {"infrastructure": {"messaging": {"clusterRef": {"name": "second"}}}}}
    )
    assert (await order.resync())["ready"]
    await bus.stage.delete("management", rabbitmq.CLUSTERS, namespace, "rabbitmq")
    await order.resync()
    await order.wait_for_message("VhostReady", f"RabbitmqCluster {namespace}/second")
    await order.ready_with(passwordGeneration=2)
    assert await opens(await order.url())


async def test_retained_vhost_goes_to_its_next_order_on_another_plane_without_the_former_clients(bus):
    first = await bus.ready(deletionPolicy="Retain")
    await first.send("kept")
    url = await first.url()
    async with bus_of(bus.stage) as other, connect(url) as former:
        await first.remove()
        second = await other.ready(first.name)
        await closed(former)
        assert (await second.receive(), await opens(url)) == ("kept", False)


SAME_HASH = {"Retain": ("shop-58402", "shop-158204"), "Delete": ("mall-54232", "mall-88019")}
"""Each case has namespaces of its own, because the cases can run at the same time."""


@pytest.mark.parametrize("policy", SAME_HASH)
async def test_deleting_a_refused_order_with_the_same_hash_leaves_the_other_vhost_alone(bus, policy):
    owner, refused = bus.order("jobs"), bus.order("jobs", deletionPolicy=policy)
    owner.namespace, refused.namespace = names = SAME_HASH[policy]
    assert owner.vhost == refused.vhost
    namespaces = [{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}} for name in names]
    await kube.apply(bus.stage.stack, "management", namespaces)
    await bus.ground.assign(*({"namespace": name} for name in names))
    await (await owner.place()).is_ready()
    async with connect(await owner.url()) as client:
        await (await refused.place()).reads("VhostReady", "VhostCollision")
        await refused.delete()
        await refused.gone()
        assert await is_open(client)
