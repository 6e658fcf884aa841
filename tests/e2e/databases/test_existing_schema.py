"""Follows "Move an existing database into an order" in docs/how-to/databases-and-vhosts.md."""

import re
import secrets

from deploy.local import kube
from tests.support.stack.databases import DATABASES
from tests.support.stack.shell import Shell
from tests.support.stack.sql_program import as_root
from tests.support.stack.stage import unique, until


async def test_administrator_assigns_an_existing_schema_to_an_order(real_stack, ground, tmp_path):
    shell, order = Shell(real_stack, tmp_path), ground.database(unique("legacy"), policy="Retain")
    schema = order.effective
    previous = {"username": schema, "password": secrets.token_hex(16)}
    database = {
        "apiVersion": "k8s.mariadb.com/v1alpha1",
        "kind": "Database",
        "metadata": {"name": "legacy", "namespace": ground.namespace},
        "spec": {"name": schema, "mariaDbRef": {"name": "mariadb"}},
    }
    await kube.apply(real_stack.stack, "management", [database])
    await until(order.has_schema, bool)
    try:
        await as_root(real_stack, f"GRANT ALL ON {schema}.* TO {schema} IDENTIFIED BY '{previous['password']}'")
        await order.sql(previous, f"USE {schema}", "CREATE TABLE t SELECT 7 AS a", "CREATE VIEW v AS SELECT a FROM t")

        await ground.patch(DATABASES, "legacy", {"spec": {"cleanupPolicy": "Skip"}})
        await shell.run(f"kubectl -n {ground.namespace} delete {DATABASES} legacy")
        await order.place()
        collision = await order.reads("DatabaseReady", "DatabaseCollision")
        await as_root(real_stack, re.search("ALTER DATABASE .*'", collision["message"])[0])
        await order.resync()
        await order.settles()
        await shell.run(f"c5c3-orders rotate --now {order.workflow_id}")
        assert await order.logs_in(previous)

        await as_root(real_stack, f"ALTER USER {schema} ACCOUNT LOCK")
        assert not await order.logs_in(previous)
        assert await order.sql(await order.delivered(), f"SELECT a FROM {schema}.v") == [(7,)]
        await order.delete()
        await order.gone()
        assert await order.has_schema()
    finally:
        await as_root(real_stack, f"DROP USER IF EXISTS {schema}", f"DROP DATABASE {schema}")
