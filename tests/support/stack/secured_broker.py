"""The real broker with TLS.

The cluster operator's ports are fixed, so the broker opens them on a loopback address of this instance. The topology
operator cannot resolve a Service here, and gets the management API's HTTPS address by its annotation.
"""

import shutil
from contextlib import asynccontextmanager
from dataclasses import dataclass
from pathlib import Path

from deploy.local import kube
from deploy.local.authority import Pair, authority, issue
from deploy.local.parts import rabbitmq
from deploy.local.parts.planes import secret
from tests.support.stack.vhosts import Bus, Vhost, bus_of, oslo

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


@asynccontextmanager
async def secured_broker(stage, folder):
    try:
        async with bus_of(stage) as bus:
            yield Secured(bus, folder)
    finally:
        async with stage.without("rabbitmq"):
            rabbitmq.settings_file(stage.stack).unlink(missing_ok=True)
