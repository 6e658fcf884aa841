"""One order of every kind on each cluster where the kind lives, and the checks that apply to any kind."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from functools import partial

import yaml

from deploy.local import kube
from tests.support.registry import REGISTRY
from tests.support.stack.databases import Database, Estate
from tests.support.stack.entries import catalog_entries
from tests.support.stack.services import Service, account, catalog, decoded
from tests.support.stack.stage import CP, Placed, Stage, unique, until
from tests.support.stack.tenants import CHILD_RESOURCES, Ordered, Tenant
from tests.support.stack.vhosts import HAS_BROKER, Vhost, bus_of, opens

DELIVERING = ("KeystoneUser", "KeystoneApplicationCredential", "KeystoneService", "MariaDBDatabase", "RabbitMQVhost")

Values = dict[str, str]


def kinds_and_clusters() -> set[tuple[str, str]]:
    """Each kind of the registry with each cluster where it lives."""
    at_home = {(kind.name, "management") for kind in REGISTRY}
    return at_home | {(kind.name, "target") for kind in REGISTRY if kind.on_targets}


@asynccontextmanager
async def unplaced_orders(stage: Stage, databases: Estate | None = None) -> AsyncIterator[list[Placed]]:
    """Vhosts are left out if the machine has no broker. `databases` is another plane for the MariaDBDatabases."""
    async with bus_of(stage) as bus, catalog_entries(stage) as entry:
        name = unique("service")
        rotation = {"target": "serviceAccountPassword", "keystoneService": name, "reMint": True}
        orders: list[Placed] = [
            Service(stage, name, "team-a", CP, catalog("public"), account(name, "member")),
            Ordered(stage, "CredentialRotation", unique("rotation"), "team-a", "management", CP, rotation),
        ]
        for cluster in ("management", "target"):
            orders += Tenant(stage, unique("tenant"), cluster=cluster).orders
            orders.append((databases or bus.ground).database(unique("database"), cluster=cluster, policy="Delete"))
            orders += [entry("public", cluster=cluster), bus.order(cluster=cluster)]
        assert {(order.body["kind"], order.cluster) for order in orders} == kinds_and_clusters()
        yield [order for order in orders if HAS_BROKER or not isinstance(order, Vhost)]


@asynccontextmanager
async def orders_of_every_kind(stage: Stage, databases: Estate | None = None) -> AsyncIterator[list[Placed]]:
    """The orders are Ready within the block, and gone after it."""
    async with unplaced_orders(stage, databases) as orders:
        try:
            await asyncio.gather(*(order.place() for order in orders))
            for order in orders:
                await order.is_ready(120)
            yield orders
        finally:
            await asyncio.gather(*(order.delete() for order in orders))
            for order in orders:
                await order.gone(120)


def kind_of(order: Placed) -> str:
    return order.body["kind"]


async def delivered_to(order: Placed) -> Values:
    """Empty for a kind that delivers no Secret. A project may have the name of a user, who has one."""
    if kind_of(order) not in DELIVERING:
        return {}
    where = (order.cluster, "secrets", order.namespace, f"{order.name}-credentials")
    return decoded(await kube.get(order.stage.stack, *where))


async def works(order: Placed, values: Values) -> bool:
    if isinstance(order, Database):
        return await order.logs_in(values)
    if isinstance(order, Vhost):
        return await opens(values["transport_url"])
    (cloud,) = yaml.safe_load(values["clouds.yaml"])["clouds"]
    return await order.stage.keystone.login_with(values["clouds.yaml"], cloud) is not None


async def keystone_ids(stage: Stage) -> set[tuple[object, ...]]:
    api = stage.keystone
    rows = [row for read in (api.users, api.projects, api.services, api.endpoints) for row in await read()]
    ids = {(row["id"], row.get("name"), row["enabled"]) for row in rows}
    for row in await api.assignments():
        ids.add((str(row.get("user") or row.get("group")), str(row["scope"]), row["role"]["id"]))
    return ids


async def check_removal(stage: Stage, orders: list[Placed], logins: list[tuple[Placed, Values]]) -> None:
    """Waits for the end of deleted orders. Nothing may be left of them on a cluster, and no login may work."""
    for order in orders:
        await order.gone(120)
        await until(order.open_runs, lambda runs: not runs)
    for order, values in logins:
        is_accepted = bool(values) and await works(order, values)
        assert not is_accepted, order.workflow_id
        await until(partial(delivered_to, order), lambda now: not now)
        if isinstance(order, Database):
            await order.left_nothing()
        if isinstance(order, Vhost):
            assert (await order.users(), await order.row()) == ([], None)
    await until(partial(_children, stage, orders), lambda left: not left)


async def _children(stage: Stage, orders: list[Placed]) -> list[str]:
    """Every object on the management cluster whose metadata names one of the orders."""
    return [
        f"{resource} {live['metadata']['name']}"
        for resource in set(CHILD_RESOURCES.values())
        for live in await kube.items(stage.stack, "management", resource)
        if any(order.name in str(live["metadata"]) for order in orders)
    ]
