"""Places RabbitMQVhosts on a plane of the test's own, and observes them at the real broker."""

import asyncio
import shlex
from base64 import b64encode
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import aiohttp
import amqp
import pytest

from deploy.local import kube, stack
from deploy.local.commands import run
from deploy.local.demo.bus import connection
from deploy.local.parts import openbao, planes, rabbitmq
from deploy.local.provide import rabbitmq as installed
from deploy.local.provide import venvs
from tests.support.stack.databases import Estate, estate
from tests.support.stack.shell import Shell
from tests.support.stack.stage import PLANES, Object, Plane, Stage, unique, until
from tests.support.stack.tenants import Ordered

HAS_BROKER = rabbitmq.has_broker(stack.home())
needs_broker = pytest.mark.skipif(not HAS_BROKER, reason=installed.SKIPPED)
_QUORUM = "[oslo_messaging_rabbit]\nrabbit_quorum_queue = true\nrabbit_transient_quorum_queue = true\n"


@asynccontextmanager
async def connect(url: str) -> AsyncIterator[amqp.Connection]:
    opened = connection(url)
    try:
        await asyncio.to_thread(opened.connect)
        yield opened
        with suppress(OSError, amqp.AMQPError):  # the broker may have closed it
            await asyncio.to_thread(opened.close)
    finally:
        opened.collect()


async def is_open(opened: amqp.Connection) -> bool:
    """True if the connection can still declare a queue. A refusal on a connection that stays open is raised."""
    try:
        await asyncio.to_thread(_jobs, opened)
    except OSError, amqp.ConnectionError:
        return False
    return True


async def closed(*connections: amqp.Connection) -> None:
    """Asserts that the broker has closed these connections."""
    assert [await is_open(each) for each in connections] == [False] * len(connections)


async def opens(url: str, vhost: str = "") -> bool:
    """Whether the login opens its own vhost, or this one."""
    try:
        async with connect(f"{url.rpartition('/')[0]}/{vhost}" if vhost else url):
            return True
    except amqp.AccessRefused, amqp.NotAllowed:
        return False


@asynccontextmanager
async def oslo(bus: Bus, role: str, folder: Path, settings: str = "") -> AsyncIterator[Callable[[str], Awaitable[str]]]:
    """Runs `rpc.py`. Yields a function that sends it a URL and returns its answer."""
    (folder / "oslo.conf").write_text(_QUORUM + settings)
    python = await venvs.provide(bus.stage.stack.home, "oslo") / "bin" / "python"
    process = await asyncio.create_subprocess_exec(
        python, "-I", Path(__file__).with_name("rpc.py"), role, folder / "oslo.conf",
        stdin=asyncio.subprocess.PIPE, stdout=asyncio.subprocess.PIPE,
    )  # fmt: skip

    async def send(url: str) -> str:
        process.stdin.write(f"{url}\n".encode())
        return (await asyncio.wait_for(process.stdout.readline(), 180)).decode().strip()

    try:
        yield send
    finally:
        with suppress(ProcessLookupError):
            process.kill()
        await process.wait()


async def call_from_pod(stage: Stage, shell: Shell, namespace: str, pod_file: Path) -> bool:
    """True if an RPC call is answered in a container that has only the settings of `new service --env`."""
    python = await venvs.provide(stage.stack.home, "oslo") / "bin" / "python"
    command = ("in-pod", "-n", namespace, pod_file, python, "-I", Path(__file__).with_name("rpc.py"), "both")
    return "42" in (await shell.run(shlex.join(map(str, command)))).splitlines()


def _jobs(opened: amqp.Connection) -> amqp.Channel:
    channel = opened.channel()
    channel.queue_declare("jobs", durable=True, auto_delete=False)
    return channel


