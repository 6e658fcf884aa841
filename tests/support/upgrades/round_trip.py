"""From a release to this checkout."""

from contextlib import asynccontextmanager

from tests.support.upgrades.databases import databases_in_use
from tests.support.upgrades.installing import CHECKOUT, installed
from tests.support.upgrades.new_fields import new_fields
from tests.support.upgrades.proof import installation


@asynccontextmanager
async def upgraded(stage, commit, folder):
    """Yields the release and the orders after a checked upgrade. The block has to end on this checkout."""
    async with installed(stage, commit, folder) as previous, installation(stage, previous) as orders:
        async with new_fields(stage, orders.plane) as projects:
            async with databases_in_use(stage, folder):
                await orders.change_to(CHECKOUT)
            await projects.check_served()
            await orders.check_ids_are_recorded()
            await orders.resync_all()
            yield previous, orders, projects
        await orders.delete_all()
