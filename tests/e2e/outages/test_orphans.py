"""The access of an order ends by itself after its finalizer was removed, and never during a documented procedure."""

import asyncio
from contextlib import AsyncExitStack
from functools import partial

import pytest

from activities.api.planes.controlplane import PAUSED
from activities.api.revoke.request import RevokePhase, RevokeRequest
from deploy.local import kube
from tests import ROOT
from tests.support.command_line import run
from tests.support.pages import blocks_under
from tests.support.stack.people import editor
from tests.support.stack.previews import restoring_assignments, set_assignments
from tests.support.stack.reused_names import deleted, preview, ready, rejected, strip
from tests.support.stack.revoke_requests import whole_tenant
from tests.support.stack.shell import Shell
from tests.support.stack.stage import LEASES, TARGET, until
from tests.support.stack.vhosts import needs_broker
from tests.support.stack.workers import watcher_with

pytestmark = [pytest.mark.timeout(900), needs_broker]

GRACE = 5


def impatient_watcher(stage):
    return watcher_with(stage, C5C3_ORPHAN_SECONDS=str(GRACE))


async def revoke_requests(stage):
    """Returns the revoke requests, except those that have been undone and are about to be deleted."""
    leases = await kube.items(stage.stack, "management", LEASES, selector="c5c3.io/lockout")
    return [each for each in map(RevokeRequest.parse, leases) if each.phase is not RevokePhase.RESTORED]


async def test_every_kind_loses_its_access_and_returns_with_the_same_ids_and_data(real_stack, tmp_path):
    async with whole_tenant(real_stack, tmp_path) as tenant:
        team, secrets = tenant.identity, await tenant.delivered()
        ids = [(await team.project.status())["projectID"], (await team.user.status())["userID"]]
        endpoints = partial(real_stack.keystone.endpoints, (await tenant.entry.status())["serviceID"])
        table = f"{tenant.database.effective}.kept"
        await tenant.database.sql(secrets["database"], f"CREATE TABLE {table} AS SELECT 42 AS answer")
        await tenant.vhost.send("kept")
        async with real_stack.without("worker", "watcher"):
            await strip(*tenant.orders)

        async with impatient_watcher(real_stack):
            await until(partial(tenant.accepted, secrets), lambda names: not names, 120)
            await until(team.roles, lambda roles: not roles)
            assert [row["enabled"] for row in await endpoints()] == [True]
            assert team.user.workflow_id in (await run(real_stack.stack, "doctor")).out

            await ready(*tenant.orders)
            assert await tenant.accepted(await tenant.delivered()) == secrets.keys()
            assert await tenant.accepted(secrets) == set()
            assert [(await team.project.status())["projectID"], (await team.user.status())["userID"]] == ids
            assert await tenant.database.sql(await tenant.database.delivered(), f"SELECT * FROM {table}") == [(42,)]
            assert await tenant.vhost.receive() == "kept"
            # A revoke request ends at its next pass after the order is Ready.
            await until(partial(revoke_requests, real_stack), lambda left: not left)


async def test_later_namespace_on_a_target_cluster_does_not_restore_the_access(real_stack, tmp_path):
    async with preview(real_stack, "target") as it, impatient_watcher(real_stack):
        await it.team.ready()
        password = await it.team.user.delivered()
        await strip(*it.team.orders)
        await until(partial(it.team.user.logs_in, password), lambda token: not token)
        await it.replace()
        commands = await rejected(*it.team.orders)
        assert [row["enabled"] for row in await real_stack.keystone.users(name=it.team.name)] == [False]

        await Shell(real_stack, tmp_path).run("\n".join(commands))
        await ready(*it.team.orders)
        assert await it.team.credential.logs_in()
        await deleted(*it.team.orders)
        assert (await it.keystone_ids(), await revoke_requests(real_stack)) == ([], [])


