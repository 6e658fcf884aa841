"""From the previous release to this checkout, back as Helm does it, and forward again."""

import pytest

from tests.support.upgrades.installing import CHECKOUT, PREVIOUS
from tests.support.upgrades.round_trip import upgraded

pytestmark = pytest.mark.timeout(2400)


async def test_orders_are_served_unchanged_after_an_upgrade_and_after_a_rollback(real_stack, tmp_path):
    async with upgraded(real_stack, PREVIOUS, tmp_path) as (previous, orders, projects):
        assert await orders.failed_runs(projects.team.orders) == []
        await orders.change_to(previous)
        await projects.check_served()
        await orders.change_to(CHECKOUT)
