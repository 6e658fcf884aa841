"""A namespace is deleted, and another of the same name orders the same things."""

import asyncio

import pytest

from tests.support.command_line import run
from tests.support.stack.backups import Backup
from tests.support.stack.reused_names import deleted, preview, ready, rejected, strip
from tests.support.stack.shell import Shell
from tests.support.stack.stage import TARGET, until
from tests.support.stack.vhosts import needs_broker
from tests.support.upgrades.installing import PREVIOUS, RELEASE_0_9, installed

pytestmark = [pytest.mark.timeout(900), needs_broker]


@pytest.mark.parametrize("cluster", ["management", "target"])
async def test_later_namespace_gets_retained_data_only_by_the_command(real_stack, tmp_path, cluster):
    async with preview(real_stack, cluster) as it:
        await it.store_data()
        await deleted(it.database, it.vhost)
        assert await it.has_data()

        await it.replace()
        it.set_policy("Delete")
        await rejected(it.database, it.vhost)
        await deleted(it.database, it.vhost)
        (command,) = await rejected(it.database, it.vhost)
        for check in ("doctor", "audit"):
            assert "left behind" not in (await run(real_stack.stack, check)).out

        await Shell(real_stack, tmp_path).run(command)
        assert await it.has_data()
        await deleted(it.database, it.vhost)
        assert (await it.leases(), await it.database.has_schema(), await it.vhost.row()) == ([], False, None)


@pytest.mark.parametrize("cluster", ["management", "target"])
async def test_later_namespace_gets_orphaned_children_only_by_the_command(real_stack, tmp_path, cluster):
    shell = Shell(real_stack, tmp_path)
    async with preview(real_stack, cluster) as it:
        orders = [*it.team.orders, it.database, it.vhost]
        it.set_policy("Delete")
        await asyncio.gather(it.store_data(), it.team.ready())
        ids = await it.keystone_ids()
        await strip(*orders)
        await it.delete()
        if cluster == "management":
            await shell.run(f"c5c3-orders revoke {it.name} --yes; c5c3-orders revoke {it.name} --undo --yes")

        await it.create()
        await rejected(*orders)
        await deleted(*orders)
        assert (await it.keystone_ids(), await it.team.roles()) == (ids, {"member"} if cluster == "target" else set())
        commands = await rejected(*orders)

        if cluster == "target":
            commands = [f"c5c3-orders hand-over --cluster {TARGET} --all-namespaces"]
        await shell.run("\n".join(commands))
        await ready(*orders)
        assert await it.has_data()
        assert await it.keystone_ids() == ids
        assert await it.team.credential.logs_in()
        await deleted(*orders)
        assert (await it.leases(), await it.keystone_ids()) == ([], [])


async def test_after_restore_renews_the_records_of_a_restored_namespace(real_stack, tmp_path):
    async with preview(real_stack) as it:
        await asyncio.gather(it.store_data(), it.team.ready(it.team.user, it.team.project))
        ids = await it.keystone_ids()
        await deleted(it.database, it.vhost)
        backup = Backup(real_stack, [it.team.user, it.team.project])
        await backup.take()
        async with backup.restored(status=False, managers=False, meanwhile=it.replace):
            assert "1  namespaces' records" in await Shell(real_stack, tmp_path).run("c5c3-orders after-restore")

        await it.team.user.ready_with(passwordGeneration=2)
        await it.team.project.is_ready()
        assert await it.keystone_ids() == ids
        it.set_policy("Delete")
        assert await it.has_data()


async def test_upgrade_records_live_orders_and_limits_what_a_release_without_records_has_left(
    real_stack, tmp_path, tmp_path_factory
):
    shell = Shell(real_stack, tmp_path)
    async with preview(real_stack) as same, preview(real_stack) as later:
        async with installed(real_stack, RELEASE_0_9, tmp_path_factory.mktemp("previous")):
            await asyncio.gather(same.store_data(), later.store_data(), same.team.ready(), later.team.ready())
            await deleted(same.database, same.vhost)
            await strip(*later.team.orders)
            await later.replace()

        def are_recorded(leases):
            return sum("c5c3.io/namespace-uid" in one["metadata"].get("annotations", {}) for one in leases) == 4

        await until(same.leases, are_recorded)
        await ready(same.database, *same.team.orders)
        await shell.run("\n".join(await rejected(same.vhost)))
        assert await same.has_data()
        commands = await rejected(later.database, later.vhost, *later.team.orders)

        async with installed(real_stack, PREVIOUS, tmp_path_factory.mktemp("rollback")):
            await deleted(same.vhost)
            assert await same.has_data()
            assert (await same.team.user.resync())["ready"]

        await shell.run("\n".join(commands))
        await later.team.ready()
        for it in (same, later):
            it.set_policy("Delete")
            assert await it.has_data()
            await deleted(it.database, it.vhost, *it.team.orders)
            assert await it.leases() == []
