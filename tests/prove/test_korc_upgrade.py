"""K-ORC is upgraded in place from 2.6 to the build of version 3, under an order of every kind."""

import asyncio

import pytest

from deploy.local import stack
from deploy.local.parts.keystone import REGION
from tests.support.stack.fixtures import instance
from tests.support.stack.kinds import (
    DELIVERING,
    check_removal,
    delivered_to,
    keystone_ids,
    kind_of,
    orders_of_every_kind,
    works,
)
from tests.support.stack.session import PARTS, PRODUCT, own_stack
from tests.support.stack.stage import until
from tests.support.upgrades.proof import acts

pytestmark = [pytest.mark.korc_3("it is the target of the upgrade"), pytest.mark.timeout(1200)]


@pytest.fixture
async def on_2_6():
    """Yields a new stack with the pinned K-ORC, and the function that upgrades it."""
    name = f"{instance()}-korc"
    await stack.down(name, forget=True)
    with pytest.MonkeyPatch.context() as environment:
        environment.delenv("C5C3_STACK_KORC")
        environment.delenv("C5C3_STACK_KORC_CRDS")

        async def upgrade():
            environment.undo()
            await stack.up(name, (*PARTS, *PRODUCT))
            await stack.later(name)

        try:
            async with own_stack(name, search=False) as stage:
                yield stage, upgrade
        finally:
            await stack.down(name)


async def test_orders_keep_their_credentials_get_regions_and_leave_nothing(on_2_6):
    stage, upgrade = on_2_6

    async def other_ids():
        endpoints = {row["id"] for row in await stage.keystone.endpoints()}
        return {row for row in await keystone_ids(stage) if row[0] not in endpoints}

    async def regions():
        return [row["region_id"] for row in await stage.keystone.endpoints() if row["id"] not in foreign_endpoints]

    foreign_endpoints = {row["id"] for row in await stage.keystone.endpoints()}
    empty = await keystone_ids(stage)
    async with orders_of_every_kind(stage) as orders:
        logins = [(order, await delivered_to(order)) for order in orders if kind_of(order) in DELIVERING]
        ids, regionless = await other_ids(), await regions()
        assert set(regionless) == {None}

        await upgrade()
        await until(regions, ([REGION] * len(regionless)).__eq__, 240)
        for order in orders:
            await order.is_ready(120)
        assert all(result["ready"] for result in await asyncio.gather(*(order.resync() for order in orders)))
        await asyncio.gather(*map(acts, orders))
        assert await other_ids() == ids
        for order, values in logins:
            is_kept = await works(order, values)  # not in the assertion, which would print the password
            assert is_kept, order.workflow_id
    await check_removal(stage, orders, logins)
    assert await keystone_ids(stage) == empty
