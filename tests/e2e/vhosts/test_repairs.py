"""What is lost or edited around a vhost, on the real broker."""

import pytest

from deploy.local import kube
from deploy.local.parts.planes import secret
from tests.support.stack.stage import until
from tests.support.stack.tenants import CHILD_RESOURCES
from tests.support.stack.vhosts import needs_broker, opens

pytestmark = [pytest.mark.timeout(900), needs_broker]


@pytest.mark.row("Q13")
async def test_lost_password_user_or_permission_triggers_a_rotation(bus):
    order = await bus.ready(rotation={"gracePeriod": "0s"})
    for number, (kind, stem) in enumerate(
        (("Secret", "password"), ("BrokerUser", "user"), ("Permission", "permission")), 1
    ):
        await bus.stage.delete(
            "management", CHILD_RESOURCES[kind], order.plane.namespace, f"{order.prefix}{stem}-v{number}"
        )
        await until(order.url, lambda url, number=number: f"-v{number + 1}:" in url)
        assert await opens(await order.url())
        await until(order.users, [number + 1].__eq__)
        await order.ready_with(passwordGeneration=number + 1, previousPasswordGeneration=None)


@pytest.mark.row("Q30", "Q07")
@pytest.mark.parametrize("lost", ["/vhosts/{vhost}", "/users/{vhost}-v1", "/permissions/{vhost}/{vhost}-v1"])
async def test_objects_lost_in_the_broker_are_declared_again_without_a_rotation(bus, lost):
    order = await bus.ready()
    url = await order.url()
    await bus.api("DELETE", lost.format(vhost=order.vhost))
    assert not await opens(url)
    await order.resync()
    await order.ready_with(passwordGeneration=1)
    assert await opens(url)
    message = (await order.reads("VhostReady", "VhostProvisioned"))["message"]
    assert ("without its messages" in message) == lost.startswith("/vhosts")


@pytest.mark.row("Q30")
async def test_resync_restores_a_broker_permission_that_was_restricted_by_hand(bus):
    order = await bus.ready()
    path = f"/permissions/{order.vhost}/{order.vhost}-v1"
    await bus.api("PUT", path, {"configure": "^$", "write": "^$", "read": "^$"})
    await order.resync()
    await order.ready_with(passwordGeneration=1)
    await order.send("permitted")
    assert await order.receive() == "permitted"


@pytest.mark.row("Q23")
async def test_the_delivered_secret_is_repaired_and_a_foreign_one_is_left_alone(bus):
    order, here = bus.order(), bus.stage.stack
    where = ("management", "secrets", order.namespace, f"{order.name}-credentials")
    await kube.apply(here, "management", [secret(*where[2:], password="theirs")])
    foreign = await kube.get(here, *where)
    await (await order.place()).reads("DeliveryReady", "DeliveryRefused")
    assert await kube.get(here, *where) == foreign

    await bus.stage.delete(*where)
    await order.is_ready()
    values = await order.delivered()
    await kube.patch(here, *where, {"stringData": {"transport_url": "edited", "note": "kept"}})
    await until(order.delivered, {**values, "note": "kept"}.__eq__)
    await bus.stage.delete(*where)
    await until(order.delivered, values.__eq__)


async def test_a_vhost_at_its_limit_of_connections_stays_ready_and_keeps_the_limit(bus):
    order = await bus.ready()
    await order.patch_child("Vhost", "vhost", {"spec": {"limits": {"connections": 0}}})
    url = await order.url()
    await until(lambda: opens(url), lambda is_open: not is_open)
    assert (await order.resync())["ready"]
    assert (await order.child("Vhost", "vhost"))["spec"]["limits"] == {"connections": 0}


async def test_deleting_the_vhost_child_drops_no_message(bus):
    order = await bus.ready()
    await order.send("kept")
    uid = (await order.child("Vhost", "vhost"))["metadata"]["uid"]
    await bus.stage.delete("management", CHILD_RESOURCES["Vhost"], order.plane.namespace, f"{order.prefix}vhost")
    await until(lambda: order.child("Vhost", "vhost"), lambda live: live and live["metadata"]["uid"] != uid)
    assert await order.receive() == "kept"
