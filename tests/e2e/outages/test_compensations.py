"""Something changes between two compensations of a teardown. There is one order for each such point."""

import asyncio
from contextlib import asynccontextmanager

import pytest

from activities.api.planes.controlplane import PAUSED
from deploy.local import kube
from tests.support.stack.breakpoints import worker_with_breakpoints
from tests.support.stack.bystander import accepted
from tests.support.stack.databases import CLIENT, Database
from tests.support.stack.kinds import check_removal, delivered_to, kind_of
from tests.support.stack.services import Service, account, catalog
from tests.support.stack.stage import CP, PLANES, condition, unique, until
from tests.support.stack.tenants import Tenant
from tests.support.stack.vhosts import bus_of, needs_broker

pytestmark = [pytest.mark.timeout(900), needs_broker]

DATABASE = ("stop_database_renewal", "drop_or_retain_schema", "delete_database_secret")
VHOST = ("delete_vhost_secret", "drop_or_retain_vhost")


@pytest.fixture
async def bus(real_stack):
    async with bus_of(real_stack) as made:
        yield made


def with_data(bus):
    """Returns an order with the policy `Delete` for each compensation but the first."""
    databases = {name: bus.ground.database(unique("data"), policy="Delete") for name in DATABASE}
    return databases | {name: bus.order() for name in VHOST}


@asynccontextmanager
async def stopped_before(stage, folder, orders, *others):
    """Deletes the orders. Within the block, each teardown is about to run the compensation that is its key."""
    everything = [*orders.values(), *others]
    await asyncio.gather(*(order.place() for order in everything))
    for order in everything:
        await order.is_ready(120)
    credentials = [(order, await delivered_to(order)) for order in everything]
    async with worker_with_breakpoints(stage, folder / "breakpoints") as breakpoints:
        for compensation, order in orders.items():
            breakpoints.set(order, compensation)
        await asyncio.gather(*(order.delete() for order in everything))
        await until(breakpoints.are_reached, bool, 120)
        yield credentials, breakpoints


async def patch(order, change):
    await kube.patch(order.stage.stack, order.cluster, order.resource, order.namespace, order.name, change)


async def has_data(orders):
    """Returns the compensations whose order still has its schema or vhost."""
    return {
        name
        for name, order in orders.items()
        if await (order.has_schema() if isinstance(order, Database) else order.row())
    }


NOT_DROPPED_YET = {*DATABASE[:2], *VHOST}


async def test_edit_to_retain_keeps_the_data_and_revokes_the_access(real_stack, bus, tmp_path):
    orders = with_data(bus)
    async with stopped_before(real_stack, tmp_path, orders) as (credentials, breakpoints):
        for order in orders.values():
            await patch(order, {"spec": {"deletionPolicy": "Retain"}})
        breakpoints.clear()
        for order in orders.values():
            await order.gone(120)
    assert await has_data(orders) == NOT_DROPPED_YET
    assert await accepted(credentials) == []

    # The retained data belongs to the next order of the same name, which drops it.
    await asyncio.gather(*(order.place() for order in orders.values()))
    for order in orders.values():
        await order.is_ready(120)
        await order.delete()
    await check_removal(real_stack, list(orders.values()), credentials)


@pytest.mark.parametrize("paused", ["order", "ControlPlane"])
async def test_pause_stops_the_teardown_until_it_is_lifted(real_stack, bus, tmp_path, paused):
    orders = with_data(bus)

    async def annotate(value):
        change = {"metadata": {"annotations": {PAUSED: value}}}
        if paused == "ControlPlane":
            await bus.ground.patch(PLANES, bus.ground.name, change)
        else:
            await asyncio.gather(*(patch(order, change) for order in orders.values()))

    async with stopped_before(real_stack, tmp_path, orders) as (credentials, breakpoints):
        await annotate("true")
        breakpoints.clear()
        for order in orders.values():
            await until(order.live, lambda live: condition(live, "Ready")["reason"] == "Paused")
        assert await has_data(orders) == NOT_DROPPED_YET
        assert await accepted(credentials) == []
        await annotate(None)
        await check_removal(real_stack, list(orders.values()), credentials)


async def test_teardown_continues_after_the_worker_is_killed(real_stack, bus, tmp_path):
    name = unique("killed")
    team, member = Tenant(real_stack, name), Tenant(real_stack, f"{name}-member")
    orders = with_data(bus) | {
        "delete_credential_secret": team.credential,
        "delete_password_secret": member.user,
        "unpublish_account": Service(
            real_stack, f"{name}-api", "team-a", CP, catalog("public"), account(f"{name}-api", "member")
        ),
    }
    others = [order for order in team.orders if kind_of(order) != "KeystoneApplicationCredential"]
    async with stopped_before(real_stack, tmp_path, orders, *others) as (credentials, breakpoints):
        await real_stack.kill("worker")
        breakpoints.clear()
        await real_stack.start("worker")
        await check_removal(real_stack, [*orders.values(), *others], credentials)


async def test_drop_waits_for_a_lost_client_certificate(real_stack, bus, tmp_path):
    orders = {name: order for name, order in with_data(bus).items() if name in DATABASE}
    async with stopped_before(real_stack, tmp_path, orders) as (credentials, breakpoints):
        async with real_stack.without("cert-manager"):
            await real_stack.delete("management", "secrets", bus.ground.namespace, CLIENT)
            breakpoints.clear()
            for name in DATABASE[:2]:
                await until(orders[name].live, lambda live: "cert-manager" in condition(live, "Ready")["message"])
            assert await has_data(orders) == set(DATABASE[:2])
            assert await accepted(credentials) == []
        await check_removal(real_stack, list(orders.values()), credentials)
