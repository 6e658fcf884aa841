"""The layouts of a RabbitmqCluster with TLS, on the real broker, with oslo.messaging as the consumer."""

import asyncio
import sys

import pytest

from deploy.local import kube
from deploy.local.parts.planes import secret
from tests.support.stack.secured_broker import URI, secured_broker
from tests.support.stack.shell import Shell
from tests.support.stack.stage import unique, until
from tests.support.stack.vhosts import call_from_pod, needs_broker

pytestmark = [
    pytest.mark.prove,
    pytest.mark.timeout(1200),
    needs_broker,
    pytest.mark.skipif(sys.platform != "linux", reason="only Linux has more than one loopback address"),
]


@pytest.fixture
async def secured(real_stack, tmp_path):
    async with secured_broker(real_stack, tmp_path) as broker:
        yield broker


async def transport(order):
    """The delivered port, the URL's query, and the CA."""
    values = await order.delivered()
    return values["port"], values["transport_url"].partition("?")[2], values.get("ca.crt")


async def test_with_plain_and_tls_listeners_the_published_port_decides_the_transport(secured):
    bus = secured.bus
    await secured.start()
    near, far = await asyncio.gather(bus.ready(), bus.ready(cluster="target"))
    assert await transport(near) == ("5672", "", None)
    assert await transport(far) == ("5671", "ssl=true", secured.pem("first"))
    assert await secured.serves_a_call(near)
    assert await secured.serves_a_call(far)

    await bus.publish("localhost:5671")
    assert "not valid for 'localhost'" in (await far.reads("DeliveryReady", "MessagingCertificateMismatch"))["message"]
    await bus.publish(f"{secured.host}:5672")
    await far.ready_with(port=5672)
    assert await transport(far) == ("5672", "", None)

    # Only the management API shows a narrowed permission. This host has no plain port for it, and its CA is unknown.
    await bus.ground.patch("secrets", "tls", {"data": {"ca.crt": None}})
    await bus.edit_cluster({"metadata": {"annotations": {URI: None}}})
    await bus.api("PUT", f"/permissions/{near.vhost}/{near.vhost}-v1", {"configure": "", "write": "", "read": ".*"})
    try:
        await near.resync()
        assert "were reduced" in (await near.reads("VhostReady", "LoginRefused"))["message"]
    finally:
        await bus.edit_cluster({"metadata": {"annotations": {URI: f"https://{secured.host}:15671"}}})
    await near.is_ready()


async def test_renewed_ca_of_a_tls_only_broker_is_delivered_to_the_secrets(secured):
    bus = secured.bus
    await secured.start(plain=False)
    orders = await asyncio.gather(bus.ready(), bus.ready(cluster="target"))
    for order in orders:
        assert await transport(order) == ("5671", "ssl=true", secured.pem("first"))
        assert await secured.serves_a_call(order)

    await secured.store_certificate("second")
    for order in orders:
        await until(order.delivered, lambda values: values["ca.crt"] == secured.pem("second"))
        await order.wait_for_message("VhostReady", "cannot be verified")
    secured.mount_certificate()
    await bus.control("eval", "ssl:clear_pem_cache().")
    for order in orders:
        await order.ready_with(passwordGeneration=1)
        assert await secured.serves_a_call(order)


async def test_required_client_certificates_are_reported_and_the_plain_port_still_works(secured):
    bus = secured.bus
    await secured.start(demands_certificates=True)
    near = await bus.ready()
    far = await bus.order(cluster="target").place()
    assert "client certificate" in (await far.reads("VhostReady", "MessagingNotSupported"))["message"]
    assert await far.delivered() == {}
    assert await near.receive() == ""

    await bus.publish(f"{secured.host}:5672")
    await far.ready_with(port=5672)
    assert await far.receive() == ""


async def test_default_user_of_the_broker_may_come_from_an_external_secret_but_not_from_vault(bus):
    here, namespace = bus.stage.stack, bus.ground.namespace
    default = await bus.ground.get("secrets", "rabbitmq-default-user")
    await kube.apply(here, "management", [{**secret(namespace, "external"), "data": default["data"]}])
    await bus.stage.delete("management", "secrets", namespace, "rabbitmq-default-user")
    await bus.edit_cluster({"spec": {"secretBackend": {"vault": {"role": "mq", "defaultUserPath": "secret/data/mq"}}}})
    await bus.edit_cluster({"status": {"binding": None, "defaultUser": {"secretReference": None}}}, "status")
    order = await bus.order().place()
    assert "Vault" in (await order.reads("VhostReady", "MessagingNotSupported"))["message"]

    await bus.edit_cluster({"spec": {"secretBackend": {"vault": None, "externalSecret": {"name": "external"}}}})
    absent = {"name": "rabbitmq-default-user", "namespace": namespace, "keys": {}}
    status = {"binding": {"name": "external"}, "defaultUser": {"secretReference": absent}}
    await bus.edit_cluster({"status": status}, "status")
    await order.is_ready()
    await order.send("hello")
    assert await order.receive() == "hello"


async def test_printed_env_serves_a_call_over_tls(secured, tmp_path):
    stage = secured.bus.stage
    name = unique("jobs")
    await secured.start(plain=False)
    order = await secured.bus.ready(f"{name}-bus")
    assert await transport(order) == ("5671", "ssl=true", secured.pem("first"))

    shell = Shell(stage, tmp_path)
    new_service = (
        f"c5c3-orders new service {name} -n team-a --type {name} --url https://example.com --plane openstack/cp"
        f" --mount-path {tmp_path}/secrets"
    )
    await shell.run(f"{new_service} | kubectl apply -f -; {new_service} --vhost --env > {tmp_path}/pod.yaml")
    try:
        await shell.run(f"c5c3-orders wait kssvc/{name} -n team-a --timeout 2m")
        assert await call_from_pod(stage, shell, "team-a", tmp_path / "pod.yaml")
    finally:
        await shell.run(f"kubectl delete kssvc/{name} -n team-a")
