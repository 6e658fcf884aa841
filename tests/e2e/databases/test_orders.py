"""An ordered database on the whole real stack: schema, credential, privileges, refresh, repair and moves."""

import asyncio

import pymysql
import pytest

from deploy.local import kube
from deploy.local.parts import mariadb
from tests.support.stack.databases import (
    CERTIFICATES,
    CHANGED,
    CLIENT,
    DATABASES,
    ESO,
    EXTERNALS,
    GENERATORS,
    Estate,
    Witness,
    estate,
)
from tests.support.stack.stage import Stage, condition, unique, until

pytestmark = pytest.mark.timeout(1800)


@pytest.mark.row("M11")
@pytest.mark.alone
async def test_drifted_openbao_role_is_repaired_once(real_stack: Stage, ground: Estate) -> None:
    order = await ground.database(unique("repaired")).place()
    await order.is_ready()
    right = await ground.role(order.role)
    assert right is not None
    body = {key: right[key] for key in ("db_name", "revocation_statements", "default_ttl", "max_ttl")}
    loose = [statement.replace("\\_", "_") + " " for statement in right["creation_statements"]]
    await asyncio.to_thread(
        ground.bao.write_data, f"database/mariadb/roles/{order.role}", data={**body, "creation_statements": loose}
    )
    await order.resync()
    assert await ground.role(order.role) == right
    witness = Witness(real_stack)
    await order.resync()
    written = {one for one in await witness.asked() if one.startswith(("update database", "create database"))}
    assert written == {order.query[0]}


@pytest.mark.row("M12")
async def test_underscore_in_a_schema_name_is_not_a_wildcard_in_the_grant(ground: Estate) -> None:
    one, two = ground.database(unique("one"), schema="tenant_a"), ground.database(unique("two"), schema="tenantxa")
    for each in (one, two):
        each.policy = "Delete"
    await asyncio.gather(one.place(), two.place())
    await asyncio.gather(one.is_ready(), two.is_ready())
    mine = await one.delivered()
    await two.sql(await two.delivered(), f"CREATE TABLE IF NOT EXISTS `{two.schema}`.`t` (a INT)")
    assert {row[0] for row in await one.sql(mine, "SHOW DATABASES")} == {"information_schema", one.schema}
    with pytest.raises(pymysql.err.OperationalError, match="denied"):
        await one.sql(mine, f"SELECT * FROM `{two.schema}`.`t`")


@pytest.mark.row("M10", "M11", "M22")
async def test_children_deleted_or_edited_by_hand_are_restored(real_stack: Stage) -> None:
    """Watched objects return at once. Shared objects and the role return in the next reconciliation."""
    async with estate(real_stack) as ground:
        order = await ground.database(unique("restored")).place()
        await order.is_ready()
        await order.sql(await order.delivered(), f"CREATE TABLE `{order.effective}`.`t` (a INT)")
        credentials = f"{order.prefix}-credentials"

        async def uid(resource: str, name: str) -> str:
            found = await ground.get(resource, name)
            return str(found["metadata"]["uid"]) if found else ""

        for resource, name in (
            (DATABASES, f"{order.prefix}-database"),
            (GENERATORS, credentials),
            (EXTERNALS, credentials),
            ("secrets", credentials),
        ):
            before = await uid(resource, name)
            await real_stack.delete("management", resource, ground.namespace, name)
            await until(lambda w=(resource, name): uid(*w), lambda now, old=before: now not in ("", old))  # type: ignore[misc]
            await order.is_ready()
        for resource, name in ((CERTIFICATES, CLIENT), ("secrets", CLIENT), ("serviceaccounts", ESO)):
            before = await uid(resource, name)
            await real_stack.delete("management", resource, ground.namespace, name)
            if name == ESO:
                await order.refresh()  # the missing identity is noticed and checked again
            else:
                await order.resync()
            await until(lambda w=(resource, name): uid(*w), lambda now, old=before: now not in ("", old))  # type: ignore[misc]
        await asyncio.to_thread(ground.bao.delete, f"database/mariadb/roles/{order.role}")
        await order.resync()
        await order.is_ready(120)
        assert await ground.role(order.role) is not None

        def said(found: object) -> tuple[str, str]:
            spec = found["spec"] if isinstance(found, dict) else {}
            return str(spec.get("path")), str(spec.get("refreshInterval"))

        await ground.patch(GENERATORS, credentials, {"spec": {"path": "database/mariadb/creds/other"}})
        await until(lambda: ground.get(GENERATORS, credentials), lambda live: said(live)[0].endswith(order.role))
        await ground.patch(EXTERNALS, credentials, {"spec": {"refreshInterval": "1h"}})
        await until(order.external, lambda live: said(live)[1] == "24h")
        await order.resync()
        await order.is_ready(120)
        data = await order.delivered()
        assert await order.sql(data, f"SHOW TABLES FROM `{order.effective}`") == [("t",)]


