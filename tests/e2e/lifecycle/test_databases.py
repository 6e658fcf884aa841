"""A database on either cluster: schema, credential, refresh, a foreign schema, and the order of its removal."""

import asyncio
import json
import time

import pymysql
import pytest

from deploy.local import kube
from tests.support.audit import requests
from tests.support.stack.databases import (
    CERTIFICATES,
    CLIENT,
    ESO,
    FINALIZER,
    LOGIN,
    LOGOUT,
    Estate,
    Witness,
    estate,
    logged_out,
    removed_in,
)
from tests.support.stack.stage import Stage, condition, unique, until

pytestmark = pytest.mark.timeout(900)


@pytest.mark.row("M01", "M10", "M11", "M14", "M17")
@pytest.mark.alone
async def test_order_gets_a_schema_and_a_credential_limited_to_that_schema(real_stack: Stage) -> None:
    async with estate(real_stack) as ground:
        order, other = ground.database(unique("reports")), ground.database(unique("reports"), namespace="team-b")
        witness = Witness(real_stack)
        live = await (await order.place()).is_ready()
        await (await other.place()).is_ready()

        status, data = live["status"], await order.delivered()
        host = f"mariadb.{ground.namespace}.svc"
        assert (status["databaseName"], status["roleName"]) == (order.effective, order.role)
        assert (status["host"], status["port"], status["secretName"]) == (host, 3306, f"{order.name}-credentials")
        assert status["secretKeys"] == ["host", "port", "database", "username", "password"]
        assert set(data) == set(status["secretKeys"])
        assert (data["host"], data["port"], data["database"]) == (host, "3306", order.effective)
        assert data["username"].startswith("v-")
        assert live["metadata"]["finalizers"] == [FINALIZER]

        # The credential's privileges and their limits.
        await order.sql(data, f"CREATE TABLE `{order.effective}`.`t` (a INT)")
        await order.sql(data, f"INSERT INTO `{order.effective}`.`t` VALUES (7)")
        assert await order.sql(data, f"SELECT a FROM `{order.effective}`.`t`") == [(7,)]
        for statement in (f"CREATE TABLE `{other.effective}`.`t` (a INT)", "SELECT * FROM mysql.user", "CREATE USER x"):
            with pytest.raises(pymysql.err.OperationalError, match="denied"):
                await order.sql(data, statement)

        # Shared objects belong to no order.
        account, certificate = await ground.get("serviceaccounts", ESO), await ground.get(CERTIFICATES, CLIENT)
        for shared in (account, certificate):
            assert shared is not None
            assert "labels" not in shared["metadata"]
            assert "ownerReferences" not in shared["metadata"]
        assert certificate is not None
        assert certificate["spec"] == {
            "secretName": CLIENT,
            "duration": "8760h",
            "renewBefore": "720h",
            "usages": ["client auth"],
            "commonName": f"{CLIENT}.{ground.namespace}.svc",
            "issuerRef": {"name": "openbao-ca-issuer", "kind": "ClusterIssuer"},
        }

        # Per-order objects.
        role = await ground.role(order.role)
        assert role is not None
        escaped = order.effective.replace("_", "\\_")
        assert {key: role[key] for key in ("db_name", "default_ttl", "max_ttl")} == {
            "db_name": f"keystone-{ground.namespace}",
            "default_ttl": 172800,
            "max_ttl": 259200,
        }
        assert role["creation_statements"] == [
            "CREATE USER '{{name}}'@'%' IDENTIFIED BY '{{password}}';",
            f"GRANT ALL PRIVILEGES ON `{escaped}`.* TO '{{{{name}}}}'@'%';",
        ]
        lock, drop_unless_definer = role["revocation_statements"]
        assert lock == "ALTER USER IF EXISTS '{{name}}'@'%' ACCOUNT LOCK;"
        assert "DROP USER IF EXISTS" in drop_unless_definer
        database = await order.live_database()
        assert database is not None
        assert database["spec"]["mariaDbRef"] == {"name": "mariadb", "waitForIt": True}
        assert (database["spec"]["name"], database["spec"]["cleanupPolicy"]) == (order.effective, "Skip")
        for child in await order.children():
            assert order.labels.items() <= child["metadata"]["labels"].items()
        secret = await order.secret()
        assert secret is not None
        named = {key: value for key, value in order.labels.items() if not key.endswith("-cluster")}
        assert (secret["type"], secret["metadata"]["labels"]) == ("Opaque", named)
        owner, home = secret["metadata"]["ownerReferences"]
        assert home["kind"] == "Namespace"
        assert (owner["kind"], owner["uid"], owner["controller"]) == ("MariaDBDatabase", live["metadata"]["uid"], True)

        # The role is written once and read every time. Each session logs in once and revokes its token.
        asked = await until(witness.asked, logged_out)
        path = f"database/mariadb/roles/{order.role}"
        assert [one for one in asked if one.endswith(path)][:2] == [f"read {path}", f"create {path}"]
        witness = Witness(real_stack)
        await order.resync()
        assert {one for one in await witness.asked() if order.role in one} == {f"read {path}", *order.query}


