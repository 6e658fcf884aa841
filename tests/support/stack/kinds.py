"""One order of every kind on each cluster where the kind lives."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from tests.support.stack.entries import catalog_entries
from tests.support.stack.services import Service, account, catalog
from tests.support.stack.stage import CP, Placed, Stage, unique
from tests.support.stack.tenants import Ordered, Tenant
from tests.support.stack.vhosts import HAS_BROKER, Vhost, bus_of
from workflows.registry import REGISTRY

DELIVERING = ("KeystoneUser", "KeystoneApplicationCredential", "KeystoneService", "MariaDBDatabase", "RabbitMQVhost")


def kinds_and_clusters() -> set[tuple[str, str]]:
    """Each kind of the registry with each cluster where it lives."""
    at_home = {(kind.name, "management") for kind in REGISTRY}
    return at_home | {(kind.name, "target") for kind in REGISTRY if kind.on_targets}


@asynccontextmanager
async def unplaced_orders(stage: Stage) -> AsyncIterator[list[Placed]]:
    """Vhosts are left out if the machine has no broker."""
    async with bus_of(stage) as bus, catalog_entries(stage) as entry:
        name = unique("service")
        rotation = {"target": "serviceAccountPassword", "keystoneService": name, "reMint": True}
        orders: list[Placed] = [
            Service(stage, name, "team-a", CP, catalog("public"), account(name, "member")),
            Ordered(stage, "CredentialRotation", unique("rotation"), "team-a", "management", CP, rotation),
        ]
        for cluster in ("management", "target"):
            orders += Tenant(stage, unique("tenant"), cluster=cluster).orders
            orders.append(bus.ground.database(unique("database"), cluster=cluster, policy="Delete"))
            orders += [entry("public", cluster=cluster), bus.order(cluster=cluster)]
        assert {(order.body["kind"], order.cluster) for order in orders} == kinds_and_clusters()
        yield [order for order in orders if HAS_BROKER or not isinstance(order, Vhost)]


@asynccontextmanager
async def orders_of_every_kind(stage: Stage) -> AsyncIterator[list[Placed]]:
    """The orders are Ready within the block, and gone after it."""
    async with unplaced_orders(stage) as orders:
        try:
            await asyncio.gather(*(order.place() for order in orders))
            for order in orders:
                await order.is_ready(120)
            yield orders
        finally:
            await asyncio.gather(*(order.delete() for order in orders))
            for order in orders:
                await order.gone(120)