class Vhost(Ordered):
    @property
    def vhost(self) -> str:
        return self.prefix.removesuffix("-vhost-")

    async def url(self) -> str:
        return (await self.delivered())["transport_url"]

    async def users(self) -> list[int]:
        """The generations that the broker has."""

        async def listed() -> list[Object] | None:
            # The broker answers 500 if a user is deleted while it builds the list.
            with suppress(aiohttp.ClientResponseError):
                return await rabbitmq.request(self.stage.stack, "GET", "/users")
            return None

        names = [each["name"] for each in await until(listed, bool, 5)]
        return sorted(int(name.rpartition("-v")[2]) for name in names if name.startswith(f"{self.vhost}-v"))

    async def row(self) -> Object | None:
        return await rabbitmq.request(self.stage.stack, "GET", f"/vhosts/{self.vhost}?disable_stats=true")

    async def send(self, text: str) -> None:
        async with connect(await self.url()) as opened:
            _jobs(opened).basic_publish(amqp.Message(text, delivery_mode=2), routing_key="jobs")

    async def receive(self) -> str:
        """Empty if there is no message."""
        async with connect(await self.url()) as opened:
            message = _jobs(opened).basic_get("jobs", no_ack=True)
        return message.body if message else ""

    async def manage(self, path: str, values: dict[str, str] | None = None) -> Any:
        """Reads the management API with these values of the Secret, by default the current ones.

        Returns the document, or the HTTP status of an error.
        """
        values = values or await self.delivered()
        login = b64encode(f"{values['username']}:{values['password']}".encode()).decode()
        url = f"{rabbitmq.management_url(self.stage.stack)}/api{path}"
        async with aiohttp.request("GET", url, headers={"Authorization": f"Basic {login}"}) as response:
            return await response.json() if response.ok else response.status

    async def stored(self, part: str = "data") -> Object | None:
        path = f"kv-v2/{part}/openstack/rabbitmq/{self.plane.namespace}/{self.prefix[:-1]}/credentials"
        found = await asyncio.to_thread(openbao.connection(self.stage.stack).client().read, path)
        return dict(found["data"]) if found else None

    async def remove(self) -> None:
        """Deletes the order, which must leave no user, no child and no backup."""
        await self.delete()
        await self.gone()
        assert (await self.users(), await self.children(), await self.stored("metadata")) == ([], {}, None)
        assert await self.delivered() == {}


@dataclass
class Bus:
    """A plane without a Keystone whose RabbitmqCluster stands for the stack's broker."""

    ground: Estate
    orders: list[Vhost] = field(default_factory=list)

    @property
    def stage(self) -> Stage:
        return self.ground.stage

    def order(self, name: str = "", cluster: str = "management", **spec: object) -> Vhost:
        plane = Plane(self.ground.name, self.ground.namespace)
        spec = {"deletionPolicy": "Delete", **spec}
        self.orders.append(Vhost(self.stage, "RabbitMQVhost", name or unique("jobs"), "team-a", cluster, plane, spec))
        return self.orders[-1]

    async def ready(self, name: str = "", cluster: str = "management", **spec: object) -> Vhost:
        order = await self.order(name, cluster, **spec).place()
        await order.is_ready()
        return order

    async def same_hash(self, name: str, *namespaces: str) -> list[Vhost]:
        """Creates and assigns the namespaces, and returns an unplaced order for each. All have the same vhost name."""
        objects = [{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": each}} for each in namespaces]
        await kube.apply(self.stage.stack, "management", objects)
        await self.ground.assign(*({"namespace": each} for each in namespaces))
        orders = [self.order(name) for _ in namespaces]
        for order, namespace in zip(orders, namespaces, strict=True):
            order.namespace = namespace
        assert len({order.vhost for order in orders}) == 1
        return orders

    async def publish(self, endpoint: str | None) -> None:
        await self.ground.patch(
            PLANES, self.ground.name, {"spec": {"infrastructure": {"publishedMessagingEndpoint": endpoint}}}
        )

    async def edit_cluster(self, change: Object, sub: str = "") -> None:
        await kube.patch(
            self.stage.stack, "management", rabbitmq.CLUSTERS, self.ground.namespace, planes.RABBITMQ, change, sub
        )

    async def api(self, method: str, path: str, body: object = None) -> Object:
        return await rabbitmq.request(self.stage.stack, method, path, body)

    async def control(self, *words: str) -> str:
        """Runs rabbitmqctl."""
        program = installed.installation(self.stage.stack.home).scripts / "rabbitmqctl"
        variables = rabbitmq.environment(self.stage.stack, rabbitmq.nodes(self.stage.stack)[0])
        return await run(program, *words, env=variables, remedy="see the broker's log")


@asynccontextmanager
async def bus_of(stage: Stage) -> AsyncIterator[Bus]:
    async with estate(stage) as ground:
        if HAS_BROKER:
            await rabbitmq.describe_cluster(stage.stack, ground.namespace)
        made = Bus(ground)
        messaging = {"messaging": {"clusterRef": {"name": planes.RABBITMQ}}}
        await ground.patch(PLANES, ground.name, {"spec": {"infrastructure": messaging}})
        await made.publish(f"127.0.0.1:{stage.stack.ports['rabbitmq']}")
        try:
            yield made
        finally:
            await asyncio.gather(*(order.delete() for order in made.orders))
            await asyncio.gather(*(order.gone() for order in made.orders))