@pytest.mark.row("M20")
async def test_an_order_on_a_target_cluster_is_delivered_there(real_stack: Stage, ground: Estate) -> None:
    order = ground.database(unique("edge"), cluster="target")
    twin = ground.database(order.name, schema=f"{order.effective}_home")
    await asyncio.gather(order.place(), twin.place())
    live, _ = await asyncio.gather(order.is_ready(), twin.is_ready())
    port = str(real_stack.stack.ports["mariadb"])
    data = await order.delivered()
    assert (data["host"], data["port"]) == ("127.0.0.1", port)
    assert (live["status"]["host"], live["status"]["port"]) == ("127.0.0.1", int(port))
    assert await order.logs_in(data)
    assert order.role != twin.role
    assert len(await order.children()) == 6
    home = await kube.get(real_stack.stack, "management", "secrets", order.namespace, f"{order.name}-credentials")
    assert home is not None, "the order of the same name at home has its own"
    assert home["metadata"]["ownerReferences"][0]["uid"] != live["metadata"]["uid"]

    # An endpoint edit takes effect at once, because a plane's events signal orders on all clusters.
    await ground.patch("controlplanes.c5c3.io", ground.name, {"spec": {"infrastructure": {"publishedDatabaseEndpoint": f"[::1]:{port}"}}})  # noqa: E501  # fmt: skip
    await until(order.delivered, lambda data: data["host"] == "::1")
    await until(order.status, lambda status: status["host"] == "::1")
    await ground.patch("controlplanes.c5c3.io", ground.name, {"spec": {"infrastructure": {"publishedDatabaseEndpoint": None}}})  # noqa: E501  # fmt: skip
    said = await order.reads("DeliveryReady", "DatabaseNotPublished")
    assert "publishedDatabaseEndpoint" in said["message"]
    status = await order.status()
    assert (status["host"], status["secretName"]) == ("::1", f"{order.name}-credentials")  # kept as delivered
    await ground.patch("controlplanes.c5c3.io", ground.name, {"spec": {"infrastructure": {"publishedDatabaseEndpoint": f"127.0.0.1:{port}"}}})  # noqa: E501  # fmt: skip
    await order.is_ready()
    await order.delete()
    await order.gone()
    assert await order.secret() is None
    await until(order.children, lambda found: not found)  # the garbage collector deletes the fetched Secret
    assert await twin.is_ready()


