"""Vhosts while the broker, the topology operator or OpenBao is away."""

import asyncio
import shutil
from contextlib import asynccontextmanager
from datetime import UTC, datetime, timedelta

import pytest

from deploy.local.parts import openbao, rabbitmq
from deploy.openbao.bootstrap import Bootstrap
from tests.support.stack.leaks import metrics
from tests.support.stack.stage import until
from tests.support.stack.vhosts import needs_broker, opens, oslo

pytestmark = [pytest.mark.timeout(900), needs_broker]


async def replicas_ready(bus, status, ago=0):
    """What the cluster operator reports around a restart."""
    since = f"{datetime.now(UTC) - timedelta(seconds=ago):%Y-%m-%dT%H:%M:%SZ}"
    conditions = [
        {"type": each, "status": status, "lastTransitionTime": since}
        for each in ("AllReplicasReady", "ClusterAvailable")
    ]
    await bus.edit_cluster({"status": {"conditions": conditions}}, "status")


@asynccontextmanager
async def restart(bus):
    async with bus.stage.without("rabbitmq"):
        await replicas_ready(bus, "False")
        yield
    await replicas_ready(bus, "True")


@pytest.mark.row("Q09")
async def test_oslo_messaging_loses_no_call_during_two_rotations_and_a_restart(bus, tmp_path):
    order = await bus.ready(rotation={"gracePeriod": "3s"})
    kept = [f"{order.vhost}-v1"]
    async with oslo(bus, "server", tmp_path) as server, oslo(bus, "client", tmp_path) as client:
        assert await server(await order.url()) == "serving"

        async def calls_until(holds):
            async def call():
                assert await client(await order.url()) == "True"
                return await order.status()

            await until(call, holds)

        await calls_until(bool)
        await order.backdate("lastRotation")
        await calls_until(lambda status: status.get("connectedUsers") == kept)
        async with restart(bus):
            await order.reads("VhostReady", "WaitingForMessaging")
        await order.is_ready()
        await calls_until(bool)
        await order.backdate("lastRotation")
        await calls_until(
            lambda status: status["passwordGeneration"] == 3 and "previousPasswordGeneration" not in status
        )
        await until(order.users, [1, 3].__eq__)
        await calls_until(lambda status: status.get("connectedUsers") == kept)
        assert kept[0] in (await order.reads("VhostReady", "VhostProvisioned"))["message"]
        line = b'c5c3_unfinished_rotations{kind="RabbitMQVhost"'
        await until(lambda: metrics(bus.stage, "watcher"), lambda text: line in text)


@pytest.mark.row("Q30")
async def test_vhost_and_users_are_recreated_on_a_broker_that_lost_its_data(bus):
    order = await bus.ready()
    first = await order.url()
    await order.handle.execute_update("rotate")
    await order.ready_with(passwordGeneration=2)
    second = await order.url()
    async with restart(bus):
        await order.reads("VhostReady", "WaitingForMessaging")
        await order.reads("DeliveryReady", "Delivered")
        await asyncio.to_thread(shutil.rmtree, rabbitmq.folder(bus.stage.stack) / "data")
    await order.ready_with(passwordGeneration=2)
    assert (await order.url(), await opens(second)) == (second, True)
    await until(lambda: opens(first), bool)


@pytest.mark.row("Q30", "Q25")
async def test_without_the_topology_operator_an_order_is_ready_only_while_its_login_works(bus):
    order = await bus.ready()
    async with bus.stage.without("topology-operator"):
        assert (await order.resync())["ready"]
        await bus.api("DELETE", f"/users/{order.vhost}-v1")
        await order.handle.signal("resync")
        await order.reads("Ready", "NotAllReady")
    await order.resync()
    await order.ready_with(passwordGeneration=1)
    assert await opens(await order.url())


@pytest.mark.row("Q10", "Q22")
async def test_new_user_is_delivered_only_after_its_backup_and_the_old_one_stays_until_then(bus):
    order = await bus.ready(rotation={"gracePeriod": "0s"})
    first, bao = await order.url(), openbao.connection(bus.stage.stack)
    client = bao.client()
    for name in ("eso-tenant", "c5c3-backup-deletion"):
        if policy := await asyncio.to_thread(client.read, f"sys/policies/acl/{name}"):
            await asyncio.to_thread(
                client.sys.create_or_update_acl_policy, name, policy["data"]["policy"].replace("/rabbitmq/", "/none/")
            )
    try:
        await order.edit(passwordGeneration=2)
        await order.wait_for_message("DeliveryReady", "403")
        await order.resync()
        assert (await order.url(), await opens(first), await order.users()) == (first, True, [1, 2])
    finally:
        await asyncio.to_thread(Bootstrap(bao).policies)
    await order.ready_with(passwordGeneration=2)
    assert (await order.stored())["data"]["transport_url"] == await order.url() != first
    await until(order.users, [2].__eq__)
