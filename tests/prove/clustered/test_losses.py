"""Each system loses a node while orders are made, rotated and deleted."""

import asyncio
import time

import pytest

from tests.prove.clustered import losses

pytestmark = pytest.mark.timeout(1800)

LOSSES = [
    (losses.nothing, "is lost"),
    (losses.worker, "is silent"),
    (losses.active_watcher, "is silent"),
    (losses.temporal_server, "crashes"),
    (losses.temporal_server, "is silent"),
    (losses.postgresql, "crashes"),
    (losses.active_openbao, "crashes"),
    (losses.active_openbao, "is silent"),
    (losses.broker_node, "crashes"),
    (losses.broker_node, "is silent"),
    (losses.galera_primary, "crashes"),
    (losses.galera_primary, "is silent"),
    (losses.keystone_process, "crashes"),
    (losses.keystone_process, "is silent"),
    (losses.memcached, "crashes"),
]


@pytest.mark.parametrize(("lose", "how"), LOSSES)
async def test_orders_survive_a_loss(real_stack, workload, report, lose, how):
    await workload.rotate_and_delete()
    async with asyncio.TaskGroup() as tasks:
        ordering = tasks.create_task(workload.order(workload.new))
        await asyncio.sleep(1)  # the loss is to hit steps that are under way
        lost_at = time.monotonic()
        async with lose(real_stack, how == "is silent"):
            await ordering
            report(time.monotonic() - lost_at)
            await workload.programs_make_progress()
            await workload.deleted_access_ends()

    await workload.settles()
    if lose is losses.galera_primary:
        await release_the_schemas_name(workload)
    await workload.rotate_now()
    await workload.check()


async def release_the_schemas_name(workload):
    """A dropped schema's name stays claimed if a server has not confirmed. The order's next deletion releases it."""
    (database,) = [bundle for bundle in workload.leaving if bundle.sort == "database"]
    await workload.order([database])
    await workload.run.people.delete(database)
