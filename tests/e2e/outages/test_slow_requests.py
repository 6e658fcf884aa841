"""Every kind is created, rotated and deleted while each request is slow. The databases are on Galera."""

import asyncio
import time

import pymysql
import pytest

from deploy.local import stack
from deploy.local.topology import GALERA
from tests.support.stack.databases import Database, estate
from tests.support.stack.kinds import DELIVERING, check_removal, delivered_to, kind_of, orders_of_every_kind, works
from tests.support.stack.replicated import ReplicatedPlane
from tests.support.stack.slow import slow_api_server, slow_openbao
from tests.support.stack.stage import condition, unique, until

pytestmark = [pytest.mark.prove, pytest.mark.timeout(1500)]

DELAY = 0.35
CLOSED_BY_THE_SERVER = (1927, 2006, 2013)
"""The errors that a client gets when its connection is killed."""


@pytest.fixture
async def plane(real_stack, tmp_path):
    await stack.up(real_stack.stack.instance, [GALERA.name])
    async with estate(real_stack, topology=GALERA) as ground:
        made = ReplicatedPlane(ground, tmp_path)
        await made.set_up_openbao()
        yield made


@pytest.fixture(params=["openbao", "api-server"])
async def slow(request, plane, tmp_path):
    if request.param == "openbao":
        delayed = slow_openbao(plane.stage, DELAY)
    else:
        delayed = slow_api_server(plane.stage, DELAY, tmp_path)
    async with delayed:
        yield


async def rotate_now(plane, order):
    old = await delivered_to(order)
    began = time.monotonic()
    printed = await plane.shell.run(f"c5c3-orders rotate --now {order.workflow_id} --timeout 2m")
    print(f"{order.workflow_id} was rotated in {time.monotonic() - began:.0f} s")
    assert "may stay open" not in printed
    accepted = await works(order, old), await works(order, await delivered_to(order))
    assert accepted == (False, True), order.workflow_id


async def delivered_password_works(order):
    """A rotation also closes the connections of the old user, which can include the one of this check."""
    try:
        return await order.logs_in(await order.delivered())
    except pymysql.err.OperationalError as error:
        if error.args[0] not in CLOSED_BY_THE_SERVER:
            raise
        return False


async def is_never_ready_with_a_revoked_password(order):
    """Checks the order until it is cancelled. An unchanged version shows that the status was Ready all the while."""
    while True:
        before = await order.live()
        is_accepted = await delivered_password_works(order)
        is_unchanged = (await order.live())["metadata"]["resourceVersion"] == before["metadata"]["resourceVersion"]
        assert is_accepted or not is_unchanged or condition(before, "Ready")["status"] != "True"
        await asyncio.sleep(0.5)


async def revoke_and_undo(plane):
    order = await plane.ground.database(unique("revoked"), namespace="team-b", policy="Delete").place()
    await order.is_ready(120)
    login = await order.delivered()
    revoke = f"c5c3-orders revoke team-b --plane {plane.ground.namespace}/cp --yes"
    assert "may stay open" not in await plane.shell.run(revoke)
    assert await plane.servers_that_admit(order, login) == []
    await plane.shell.run(f"{revoke} --undo")
    await until(order.delivered, lambda data: data != login)
    await order.delete()
    await order.gone(120)


@pytest.mark.usefixtures("slow")
async def test_every_kind_is_created_rotated_and_deleted_while_each_request_is_slow(plane):
    async with orders_of_every_kind(plane.stage, plane.ground) as orders:
        delivering = [order for order in orders if kind_of(order) in DELIVERING]
        databases = [order for order in orders if isinstance(order, Database)]
        async with asyncio.TaskGroup() as group:
            checks = [group.create_task(is_never_ready_with_a_revoked_password(order)) for order in databases]
            revoking = group.create_task(revoke_and_undo(plane))
            # An application credential needs its user's password, so those two kinds are rotated in turn.
            users = [order for order in delivering if kind_of(order) == "KeystoneUser"]
            await asyncio.gather(*(rotate_now(plane, order) for order in delivering if order not in users))
            await asyncio.gather(*(rotate_now(plane, order) for order in users), revoking)
            for check in checks:
                check.cancel()
        logins = [(order, await delivered_to(order)) for order in delivering]
    await check_removal(plane.stage, orders, logins)
    for order in databases:
        assert await order.claims() == [], "a healthy server has not confirmed"