@pytest.mark.row("M09", "M15")
async def test_taken_or_reserved_schema_is_refused_without_naming_its_owner(real_stack: Stage, ground: Estate) -> None:
    first = await ground.database(unique("first"), schema=unique("s").replace("-", "_")).place()
    await first.is_ready()
    second = await ground.database(unique("second"), namespace="team-b", schema=first.schema).place()
    said = await second.reads("DatabaseReady", "DatabaseCollision")
    for word in (first.name, first.namespace, first.prefix):
        assert word not in said["message"]
    assert first.schema in said["message"]
    lines = [json.loads(line) for line in real_stack.log("worker").splitlines() if line.startswith("{")]
    taken = [
        one["takenBy"]
        for one in lines
        if one["message"] == "the database an order names is taken on the shared MariaDB"
        and one["order"] == second.workflow_id
    ]
    assert taken[0] == f"Database {ground.namespace}/{first.prefix}-database"
    assert condition(await second.live(), "DeliveryReady")["reason"] == "WaitingForCredentials"
    assert await second.children() == []
    assert await ground.role(second.role) is None

    # Keystone's own schema, which no Database names here, and the server's own.
    for schema, reason in (("keystone", "DatabaseCollision"), ("Performance_Schema", "DatabaseNameReserved")):
        order = await ground.database(unique("own"), schema=schema).place()
        await order.reads("DatabaseReady", reason)
        await until(order.children, lambda found: not found)


@pytest.mark.row("M23", "M24", "B01")
@pytest.mark.alone
async def test_teardown_revokes_leases_before_deleting_children_and_retain_keeps_the_schema(
    real_stack: Stage, ground: Estate
) -> None:
    order = await ground.database(unique("kept")).place()
    await order.is_ready()
    first = await order.delivered()
    await order.refresh()
    data = await until(order.delivered, lambda data: data["username"] != first["username"])
    assert await order.logs_in(first), "the earlier user is valid until its lease ends"
    await order.sql(data, f"CREATE TABLE `{order.effective}`.`t` (a INT)")
    assert len(await ground.leases(order.role)) >= 2
    witness, since = Witness(real_stack), time.time()
    await order.delete()
    await order.gone()

    path = f"database/mariadb/roles/{order.role}"
    revoke = f"update sys/leases/revoke-prefix/database/mariadb/creds/{order.role}"
    moments = await witness.moments()
    asked = [what for _, what in moments]
    at = asked.index(revoke)  # a reconciliation for the refresh may precede the teardown
    assert asked[at - 5 : at] == [LOGIN, f"read {path}", *order.check]
    leftovers = [f"read {path}-check", f"read {path}-query"]
    assert asked[at + 1 : at + 8] == [*order.check, f"delete {path}", *leftovers, LOGOUT]
    await until(witness.asked, logged_out)
    role_deleted, _ = moments[at + 4]
    mine = [one for one in requests(real_stack.stack, "management", since) if order.name in one.name]
    assert role_deleted < min(one.at for one in mine if one.verb == "delete"), "the role is gone before anything else"
    assert removed_in(real_stack, role_deleted, order.name) == [
        "delete externalsecrets",
        "delete vaultdynamicsecrets",
        "delete databases",
        "delete leases",  # the record of the teardown
        "delete secrets",
        "delete leases",  # the claim on the child prefix
    ]
    assert await order.users() == set()
    await until(order.children, lambda found: not found)
    assert len(await order.claims()) == 1, "it stays, and is no child"
    assert await ground.role(order.role) is None
    assert await ground.leases(order.role) == []
    assert (await order.logs_in(first), await order.logs_in(data)) == (False, False)
    assert await order.has_schema()

    # The schema's data is reserved for this order, in case it is re-created.
    other = await ground.database(unique("other"), schema=order.effective, policy="Delete").place()
    await other.reads("DatabaseReady", "DatabaseCollision")
    await other.delete()
    await other.gone()
    again = await order.place()
    await again.is_ready()
    assert await again.sql(await again.delivered(), "SHOW TABLES FROM `" + again.effective + "`") == [("t",)]
    again.policy = "Delete"
    await again.place()
    await again.delete()
    await again.gone()
    assert (await again.has_schema(), await again.claims()) == (False, [])
