"""A team's new orders run side by side, and a role goes by the child of a user that has no status yet."""

import asyncio
from datetime import timedelta

import pytest

from activities.engine import guard, projection
from tests.support.tenants import CREDENTIAL, PROJECT, READY, ROLE, USER
from tests.support.waiting import next_second
from tests.support.world import TARGET


@pytest.fixture(params=["", TARGET], ids=["management", "target"])
async def cluster(request, tenant):
    await tenant.edit_plane(services={"keystone": {"publicEndpoint": "https://keystone.example.com/v3"}})
    return request.param


async def begin(tenant, cluster):
    """Returns a user and a role that have not been reconciled, beside a Ready project."""
    await (await tenant.order(PROJECT, cluster=cluster)).converge()
    return await tenant.order(USER, cluster=cluster), await tenant.order(ROLE, cluster=cluster)


async def advance(tenant, user, role):
    """Gives the user one turn without a status, and returns whether the role then has a RoleAssignment."""
    await user.reconcile(report=False)
    await tenant.respond(USER)
    await role.settle()
    return bool(await role["assignment"].get())


async def test_role_is_granted_once_the_user_has_its_name_and_before_it_has_a_status(tenant, cluster):
    user, role = await begin(tenant, cluster)
    for _ in range(10):
        is_granted = await advance(tenant, user, role)
        assert is_granted == ("owner" in tenant.keystone.names("User"))
    assert role.reasons == READY[ROLE]
    assert (await tenant.world.live(user.ref)).get("status") in (None, {"observedGeneration": -1})  # the CRD's default


async def test_no_role_is_granted_if_another_user_takes_the_name_before_the_rename(tenant, cluster):
    user, role = await begin(tenant, cluster)
    while not (await user["user"].get()).get("status", {}).get("id"):
        await advance(tenant, user, role)
    tenant.keystone.add("User", "owner")
    assert not any([await advance(tenant, user, role) for _ in range(6)])
    assert role.reasons == ("WaitingForUser",)


@pytest.mark.parametrize("spec", [{}, {"userName": "another"}])
async def test_no_role_is_granted_to_the_user_that_an_earlier_order_has_left(tenant, cluster, spec):
    user, role = await begin(tenant, cluster)
    await user.converge()
    await user.patch({"metadata": {"finalizers": None}})
    await user.delete()
    await next_second()
    await tenant.order(USER, cluster=cluster, **spec)
    assert await role.settle() == ("WaitingForUser",)
    assert await role.children() == set()


async def test_orders_that_start_together_are_ready_after_one_reconciliation_each(tenant, cluster, monkeypatch):
    orders = [await tenant.order(kind, cluster=cluster) for kind in (PROJECT, USER, ROLE, CREDENTIAL)]
    # A role's step waits for the user's whole reconciliation, which can exceed the usual limits on a busy machine.
    monkeypatch.setattr(projection, "LINGER_SECONDS", 60)
    monkeypatch.setattr(guard, "STEP_DEADLINE", timedelta(minutes=2))

    async def control():
        while True:
            for order in orders:
                await tenant.respond(order.ref.kind)
            await asyncio.sleep(0.02)

    controllers = asyncio.create_task(control())
    try:
        reasons = await asyncio.gather(*(order.reconcile() for order in orders))
    finally:
        controllers.cancel()
    assert reasons == [READY[order.ref.kind] for order in orders]
