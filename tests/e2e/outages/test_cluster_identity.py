"""A renamed target cluster keeps its orders, and another cluster inherits nothing from a live or a retired one.

The intruder administers the stack's target cluster, which was registered first. The other cluster is the test's own.
"""

import asyncio

import pytest

from tests.support.stack import intruder
from tests.support.stack.bystander import accepted, credentials_when_ready, tenant_orders
from tests.support.stack.intruder import forge, has_data, store_data
from tests.support.stack.kinds import check_removal, delivered_to, keystone_ids
from tests.support.stack.second_cluster import second_cluster
from tests.support.stack.stage import CP, LEASES, unique, until
from tests.support.stack.vhosts import Vhost, needs_broker

pytestmark = [pytest.mark.timeout(900), needs_broker]


@pytest.fixture(scope="module")
async def server(real_stack):
    async with second_cluster(real_stack, unique("edge")) as cluster:
        yield cluster


@pytest.fixture
async def cluster(server):
    """The second cluster, registered under its first name."""
    await server.register(server.name)
    yield server
    for name in set(server.registrations) - {server.name}:
        await server.deregister(name)


@pytest.fixture
async def orders(cluster):
    """The test's orders. They are deleted afterward, and so is the data that they retain."""
    made = []
    yield made
    await intruder.remove(made)
    await intruder.delete_retained(made)


@pytest.fixture
async def database(real_stack, cluster, orders):
    """A Ready order on the second cluster, whose schema has data and is retained."""
    order = intruder.database(real_stack, cluster=cluster.name, policy="Retain")
    orders.append(order)
    await (await order.place()).is_ready()
    await store_data(order)
    return order


async def forget_cached_registrations(stage):
    """The operator would otherwise need up to ten minutes to compare two clusters again."""
    async with stage.without("worker", "watcher"):
        pass


async def check_copy_gets_nothing(copy, original):
    """Reconciles the copy, and then deletes it with the policy Delete."""
    await copy.resync()
    await copy.quiet()
    assert (await copy.delivered(), await copy.estate.role(copy.role)) == ({}, None)
    await copy.delete()
    await copy.gone()
    assert await has_data(original)
    assert await copy.claims() == []


@pytest.mark.parametrize("namespace_is", ["assigned", "not assigned"])
async def test_copy_with_the_uid_of_a_live_order_takes_nothing_over(
    real_stack, cluster, orders, database, namespace_is
):
    live, credential = await database.live(), await database.delivered()
    if namespace_is == "not assigned":
        await cluster.unassign_first_cluster()
    copy = intruder.database(real_stack, database.name, schema=database.schema)
    orders.append(copy)
    await forge(copy, live["status"], uid=live["metadata"]["uid"])
    await forget_cached_registrations(real_stack)

    await check_copy_gets_nothing(copy, database)
    assert await database.logs_in(credential)
    await real_stack.delete(cluster.name, "secrets", database.namespace, f"{database.name}-credentials")
    await until(database.delivered, bool)


@pytest.mark.parametrize("other_is", ["retired", "lost"])
async def test_schema_of_a_deregistered_cluster_is_not_inherited(real_stack, cluster, orders, database, other_is):
    live = await database.live()
    await database.delete()
    await database.gone()
    await cluster.deregister(cluster.name)
    await forget_cached_registrations(real_stack)

    if other_is == "retired":
        copy = intruder.database(real_stack, database.name, schema=database.schema)
        orders.append(copy)
        await forge(copy, live["status"])
    else:
        # The manual's procedure for a lost cluster keeps the schema, and deletes its claim.
        for lease in await database.claims():
            await real_stack.delete("management", LEASES, CP.namespace, lease["metadata"]["name"])
        copy = intruder.database(real_stack, schema=database.schema)
        orders.append(copy)
        await forge(copy, {}, uid=live["metadata"]["uid"])
    await check_copy_gets_nothing(copy, database)
    assert await database.users() == set()


async def test_copies_of_the_orders_of_a_deregistered_cluster_take_nothing_over(real_stack, cluster, orders):
    name = unique("lost")
    originals, copies = (tenant_orders(real_stack, name, "team-a", each) for each in (cluster.name, "target"))
    orders += [*originals, *copies]
    credentials = await credentials_when_ready(originals)
    ids = await keystone_ids(real_stack)
    await cluster.deregister(cluster.name)
    try:
        await forget_cached_registrations(real_stack)

        async def copy(order, original):
            live = await original.live()
            await forge(order, live["status"], uid=live["metadata"]["uid"], **live["spec"])
            await order.resync()
            await order.quiet()

        await asyncio.gather(*map(copy, copies, originals, strict=True))
        for order, original in zip(copies, originals, strict=True):
            values = await delivered_to(order)
            # A vhost's name follows from the cluster's name, so the copy may get a vhost of its own.
            has_nothing = not values or (isinstance(order, Vhost) and original.vhost not in values["transport_url"])
            assert has_nothing, order.workflow_id
        await intruder.remove(copies)
        assert await keystone_ids(real_stack) == ids
        assert len(await accepted(credentials)) == len(credentials)
    finally:
        await cluster.register(cluster.name)
        await forget_cached_registrations(real_stack)


async def resync_under(name, order):
    """Returns the result of a reconciliation under this name of the cluster, once the watcher has started one."""
    workflow_id = f"{order.workflow_id.partition('@')[0]}@{name}"

    async def is_running():
        query = f'WorkflowId = "{workflow_id}" AND ExecutionStatus = "Running"'
        return bool([run async for run in order.stage.temporal.list_workflows(query)])

    await until(is_running, bool)
    return await order.stage.temporal.get_workflow_handle(workflow_id).execute_update("resync_now", result_type=dict)


async def test_renamed_cluster_keeps_its_orders_and_its_retained_schema(real_stack, cluster, orders, database):
    await database.delete()
    await database.gone()
    tenant = tenant_orders(real_stack, unique("renamed"), "team-a", cluster.name)
    orders += tenant
    credentials = await credentials_when_ready(tenant)
    ids = await keystone_ids(real_stack)

    name = unique("edge")
    await cluster.register(name, previousNames=cluster.name)
    await cluster.deregister(cluster.name)
    await forget_cached_registrations(real_stack)

    for order in tenant:
        await until(lambda order=order: resync_under(name, order), lambda result: result["ready"])
    assert await keystone_ids(real_stack) == ids
    assert len(await accepted(credentials)) == len(credentials)
    assert [await delivered_to(order) == values for order, values in credentials] == [True] * len(credentials)

    await (await database.place()).is_ready()
    assert await database.sql(await database.delivered(), f"SELECT * FROM {database.effective}.proof") == [(1,)]
    await asyncio.gather(*(order.delete() for order in tenant))
    await check_removal(real_stack, tenant, credentials)


async def test_order_under_a_new_cluster_name_is_frozen_until_the_registration_has_the_previous_name(
    real_stack, cluster, database
):
    credential, name = await database.delivered(), unique("edge")
    await cluster.deregister(cluster.name)
    await cluster.register(name)
    await forget_cached_registrations(real_stack)

    assert not (await resync_under(name, database))["ready"]
    assert "previousNames" in await intruder.messages(database)
    assert await database.logs_in(credential)

    await cluster.register(name, previousNames=cluster.name)
    await database.is_ready()
    await database.delete()
    await database.gone()
    assert (await database.users(), await has_data(database)) == (set(), True)
