"""The end of a database's access if a system refuses, if an event holds the schema, or after a restore."""

import asyncio

import pytest

from deploy.local import kube
from tests.support.stack.databases import ORDERS, estate
from tests.support.stack.shell import Shell
from tests.support.stack.sql_program import as_root, program_on
from tests.support.stack.stage import unique, until

pytestmark = pytest.mark.timeout(900)


@pytest.mark.parametrize("refusing", ["MariaDB", "OpenBao"])
async def test_logins_end_and_the_commands_warn_if_connections_cannot_be_closed(real_stack, tmp_path, refusing):
    shell = Shell(real_stack, tmp_path, COLUMNS="1000")
    weak = unique("weak")
    await as_root(
        real_stack,
        f"GRANT ALL ON *.* TO '{weak}' IDENTIFIED BY 'weak' WITH GRANT OPTION",
        f"REVOKE SUPER, CONNECTION ADMIN ON *.* FROM '{weak}'",
    )
    async with estate(real_stack) as ground, program_on(ground.database(unique("refused")), objects=()) as program:
        order = program.order
        program.holds()
        change = {"username": weak, "password": "weak"} if refusing == "MariaDB" else {"allowed_roles": [order.role]}
        await asyncio.to_thread(ground.bao.write_data, f"database/mariadb/config/{ground.tenant.name}", data=change)

        for command in (f"rotate --now {order.workflow_id}", f"revoke team-a --plane {ground.namespace}/cp --yes"):
            login = await order.delivered()
            assert await order.logs_in(login)
            assert "may stay open" in await shell.run(f"c5c3-orders {command}")
            assert not await order.logs_in(login)
        await order.delete()
        await order.gone()
        assert program.open_connections == 1
    await as_root(real_stack, f"DROP USER '{weak}'")


async def test_event_that_keeps_a_transaction_open_does_not_hold_the_deletion(ground):
    body = "BEGIN START TRANSACTION; INSERT INTO t VALUES (1); DO SLEEP(600); END"
    order = ground.database(unique("events"), policy="Delete")

    async def running():
        return await as_root(order.stage, f"SELECT 1 FROM information_schema.PROCESSLIST WHERE DB='{order.effective}'")

    async with program_on(order, objects=[f"CREATE EVENT e ON SCHEDULE EVERY 1 SECOND DO {body}"]):
        await until(running, lambda found: len(found) > 8)
        await order.delete()
        await order.gone(60)
        await order.left_nothing()
        await until(running, lambda found: not found)


async def test_order_that_is_restored_with_its_status_gets_no_login_for_its_successors_schema(real_stack, ground):
    order = await ground.database(unique("earlier"), policy="Delete").place()
    status = (await order.settles())["status"]
    database = await order.live_database()
    await order.delete()
    await order.gone()

    async with program_on(ground.database(order.name, namespace="team-b", policy="Delete")) as successor:
        successor.holds()
        database["metadata"] = {key: database["metadata"][key] for key in ("name", "namespace", "labels")}
        paused = {**order.body, "metadata": {**order.body["metadata"], "annotations": {"c5c3.io/paused": "true"}}}
        await kube.apply(real_stack.stack, "management", [database, paused])
        await kube.patch(real_stack.stack, "management", ORDERS, "team-a", order.name, {"status": status}, "status")
        await order.annotate(**{"c5c3.io/paused": None})
        await until(order.handle.describe, lambda run: run.close_time is None)
        await order.resync()
        assert await ground.role(order.role) is None
        await order.reads("DatabaseReady", "DatabaseCollision")

        await order.delete()
        await order.gone()
        assert successor.open_connections == 1
        await successor.works()