async def test_frozen_orders_in_a_later_namespace_keep_no_access_alive(real_stack, tmp_path):
    async with preview(real_stack) as it:
        await it.team.ready()
        delivered = [(order, await order.delivered()) for order in (it.team.user, it.team.credential)]
        await strip(*it.team.orders)
        await it.replace()
        commands = await rejected(*it.team.orders)
        async with impatient_watcher(real_stack):
            for order, values in delivered:
                await until(partial(order.logs_in, values), lambda token: not token, 20)
            await Shell(real_stack, tmp_path).run("\n".join(commands))
            await ready(*it.team.orders)
            assert await it.team.credential.logs_in()
            await deleted(*it.team.orders)


async def test_slow_restore_does_not_cut_off_its_last_namespaces(real_stack):
    async with AsyncExitStack() as stack:
        previews = [await stack.enter_async_context(preview(real_stack)) for _ in range(3)]
        # A prefix would count as one namespace.
        before = await stack.enter_async_context(restoring_assignments(real_stack))
        entries = [each for each in before if each["namespace"] != "pr-*"]
        await set_assignments(real_stack, [*entries, *({"namespace": it.name} for it in previews)])
        users = [it.team.user for it in previews]
        await ready(*users)
        passwords = [await user.delivered() for user in users]
        await strip(*users)
        async with watcher_with(real_stack, C5C3_ORPHAN_SECONDS=str(4 * GRACE)):
            await asyncio.sleep(5 * GRACE)
            await ready(users[0])
            await asyncio.sleep(GRACE)
            assert await revoke_requests(real_stack) == []
            await ready(*users[1:])
        assert all([await user.logs_in(password) for user, password in zip(users, passwords, strict=True)])
        await deleted(*users)


async def test_order_that_returns_paused_is_not_advised_to_undo_a_namespaces_revocation(real_stack, tmp_path):
    """With the target cluster's kubeconfig, that command would name a namespace of the management cluster."""
    async with preview(real_stack, "target") as it, impatient_watcher(real_stack):
        user = it.team.user
        await ready(user)
        password = await user.delivered()
        await strip(user)
        await until(partial(user.logs_in, password), lambda token: not token)
        paused = {**user.body["metadata"], "annotations": {PAUSED: "true"}}
        await kube.apply(real_stack.stack, "target", [{**user.body, "metadata": paused}])
        await user.reads("UserReady", "AccessRevoked")

        async with editor(real_stack, it.name, cluster="target") as login:
            tenant, order = Shell(real_stack, tmp_path, **login), f"ksuser/{user.name} -n {it.name}"
            report = await tenant.run(f"c5c3-orders explain {order} -o json || true")
            assert "AccessRevoked" in report
            assert "--undo" not in report
            await tenant.run(f"c5c3-orders unpause {order}")
        await user.is_ready()
        assert await user.logs_in()
        await deleted(user)


async def test_slow_rebuild_of_a_target_cluster_by_the_manual_revokes_nothing(real_stack, tmp_path):
    page, shell = ROOT / "docs" / "how-to" / "target-clusters.md", Shell(real_stack, tmp_path)
    pause, hand_over, unpause = (block.text for block in blocks_under(page, "Rebuild or restore a cluster", "sh"))
    async with preview(real_stack, "target") as it, impatient_watcher(real_stack):
        await it.team.ready()
        password, credential = await it.team.user.delivered(), await it.team.credential.delivered()
        await shell.run(pause)
        try:
            await strip(*it.team.orders)
            await it.replace()
            await asyncio.sleep(3 * GRACE)
            assert all([await it.team.user.logs_in(password), await it.team.credential.logs_in(credential)])
            await asyncio.gather(*(order.place() for order in it.team.orders))
            await shell.run(hand_over.replace("edge-1", TARGET))
        finally:
            await shell.run(unpause)
        await ready(*it.team.orders)
        assert await it.team.credential.logs_in()
        events = await kube.items(real_stack.stack, "management", "events", "openstack")
        assert [each for each in events if each["reason"] == "RevokedOrphan" and it.name in each["message"]] == []
        await deleted(*it.team.orders)
