"""From a release to this checkout, back as Helm does it, and forward again."""

from __future__ import annotations

from tests.support.upgrades.databases import databases_in_use
from tests.support.upgrades.installing import CHECKOUT, installed
from tests.support.upgrades.new_fields import new_fields
from tests.support.upgrades.proof import installation


async def upgrade_and_roll_back(stage, commit, folder):
    async with installed(stage, commit, folder) as previous, installation(stage, previous) as orders:
        async with new_fields(stage, orders.plane) as projects:
            async with databases_in_use(stage, folder):
                await orders.change_to(CHECKOUT)
            await projects.check_served()
            await orders.check_ids_are_recorded()

            await orders.resync_all()
            await orders.change_to(previous)
            await projects.check_served()
            assert await orders.restarted_runs(projects.team.orders) == []

            await orders.change_to(CHECKOUT)
        await orders.delete_all()
