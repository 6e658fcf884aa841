"""Temporal's database is replaced by an older dump, followed by the steps of docs/how-to/restore.md."""

import asyncio
import time
from functools import partial

import pytest

from deploy.local.clustered import postgresql, temporal
from deploy.local.clustered.product import WATCHERS, WORKERS
from deploy.local.parts.operator import SYSTEM
from tests.prove.clustered.workload import orders_of
from tests.support.stack.kinds import delivered_to
from tests.support.stack.stage import LEASES, until

pytestmark = pytest.mark.timeout(1800)


async def dump(stage, folder):
    for database in temporal.DATABASES:
        await postgresql.run_client(stage.stack, "pg_dump", "--format=custom", f"--file={folder / database}", database)


async def restore(stage, folder):
    await stage.kill(*temporal.NODES)
    for database in temporal.DATABASES:
        options = ("--clean", "--create", "--dbname=postgres")
        await postgresql.run_client(stage.stack, "pg_restore", *options, folder / database)
    await stage.start(*temporal.NODES)


async def is_revoking(order):
    """True while a step runs for the order's `rotate --now`."""
    last = [event.activity_task_scheduled_event_attributes for event in (await order.handle.fetch_history()).events][
        -3:
    ]
    return any(
        step.activity_type.name == "provision_database" and b'"revokes":true' in step.input.payloads[0].data
        for step in last
    )


def database_of(workload):
    (database,) = [bundle.first for bundle in workload.used if bundle.sort == "database"]
    return database


async def dump_during_rotations(stage, workload, folder):
    """The dump has steps that wait for a controller, with the order's status of that moment as their input."""
    async with stage.without("korc", "topology-operator", "external-secrets"):
        await workload.rotate_and_delete()
        database = database_of(workload)
        await workload.shell.run(f"! c5c3-orders rotate --now --timeout 1s {database.workflow_id}")
        await until(partial(is_revoking, database), bool, pause=0.05)
        await dump(stage, folder)


async def test_orders_survive_an_older_dump(real_stack, workload, report, tmp_path):
    async def secrets():
        return {order.workflow_id: await delivered_to(order) for order in orders_of(workload.used + workload.new)}

    await dump_during_rotations(real_stack, workload, tmp_path)
    await workload.order(workload.new)
    await workload.settles()
    for _ in range(2):
        await workload.rotate_now()
    await database_of(workload).settles()
    before = await secrets()

    async with real_stack.without(*WORKERS, *WATCHERS):
        await restore(real_stack, tmp_path)
        restored_at = time.monotonic()
        await real_stack.delete("management", LEASES, SYSTEM, "c5c3-orders-watcher-checkpoint")
    await workload.order(workload.leaving)  # the dump has the teardowns of these names
    report(time.monotonic() - restored_at)

    for order in orders_of(workload.run.bundles):
        await until(order.open_runs, bool)
    await asyncio.gather(*(order.resync() for order in orders_of(workload.used)))
    after = await secrets()
    changed = [name for name in before if before[name] != after[name]]
    assert changed == []
    await workload.check()
