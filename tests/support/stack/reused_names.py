"""A namespace with orders of several kinds, which a test can replace with another of the same name."""

import asyncio
import re
from contextlib import asynccontextmanager
from dataclasses import dataclass
from functools import partial

from deploy.local import kube
from tests.support.stack.databases import Database
from tests.support.stack.previews import restoring_assignments, set_assignments
from tests.support.stack.stage import LEASES, TARGET, Placed, Stage, condition, unique, until
from tests.support.stack.tenants import Tenant
from tests.support.stack.vhosts import Vhost, bus_of


@dataclass
class Preview:
    """A namespace that a prefix allows, and its orders. They are not placed yet."""

    stage: Stage
    cluster: str
    name: str
    database: Database
    vhost: Vhost
    team: Tenant

    async def create(self):
        namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": self.name}}
        await kube.apply(self.stage.stack, self.cluster, [namespace])

    async def delete(self):
        await self.stage.delete(self.cluster, "namespaces", None, self.name)
        await until(partial(kube.get, self.stage.stack, self.cluster, "namespaces", None, self.name), lambda x: not x)

    async def replace(self):
        await self.delete()
        await self.create()

    def set_policy(self, policy):
        self.database.policy = self.vhost.spec["deletionPolicy"] = policy

    async def store_data(self):
        await ready(self.database, self.vhost)
        table = f"{self.database.effective}.kept"
        await self.database.sql(await self.database.delivered(), f"CREATE TABLE {table} AS SELECT 42 AS answer")
        for _ in range(4):
            await self.vhost.send("kept")

    async def has_data(self):
        await ready(self.database, self.vhost)
        rows = await self.database.sql(await self.database.delivered(), f"SELECT * FROM {self.database.effective}.kept")
        return (rows, await self.vhost.receive()) == ([(42,)], "kept")

    async def leases(self):
        found = await kube.items(self.stage.stack, "management", LEASES)
        return [one for one in found if f":{self.name}/" in one.get("spec", {}).get("holderIdentity", "")]

    async def keystone_ids(self):
        keystone = self.stage.keystone
        return [row["id"] for read in (keystone.users, keystone.projects) for row in await read(name=self.team.name)]


@asynccontextmanager
async def preview(stage, cluster="management"):
    name = unique("pr")
    entry = {"namespace": "pr-*", **({"targetClusterRef": {"name": TARGET}} if cluster == "target" else {})}
    async with bus_of(stage) as bus, restoring_assignments(stage) as before:
        await bus.ground.assign(entry)
        await set_assignments(stage, [*before, {**entry, "allowedRoles": ["member"]}])
        vhost = bus.order("jobs", cluster, deletionPolicy="Retain")
        vhost.namespace = name
        database = bus.ground.database("app", namespace=name, cluster=cluster, schema=name.replace("-", "_"))
        made = Preview(stage, cluster, name, database, vhost, Tenant(stage, name, name, cluster))
        await made.create()
        try:
            yield made
        finally:
            await made.delete()


async def ready(*orders: Placed):
    await asyncio.gather(*(order.place() for order in orders))
    for order in orders:
        await order.is_ready(120)


async def deleted(*orders: Placed):
    await asyncio.gather(*(order.delete() for order in orders))
    for order in orders:
        await order.gone(120)


async def strip(*orders: Placed):
    """Removes the orders and leaves their children, by requests that a tenant may send."""
    for order in orders:
        where = (order.stage.stack, order.cluster, order.resource, order.namespace, order.name)
        await kube.patch(*where, {"metadata": {"annotations": {"c5c3.io/paused": "true"}}})
    for order in orders:
        await order.delete()
        where = (order.stage.stack, order.cluster, order.resource, order.namespace, order.name)
        await kube.patch(*where, {"metadata": {"finalizers": None}})
        await order.gone()


async def rejected(*orders: Placed):
    """Places the orders, which must get no Secret. Returns the commands in their messages."""

    def is_decided(live):
        return condition(live, "Ready").get("status") == "True" or "hand-over" in str(live.get("status"))

    await asyncio.gather(*(order.place() for order in orders))
    commands = set()
    for order in orders:
        live = await until(order.live, is_decided)
        assert condition(live, "Ready")["status"] == "False", f"{order.workflow_id} has taken over the resources"
        (message,) = {each["message"] for each in live["status"]["conditions"] if each["reason"].endswith("Collision")}
        (command,) = re.findall("`(.*?)`", message)
        commands.add(command)
        secret = f"{order.name}-credentials"
        assert await kube.get(order.stage.stack, order.cluster, "secrets", order.namespace, secret) is None
    return commands
