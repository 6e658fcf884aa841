"""A vhost stays with its order on the real broker, even if another order has the same hash."""

import pytest

from activities.api.orders.identity import OrderRef
from tests.support.stack.stage import PLANES, until
from tests.support.stack.tenants import CHILD_RESOURCES
from tests.support.stack.vhosts import bus_of, connect, is_open, needs_broker
from tests.support.vhosts import tags_of

pytestmark = [pytest.mark.timeout(900), needs_broker]


async def is_rejected_and_deleted(rival):
    await (await rival.place()).reads("VhostReady", "VhostCollision", "VhostProvisioned")
    assert not (await rival.resync())["ready"]
    assert await rival.delivered() == {}
    await rival.delete()
    await rival.gone()


async def test_retained_vhost_returns_to_its_namespace_and_goes_to_no_other(bus):
    owner, rival = await bus.same_hash("app", "pr-29795", "pr-83001")
    await (await owner.place()).is_ready()
    await owner.send("kept")
    await owner.edit(deletionPolicy="Retain")
    await owner.remove()

    await is_rejected_and_deleted(rival)
    assert (await owner.row())["tags"] == tags_of(OrderRef.parse(owner.workflow_id))
    await (await owner.place()).is_ready()
    assert await owner.receive() == "kept"


@pytest.mark.prove
@pytest.mark.parametrize(
    ("tags", "namespaces"),
    [("current", ("lab-52236", "lab-125503")), ("without owner", ("dev-2036", "dev-26409"))],
)
async def test_order_on_another_plane_of_the_same_broker_leaves_a_live_vhost_alone(bus, tags, namespaces):
    owner, _ = await bus.same_hash("app", *namespaces)
    await (await owner.place()).is_ready()
    if tags == "without owner":
        await owner.patch_child("Vhost", "vhost", {"spec": {"tags": ["c5c3-orders"]}})
        await until(owner.row, lambda row: row["tags"] == ["c5c3-orders"])
    async with bus_of(bus.stage) as second, connect(await owner.url()) as client:
        _, rival = await second.same_hash("app", *namespaces)
        await is_rejected_and_deleted(rival)
        assert (await is_open(client), await owner.users()) == (True, [1])


@pytest.mark.prove
@pytest.mark.parametrize("lost", ["Vhost", "ControlPlane"])
async def test_vhost_without_an_owner_tag_is_tagged_when_it_is_retained_after_a_loss(bus, lost):
    order = await bus.ready(deletionPolicy="Retain")
    await order.patch_child("Vhost", "vhost", {"spec": {"tags": ["c5c3-orders"]}})
    await until(order.row, lambda row: row["tags"] == ["c5c3-orders"])
    if lost == "Vhost":
        # A frozen order does not recreate its Vhost.
        await bus.ground.assign()
        await order.reads("VhostReady", "NamespaceNotAssigned")
        await bus.stage.delete("management", CHILD_RESOURCES["Vhost"], order.plane.namespace, f"{order.prefix}vhost")
        await until(lambda: order.child("Vhost", "vhost"), lambda live: live is None)
    else:
        await bus.stage.delete("management", PLANES, bus.ground.namespace, bus.ground.name)
    await order.delete()
    await order.gone()
    assert (await order.row())["tags"] == tags_of(OrderRef.parse(order.workflow_id))
    await bus.api("DELETE", f"/vhosts/{order.vhost}")
