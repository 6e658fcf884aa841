"""A second tenant, whose credentials must keep working while a test runs a procedure on other orders."""

import asyncio
from contextlib import asynccontextmanager

from deploy.local.parts import openbao
from tests.support.stack.databases import Database, Estate
from tests.support.stack.entries import Entry, endpoints
from tests.support.stack.kinds import delivered_to, works
from tests.support.stack.stage import CP, unique
from tests.support.stack.tenants import Tenant
from tests.support.stack.vhosts import HAS_BROKER, Vhost


def tenant_orders(stage, name, namespace, cluster="management"):
    """Returns one unplaced order of each kind that can live on any cluster, all on the stack's ControlPlane `cp`."""
    estate = Estate(stage, CP.namespace, openbao.connection(stage.stack).client())
    place = (namespace, cluster, CP)
    entry = {"serviceType": unique("type"), "endpoints": endpoints("public")}
    orders = [
        *Tenant(stage, name, namespace, cluster).orders,
        Entry(stage, "KeystoneCatalogEntry", f"{name}-entry", *place, entry),
        Database(estate, f"{name}-db", namespace, cluster, policy="Delete"),
    ]
    if HAS_BROKER:
        orders.append(Vhost(stage, "RabbitMQVhost", f"{name}-bus", *place, {"deletionPolicy": "Delete"}))
    return orders


async def credentials_when_ready(orders):
    """Places the orders, and returns each one that delivers a Secret with that Secret's values."""
    await asyncio.gather(*(order.place() for order in orders))
    for order in orders:
        await order.is_ready(120)
    return [(order, values) for order in orders if (values := await delivered_to(order))]


async def accepted(credentials):
    """Returns the workflow ids of the orders whose credential works."""
    return [order.workflow_id for order, values in credentials if await works(order, values)]


@asynccontextmanager
async def bystander(stage):
    """Yields the credentials of a tenant in team-a, which is deleted afterward."""
    orders = tenant_orders(stage, unique("bystander"), "team-a")
    try:
        yield await credentials_when_ready(orders)
    finally:
        await asyncio.gather(*(order.delete() for order in orders))
        for order in orders:
            await order.gone(120)


@asynccontextmanager
async def working_throughout(credentials):
    """Tries the credentials every two seconds during the block, and once after it."""
    rejected = set()

    async def check():
        rejected.update({order.workflow_id for order, _ in credentials}.difference(await accepted(credentials)))

    async def keep_checking():
        while True:
            await check()
            await asyncio.sleep(2)

    checking = asyncio.create_task(keep_checking())
    try:
        yield
        if checking.done():
            checking.result()
    finally:
        checking.cancel()
    await check()
    assert rejected == set()
