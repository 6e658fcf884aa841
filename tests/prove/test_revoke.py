"""A lockout outlasts restarts and a lost cluster, and does not hold deletions."""

from __future__ import annotations

import pytest

from tests.support.stack.lockouts import whole_tenant
from tests.support.stack.vhosts import needs_broker

pytestmark = [pytest.mark.timeout(1800), needs_broker]


async def test_the_access_stays_ended_after_restarts_and_the_orders_can_be_deleted(real_stack, tmp_path):
    async with whole_tenant(real_stack, tmp_path) as tenant:
        await tenant.shell.run(f"c5c3-orders pause {tenant.vhost.workflow_id}")
        before = await tenant.delivered()
        await tenant.revoke()
        async with real_stack.without("rabbitmq", "topology-operator", "worker", "watcher"):
            pass
        for order in tenant.orders:
            await order.resync()
        assert await tenant.accepted(before) == set()
        await tenant.revoke()
        assert await tenant.accepted(await tenant.delivered()) == set()

        await tenant.revoke("--undo")
        assert await tenant.accepted(await tenant.delivered()) == set(before)

        await tenant.shell.run(f"c5c3-orders unpause {tenant.vhost.workflow_id}")
        await tenant.revoke()
        await tenant.remove()
        await tenant.database.left_nothing()
        await tenant.service.left_nothing()
        assert await real_stack.keystone.users(name=tenant.identity.name) == []


async def test_the_access_ends_while_the_tenants_cluster_is_down(real_stack, tmp_path):
    async with whole_tenant(real_stack, tmp_path, "target") as tenant:
        before = await tenant.delivered()
        async with real_stack.without("target"):
            await tenant.revoke()
            assert await tenant.accepted(before) == set()
        await tenant.identity.user.reads("UserReady", "AccessRevoked")
        await tenant.revoke("--undo")
        assert await tenant.accepted(await tenant.delivered()) == set(before)
