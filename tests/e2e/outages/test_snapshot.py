"""A snapshot of etcd from before a leak is restored, by the steps of docs/how-to/restore.md."""

import asyncio
import shutil
import time
from contextlib import asynccontextmanager

import pytest

from tests.support.registry import REGISTRY
from tests.support.stack.backups import stopped
from tests.support.stack.denied_requests import REFUSES
from tests.support.stack.revoke_requests import whole_tenant
from tests.support.stack.stage import until
from tests.support.stack.vhosts import needs_broker

pytestmark = [pytest.mark.timeout(900), needs_broker]

CONTROLLERS = ("controllers-management", "controllers-target", "topology-operator", "standin-database")


@asynccontextmanager
async def without_etcd(stage):
    """Yields etcd's data directory. The controllers start again too, because the revision may go back."""
    began = time.time()
    async with stage.without(*CONTROLLERS):
        await stage.kill("management", "target")
        try:
            async with stage.without("etcd"):
                yield stage.stack.folder / "etcd"
        finally:
            await stage.start("management", "target")
            stage.provoke(began, time.time() + REFUSES)


async def test_every_order_works_after_a_snapshots_restore_and_ended_logins_stay_ended(real_stack, tmp_path):
    async with whole_tenant(real_stack, tmp_path) as tenant:
        with_login = [order for order in tenant.orders if REGISTRY[order.body["kind"]].credential]

        async def end_the_leak():
            await asyncio.gather(*(tenant.shell.run(f"c5c3-orders rotate --now {o.workflow_id}") for o in with_login))

        async def delivered_logins_that_work():
            return await tenant.accepted(await tenant.delivered())

        leaked = await tenant.delivered()
        async with stopped(real_stack), without_etcd(real_stack) as data:
            shutil.copytree(data, tmp_path / "snapshot")
        await end_the_leak()
        assert await tenant.accepted(leaked) == set()

        async with stopped(real_stack):
            async with without_etcd(real_stack) as data:
                shutil.rmtree(data)
                shutil.move(tmp_path / "snapshot", data)
            assert await tenant.delivered() == leaked
            await tenant.shell.run("c5c3-orders after-restore")
        await until(delivered_logins_that_work, set(leaked).__eq__, 60, 2)
        await until(lambda: tenant.accepted(leaked), set().__eq__, 30, 2)
        for order in tenant.orders:
            await order.is_ready()

        await end_the_leak()
        assert (await delivered_logins_that_work(), await tenant.accepted(leaked)) == (set(leaked), set())
        assert "no findings" in await tenant.shell.run("c5c3-orders audit --resync")
