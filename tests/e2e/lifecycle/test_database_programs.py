"""A database under a real program: its connections, its views, triggers, procedures and events, and its restore."""

import re
from contextlib import closing

import pytest

from deploy.local.parts import mariadb
from tests.support.stack.databases import estate
from tests.support.stack.shell import Shell
from tests.support.stack.sql_program import OBJECTS, as_root, dump_as_root, is_open, program_on
from tests.support.stack.stage import condition, unique, until

pytestmark = pytest.mark.timeout(900)


@pytest.mark.row("M18", "M24")
async def test_objects_and_connections_outlive_their_logins_and_a_retained_schema_keeps_working(ground, tmp_path):
    order = ground.database(unique("objects"))
    async with program_on(order, objects=()) as program:
        definers = set()
        for statement in (*OBJECTS, None):  # each login defines one sort of object, and the last defines nothing
            login = await order.delivered()
            if statement:
                await program.runs(statement)
                definers.add(login["username"])
            program.holds()
            await order.refresh_and_end_older_leases()
            assert not await order.logs_in(login)
            await program.reads_secret()
        await program.works()
        assert program.open_connections == 5
        assert login["username"] not in await order.users()
        await dump_as_root(order.stage, tmp_path, order.effective)

        await order.delete()
        await order.gone()
        assert (program.open_connections, await order.users()) == (0, definers)

        order.policy = "Delete"
        await (await order.place()).is_ready()
        await program.reads_secret()
        await program.works()
        await order.delete()
        await order.gone()
        await order.left_nothing()


@pytest.mark.row("M23")
@pytest.mark.parametrize("end", ["rotate", "revoke", "Retain", "Delete", "Delete without the plane"])
async def test_end_of_access_closes_the_orders_connections_and_no_others(real_stack, tmp_path, end):
    shell = Shell(real_stack, tmp_path)
    async with estate(real_stack) as ground:
        order = ground.database(unique("ended"), policy="Retain" if end == "Retain" else "Delete")
        other = ground.database(unique("other"), namespace="team-b", schema=order.effective.upper(), policy="Delete")
        async with program_on(order) as program, program_on(other) as neighbour:
            for _ in range(2):  # the first login is locked and the second dropped, each with a connection
                program.holds("INSERT INTO t VALUES (0)")
                await order.refresh_and_end_older_leases()
                await program.reads_secret()
            await order.settles()
            login = await order.delivered()
            program.holds_connections_of_each_sort()
            neighbour.holds_connections_of_each_sort()
            revoke = f"c5c3-orders revoke team-a --plane {ground.namespace}/cp --yes"

            with closing(mariadb.connect(real_stack.stack)) as administrator:
                administrator.select_db(order.effective)
                if end == "rotate":
                    await shell.run(f"c5c3-orders rotate --now {order.workflow_id}")
                elif end == "revoke":
                    assert "events in the tenant's database schemas" in await shell.run(revoke)
                else:
                    if end == "Delete without the plane":
                        await real_stack.delete("management", "controlplanes.c5c3.io", ground.namespace, ground.name)
                    await order.delete()
                    await order.gone(60)
                assert (program.open_connections, neighbour.open_connections, is_open(administrator)) == (0, 3, True)
            assert not await order.logs_in(login)

            if end.startswith("Delete"):
                await order.left_nothing()
                return
            if end == "revoke":
                await shell.run(f"{revoke} --undo")
            order.policy = "Delete"
            await (await order.place()).is_ready()
            await program.reads_secret()
            await program.works()


@pytest.mark.row("M21")
@pytest.mark.parametrize("mode", ["prefer", "require"])
async def test_tls_mode_that_verifies_nothing_is_delivered_without_a_ca(real_stack, mode):
    async with estate(real_stack, tls={"mode": mode}) as ground:
        order = await ground.database(unique("unverified"), policy="Delete", with_url=True).place()
        delivery = await order.reads("DeliveryReady", "Delivered", "WaitingForCABundle")
        assert "url does not enforce TLS" in delivery["message"]
        data = await order.delivered()
        assert ("ca.crt" in data, await order.logs_in(data)) == (False, True)


@pytest.mark.row("M24")
async def test_order_reports_the_mark_that_a_tenants_restore_has_lost_and_the_tenant_mends_it(ground):
    order = await ground.database(unique("restored"), policy="Delete").place()
    await order.settles()
    await order.sql(await order.delivered(), f"DROP DATABASE {order.effective}", f"CREATE DATABASE {order.effective}")
    await order.refresh_and_end_older_leases()
    message = condition(await order.settles(), "DatabaseReady")["message"]
    assert "is missing the comment that identifies its owner" in message

    await order.sql(await order.delivered(), re.search("ALTER DATABASE .*'", message)[0])
    await order.resync()
    assert "comment" not in condition(await order.is_ready(), "DatabaseReady")["message"]
    await order.delete()
    await order.gone()
    await order.left_nothing()


async def test_dropped_schema_is_created_again_with_its_mark(ground):
    order = await ground.database(unique("dropped"), policy="Delete").place()
    await order.settles()
    await order.sql(await order.delivered(), f"DROP DATABASE {order.effective}")
    await order.resync()
    await order.sql(await order.delivered(), f"CREATE TABLE {order.effective}.t (a INT)")
    await order.delete()
    await order.gone()
    await order.left_nothing()


async def test_name_is_refused_exactly_if_it_is_too_long_for_a_grant(ground):
    longest = unique("long").replace("-", "_").ljust(63, "x")
    fits = await ground.database(unique("fits"), schema=longest, policy="Delete").place()
    too_long = await ground.database(unique("too-long"), schema=f"{longest}x", policy="Delete").place()
    await fits.is_ready()
    await too_long.reads("DatabaseReady", "DatabaseNameInvalid", seconds=20)
    assert (await too_long.children(), await too_long.has_schema()) == ([], False)


async def test_delivered_user_that_an_administrator_has_locked_is_replaced(ground):
    order = await ground.database(unique("locked"), policy="Delete").place()
    await order.settles()
    await as_root(order.stage, f"ALTER USER '{(await order.delivered())['username']}' ACCOUNT LOCK")
    await order.resync()
    await order.is_ready()
    assert await order.logs_in(await order.delivered())


async def test_grant_that_a_restore_has_left_without_its_account_is_no_login(ground):
    order = ground.database(unique("no-account"), policy="Delete")
    async with program_on(order, OBJECTS[:1]):
        user = (await order.delivered())["username"]
        await as_root(order.stage, f"DELETE FROM mysql.global_priv WHERE User='{user}'", "FLUSH PRIVILEGES")
        await order.resync()
        await order.is_ready()
        assert await order.logs_in(await order.delivered())
        await order.delete()
        await order.gone(60)
        await order.left_nothing()


async def test_deletion_names_a_prepared_xa_transaction_and_goes_on_after_its_rollback(ground):
    order = ground.database(unique("prepared"), policy="Delete")
    async with program_on(order, objects=()):
        xid = f"'{order.name}'"
        insert = f"INSERT INTO {order.effective}.t VALUES (1)"
        await order.sql(await order.delivered(), f"XA START {xid}", insert, f"XA END {xid}", f"XA PREPARE {xid}")
        try:
            await order.delete()
            await until(order.live, lambda live: "XA RECOVER" in condition(live, "Ready")["message"], 40)
        finally:
            await as_root(order.stage, f"XA ROLLBACK {xid}")
        await order.resync()
        await order.gone()
        await order.left_nothing()
