"""A namespace is deleted, and another of the same name orders the same things."""

from __future__ import annotations

import asyncio
import re
from contextlib import asynccontextmanager
from dataclasses import dataclass
from functools import partial

import pytest

from deploy.local import kube
from tests.support.command_line import run
from tests.support.stack.backups import Backup
from tests.support.stack.databases import Database
from tests.support.stack.previews import restoring_assignments, set_assignments
from tests.support.stack.shell import Shell
from tests.support.stack.stage import LEASES, TARGET, Placed, Stage, condition, unique, until
from tests.support.stack.tenants import Tenant
from tests.support.stack.vhosts import Vhost, bus_of, needs_broker
from tests.support.upgrades.installing import PREVIOUS, installed

pytestmark = [pytest.mark.timeout(900), needs_broker]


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


@pytest.mark.parametrize("cluster", ["management", "target"])
async def test_later_namespace_gets_retained_data_only_by_the_command(real_stack, tmp_path, cluster):
    async with preview(real_stack, cluster) as it:
        await it.store_data()
        await deleted(it.database, it.vhost)
        assert await it.has_data()

        await it.replace()
        it.set_policy("Delete")
        await rejected(it.database, it.vhost)
        await deleted(it.database, it.vhost)
        (command,) = await rejected(it.database, it.vhost)
        for check in ("doctor", "audit"):
            assert "left behind" not in (await run(real_stack.stack, check)).out

        await Shell(real_stack, tmp_path).run(command)
        assert await it.has_data()
        await deleted(it.database, it.vhost)
        assert (await it.leases(), await it.database.has_schema(), await it.vhost.row()) == ([], False, None)


@pytest.mark.parametrize("cluster", ["management", "target"])
async def test_later_namespace_gets_orphaned_children_only_by_the_command(real_stack, tmp_path, cluster):
    shell = Shell(real_stack, tmp_path)
    async with preview(real_stack, cluster) as it:
        orders = [*it.team.orders, it.database, it.vhost]
        it.set_policy("Delete")
        await asyncio.gather(it.store_data(), it.team.ready())
        ids = await it.keystone_ids()
        await strip(*orders)
        await it.delete()
        if cluster == "management":
            await shell.run(f"c5c3-orders revoke {it.name} --yes; c5c3-orders revoke {it.name} --undo --yes")

        await it.create()
        await rejected(*orders)
        await deleted(*orders)
        assert (await it.keystone_ids(), await it.team.roles()) == (ids, {"member"} if cluster == "target" else set())
        commands = await rejected(*orders)

        if cluster == "target":
            commands = [f"c5c3-orders hand-over --cluster {TARGET} --all-namespaces"]
        await shell.run("\n".join(commands))
        await ready(*orders)
        assert await it.has_data()
        assert await it.keystone_ids() == ids
        assert await it.team.credential.logs_in()
        await deleted(*orders)
        assert (await it.leases(), await it.keystone_ids()) == ([], [])


async def test_after_restore_renews_the_records_of_a_restored_namespace(real_stack, tmp_path):
    async with preview(real_stack) as it:
        await asyncio.gather(it.store_data(), it.team.ready(it.team.user, it.team.project))
        ids = await it.keystone_ids()
        await deleted(it.database, it.vhost)
        backup = Backup(real_stack, [it.team.user, it.team.project])
        await backup.take()
        async with backup.restored(status=False, managers=False, meanwhile=it.replace):
            assert "1  namespaces' records" in await Shell(real_stack, tmp_path).run("c5c3-orders after-restore")

        await it.team.user.ready_with(passwordGeneration=2)
        await it.team.project.is_ready()
        assert await it.keystone_ids() == ids
        it.set_policy("Delete")
        assert await it.has_data()


async def test_upgrade_records_live_orders_and_limits_what_the_previous_release_has_left(
    real_stack, tmp_path, tmp_path_factory
):
    shell = Shell(real_stack, tmp_path)
    async with preview(real_stack) as same, preview(real_stack) as later:
        async with installed(real_stack, PREVIOUS, tmp_path_factory.mktemp("previous")):
            await asyncio.gather(same.store_data(), later.store_data(), same.team.ready(), later.team.ready())
            await deleted(same.database, same.vhost)
            await strip(*later.team.orders)
            await later.replace()

        def are_recorded(leases):
            return sum("c5c3.io/namespace-uid" in one["metadata"].get("annotations", {}) for one in leases) == 4

        await until(same.leases, are_recorded)
        await ready(same.database, *same.team.orders)
        await shell.run("\n".join(await rejected(same.vhost)))
        assert await same.has_data()
        commands = await rejected(later.database, later.vhost, *later.team.orders)

        async with installed(real_stack, PREVIOUS, tmp_path_factory.mktemp("rollback")):
            await deleted(same.vhost)
            assert await same.has_data()
            assert (await same.team.user.resync())["ready"]

        await shell.run("\n".join(commands))
        await later.team.ready()
        for it in (same, later):
            it.set_policy("Delete")
            assert await it.has_data()
            await deleted(it.database, it.vhost, *it.team.orders)
            assert await it.leases() == []
