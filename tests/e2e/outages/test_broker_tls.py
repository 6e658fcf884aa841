"""The layouts of a RabbitmqCluster with TLS, on the real broker, with oslo.messaging as the consumer.

The cluster operator's ports are fixed, so the broker opens them on a loopback address of this instance. The topology
operator cannot resolve a Service here, and gets the management API's HTTPS address by its annotation.
"""

from __future__ import annotations

import asyncio
import shutil
import sys
from dataclasses import dataclass
from pathlib import Path

import pytest

from deploy.local import kube
from deploy.local.authority import Pair, authority, issue
from deploy.local.parts import rabbitmq
from deploy.local.parts.planes import secret
from tests.support.stack.shell import Shell
from tests.support.stack.stage import unique, until
from tests.support.stack.vhosts import Bus, Vhost, bus_of, call_from_pod, needs_broker, oslo

pytestmark = [
    pytest.mark.prove,
    pytest.mark.timeout(1200),
    needs_broker,
    pytest.mark.skipif(sys.platform != "linux", reason="only Linux has more than one loopback address"),
]
URI = "rabbitmq.com/operator-connection-uri"


@dataclass
class Secured:
    """A broker with two CAs: `first` or `second` signs its certificate, and `clients` is that of `caSecretName`."""

    bus: Bus
    folder: Path

    @property
    def host(self) -> str:
        high, low = divmod(self.bus.stage.stack.ports["rabbitmq"], 256)
        return f"127.1.{high}.{low}"

    def authority(self, name: str) -> Pair:
        return authority(self.folder, name)

    def pem(self, name: str) -> str:
        return self.authority(name).certificate.read_text()

    async def start(self, *, plain: bool = True, demands_certificates: bool = False) -> None:
        """Does what the cluster operator does for `spec.tls`, and sets that field. The demand is Erlang's default."""
        here, stage = self.bus.stage.stack, self.bus.stage
        await self.store_certificate("first")
        self.mount_certificate()
        await self.store("clients", {"ca.crt": self.pem("clients")})
        files = {"certfile": "tls.crt", "keyfile": "tls.key", "cacertfile": "clients.crt"}
        lines = [
            f"listeners.ssl.default = {self.host}:5671",
            "ssl_options.verify = verify_peer",
            f"management.ssl.ip = {self.host}",
            "management.ssl.port = 15671",
            *(f"ssl_options.{key} = {self.folder / name}" for key, name in files.items()),
            *(f"management.ssl.{key} = {self.folder / name}" for key, name in files.items()),
        ]
        if plain:
            lines.append(f"listeners.tcp.2 = {self.host}:5672")
        if not demands_certificates:
            lines.append("ssl_options.fail_if_no_peer_cert = false")
        async with stage.without("rabbitmq", "topology-operator"):
            rabbitmq.settings_file(here).write_text("\n".join([*lines, ""]))
            rabbitmq.trusted_file(here).write_text(self.pem("first") + self.pem("second"))
        address = {"stringData": {"host": self.host, "port": "5671"}}
        await self.bus.ground.patch("secrets", "rabbitmq-default-user", address)
        tls = {"secretName": "tls", "caSecretName": "clients", "disableNonTLSListeners": not plain}
        annotations = {URI: f"https://{self.host}:15671"}
        await self.bus.edit_cluster({"metadata": {"annotations": annotations}, "spec": {"tls": tls}})
        await self.bus.publish(f"{self.host}:5671")

    async def store(self, name: str, values: dict[str, str]) -> None:
        await kube.apply(self.bus.stage.stack, "management", [secret(self.bus.ground.namespace, name, **values)])

    async def store_certificate(self, signer: str) -> None:
        """As cert-manager does."""
        pair = issue(self.authority(signer), self.folder, "issued", (self.host,))
        values = {"tls.crt": pair.certificate.read_text(), "tls.key": pair.key.read_text(), "ca.crt": self.pem(signer)}
        await self.store("tls", values)

    def mount_certificate(self) -> None:
        """As the kubelet does, some time after the Secret has changed."""
        for ending in ("crt", "key"):
            shutil.copy(self.folder / f"issued.{ending}", self.folder / f"tls.{ending}")

    async def serves_a_call(self, order: Vhost) -> bool:
        """An RPC server and its client, with nothing but the delivered Secret. With `ca.crt` they verify the broker."""
        values = await order.delivered()
        settings = ""
        if "ca.crt" in values:
            (self.folder / "delivered.crt").write_text(values["ca.crt"])
            settings = f"ssl_ca_file = {self.folder / 'delivered.crt'}\n"
        async with (
            oslo(self.bus, "server", self.folder, settings) as server,
            oslo(self.bus, "client", self.folder, settings) as client,
        ):
            assert await server(values["transport_url"]) == "serving"
            return await client(values["transport_url"]) == "True"


@pytest.fixture
async def secured(real_stack, tmp_path):
    try:
        async with bus_of(real_stack) as bus:
            yield Secured(bus, tmp_path)
    finally:
        async with real_stack.without("rabbitmq"):
            rabbitmq.settings_file(real_stack.stack).unlink(missing_ok=True)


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