@pytest.mark.row("M09")
async def test_of_two_orders_for_one_schema_exactly_one_gets_it(ground: Estate) -> None:
    schema = unique("race").replace("-", "_")
    orders = [ground.database(unique("racer"), namespace=f"team-{'ab'[i % 2]}", schema=schema) for i in range(4)]
    await asyncio.gather(*(order.place() for order in orders))
    reasons = await asyncio.gather(
        *(order.reads("DatabaseReady", "DatabaseCollision", "DatabaseProvisioned") for order in orders)
    )
    assert sorted(said["reason"] for said in reasons) == ["DatabaseCollision"] * 3 + ["DatabaseProvisioned"]
    assert len(await orders[0].users()) in (1, 2)
    winner = next(o for o, said in zip(orders, reasons, strict=True) if said["reason"] == "DatabaseProvisioned")
    await winner.delete()
    await winner.gone()
    assert not await winner.users()


@pytest.mark.row("M03")
@pytest.mark.alone
async def test_withdrawn_assignment_freezes_the_order_but_deletion_still_works(real_stack: Stage) -> None:
    async with estate(real_stack) as ground:
        order = await ground.database(unique("frozen")).place()
        before = (await order.settles())["status"]
        children = [one["metadata"]["uid"] for one in await order.children()]
        await ground.assign()
        await order.reads("DatabaseReady", "NamespaceNotAssigned")
        await order.reads("DeliveryReady", "NamespaceNotAssigned")
        witness = Witness(real_stack)
        name = f"{order.name}-credentials"
        await kube.patch(real_stack.stack, "management", "secrets", order.namespace, name, CHANGED)
        await order.resync()
        assert (await order.delivered())["password"] == "changed-by-hand"
        assert [one["metadata"]["uid"] for one in await order.children()] == children
        assert await ground.role(order.role) is not None
        assert await witness.asked() == []
        after = await order.status()
        for kept in ("databaseName", "host", "port", "roleName", "secretName", "secretKeys", "credentialsRefreshedAt"):
            assert after[kept] == before[kept]
        await order.delete()
        await order.gone()
        assert await order.children() == []
        assert await ground.role(order.role) is None


@pytest.mark.row("M17", "M30")
async def test_connection_that_does_not_allow_orders_is_reported_and_onboarding_fixes_it(
    real_stack: Stage,
) -> None:
    async with estate(real_stack) as ground:
        password = await asyncio.to_thread(mariadb.root_password, real_stack.stack)
        body = {**ground.tenant.connection(password), "allowed_roles": [ground.tenant.name]}
        await asyncio.to_thread(ground.bao.write_data, f"database/mariadb/config/{ground.tenant.name}", data=body)
        order = await ground.database(unique("closed")).place()
        never = await ground.database(unique("closed-too")).place()
        for each in (order, never):
            said = await each.reads("DatabaseReady", "WaitingForCredentials")
            assert "setup-database-tenant" in said["message"]
        assert condition(await order.live(), "DeliveryReady")["reason"] == "WaitingForCredentials"
        assert await order.secret() is None
        await never.delete()
        await never.gone()
        await ground.onboard()
        await order.is_ready(120)
        assert await order.logs_in(await order.delivered())


async def test_order_whose_name_is_too_long_for_external_secrets_names_that_cause(ground: Estate) -> None:
    order = await ground.database(unique("long").ljust(63, "x"), policy="Delete").place()
    await until(order.status, lambda status: "metadata.name has more than 62 characters" in str(status))


async def test_order_reports_that_its_schema_was_dropped_with_a_manually_deleted_database(real_stack, ground):
    order = await ground.database(unique("emptied"), policy="Delete").place()
    await order.settles()
    await order.sql(await order.delivered(), f"CREATE TABLE `{order.effective}`.`t` (a INT)")
    # The pause lets mariadb-operator drop the schema before the order can change the Database's policy.
    await order.annotate(**{"c5c3.io/paused": "true"})
    await order.reads("Ready", "Paused")
    await real_stack.delete("management", DATABASES, ground.namespace, f"{order.prefix}-database")
    await until(order.live_database, lambda live: live is None)
    await order.annotate(**{"c5c3.io/paused": None})
    await order.settles()
    await order.resync()
    assert await order.sql(await order.delivered(), f"SHOW TABLES FROM `{order.effective}`") == []
    assert "without its data" in condition(await order.is_ready(), "DatabaseReady")["message"]
