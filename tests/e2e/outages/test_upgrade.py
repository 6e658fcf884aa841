"""From the previous release to this checkout, back as Helm does it, and forward again."""

from __future__ import annotations

import pytest

from tests.support.upgrades.databases import databases_in_use
from tests.support.upgrades.installing import CHECKOUT, PREVIOUS, installed
from tests.support.upgrades.new_fields import new_fields
from tests.support.upgrades.proof import installation

pytestmark = pytest.mark.timeout(1200)


async def test_orders_are_served_unchanged_after_an_upgrade_and_after_a_rollback(real_stack, tmp_path):
    async with installed(real_stack, PREVIOUS, tmp_path) as previous, installation(real_stack, previous) as orders:
        async with new_fields(real_stack, orders.plane) as projects:
            async with databases_in_use(real_stack, tmp_path):
                await orders.change_to(CHECKOUT)
            await projects.check_served()
            await orders.check_ids_are_recorded()

            await orders.resync_all()
            await orders.change_to(previous)
            await projects.check_served()
            assert await orders.restarted_runs(projects.team.orders) == []

            await orders.change_to(CHECKOUT)
        await orders.delete_all()
