"""Database deletion: policies, revocations and holds."""

import asyncio
import json
import re
import time

import pytest

from deploy.local import kube
from deploy.local.parts import mariadb
from tests.support.audit import requests, writes
from tests.support.stack.databases import (
    CERTIFICATES,
    CHANGED,
    CLIENT,
    DATABASES,
    GENERATORS,
    Estate,
    Witness,
    estate,
    logged_out,
    removed_in,
)
from tests.support.stack.stage import Stage, condition, unique, until

pytestmark = pytest.mark.timeout(1800)


@pytest.mark.row("M15", "M24")
async def test_deletion_follows_the_policy_even_if_it_was_edited_in_the_same_second(
    real_stack: Stage, ground: Estate
) -> None:
    dropped, late, spared = (
        ground.database(unique("dropped"), policy="Delete"),
        ground.database(unique("late"), policy="Retain"),
        ground.database(unique("spared"), policy="Delete"),
    )
    await asyncio.gather(*(order.place() for order in (dropped, late, spared)))
    await asyncio.gather(*(order.is_ready() for order in (dropped, late, spared)))

    # An edit reaches the live Database by itself.
    def policy(found: object) -> object:
        return found["spec"]["cleanupPolicy"] if isinstance(found, dict) else None

    for wanted, written in (("Retain", "Skip"), ("Delete", "Delete")):
        dropped.policy = wanted
        await dropped.place()
        await until(dropped.live_database, lambda found, written=written: policy(found) == written)  # type: ignore[misc]
    # An edit immediately before the deletion also takes effect.
    since = time.time()
    for order, wanted in ((late, "Delete"), (spared, "Retain")):
        order.policy = wanted
        await order.place()
        await order.delete()
    await dropped.delete()
    await asyncio.gather(*(order.gone() for order in (dropped, late, spared)))
    assert [await order.has_schema() for order in (dropped, late, spared)] == [False, False, True]
    assert [len(await order.claims()) for order in (dropped, late, spared)] == [0, 0, 1]
    seen = removed_in(real_stack, since, dropped.name)
    assert seen.index("patch databases") < seen.index("delete databases") < seen.index("delete secrets")


@pytest.mark.row("M26")
@pytest.mark.alone
async def test_without_the_client_certificate_teardown_leaves_the_role_and_logs_it(real_stack: Stage) -> None:
    async with estate(real_stack) as ground:
        order = await ground.database(unique("bare")).place()
        await order.settles()
        await real_stack.delete("management", CERTIFICATES, ground.namespace, CLIENT)
        await real_stack.delete("management", "secrets", ground.namespace, CLIENT)
        witness = Witness(real_stack)
        await order.delete()
        await order.gone()
        assert await witness.asked() == []
        text = f'the OpenBao client certificate is gone; leaving database role "{order.role}" to its TTLs'
        lines = [json.loads(line) for line in real_stack.log("worker").splitlines() if line.startswith("{")]
        assert len([one for one in lines if one["message"] == text]) == 1
        assert await ground.role(order.role) is not None
        record = f"{order.prefix}-unrevoked"
        await until(order.children, lambda found: [one["metadata"]["name"] for one in found] == [record])
        assert len(await order.claims()) == 2, "the schema stays claimed"
        assert await order.secret() is None
        # The leftovers would expire. The test removes them now.
        root = ground.bao
        await asyncio.to_thread(root.write_data, f"sys/leases/revoke-prefix/database/mariadb/creds/{order.role}", data={})  # noqa: E501  # fmt: skip
        await asyncio.to_thread(root.delete, f"database/mariadb/roles/{order.role}")


async def test_claim_that_has_outlasted_its_schema_opens_no_foreign_schema(real_stack: Stage) -> None:
    """The client certificate is lost after the drop, while the deletion still waits for a child."""
    async with estate(real_stack) as ground:
        order = await ground.database(unique("late"), policy="Delete").place()
        await order.settles()
        generator = (GENERATORS, f"{order.prefix}-credentials")
        await ground.patch(*generator, {"metadata": {"finalizers": ["example.com/hold"]}})
        await order.delete()
        await until(order.claims, lambda claims: not any("c5c3-claim-" in one["metadata"]["name"] for one in claims))
        await real_stack.delete("management", CERTIFICATES, ground.namespace, CLIENT)
        await real_stack.delete("management", "secrets", ground.namespace, CLIENT)
        await order.resync()
        await ground.patch(*generator, {"metadata": {"finalizers": None}})
        await order.gone()
        assert len(await order.claims()) == 2, "the name is claimed again"

        await asyncio.to_thread(mariadb.execute, real_stack.stack, (f"CREATE DATABASE `{order.effective}`", ()))
        await order.place()
        ended = await order.reads("DatabaseReady", "DatabaseCollision", "DatabaseProvisioned")
        assert "was not created for this order" in ended["message"]
        await asyncio.to_thread(mariadb.execute, real_stack.stack, (f"DROP DATABASE `{order.effective}`", ()))
        await order.resync()
        await order.is_ready()


@pytest.mark.row("M26")
@pytest.mark.parametrize("cluster", ["management", "target"])
async def test_without_the_plane_teardown_removes_everything_and_releases_the_order(
    real_stack: Stage, cluster: str
) -> None:
    async with estate(real_stack) as ground:
        order = await ground.database(unique("orphan"), cluster=cluster, policy="Delete").place()
        await order.is_ready()
        await real_stack.delete("management", "controlplanes.c5c3.io", ground.namespace, ground.name)
        await order.delete()
        await order.gone()
        await until(order.children, lambda left: left == [])
        assert await order.secret() is None
        assert await order.users() == set()
        assert await ground.role(order.role) is None
        await until(order.has_schema, lambda there: not there)


@pytest.mark.row("M23")
async def test_foreign_database_with_our_labels_survives_the_teardown(real_stack: Stage, ground: Estate) -> None:
    """A Database with our labels and another name, and a generator without them: neither is the order's."""
    order = await ground.database(unique("careful")).place()
    await order.is_ready()
    where = {"namespace": ground.namespace}
    theirs = {
        "apiVersion": "k8s.mariadb.com/v1alpha1",
        "kind": "Database",
        "metadata": {**where, "name": f"theirs-{order.name}", "labels": order.labels},
        "spec": {"mariaDbRef": {"name": "mariadb"}, "name": f"{order.effective}_theirs", "cleanupPolicy": "Delete"},
    }
    await kube.apply(real_stack.stack, "management", [theirs])
    await order.delete()
    await order.gone()
    found = await ground.get(DATABASES, f"theirs-{order.name}")
    assert found is not None
    assert "deletionTimestamp" not in found["metadata"]
    await real_stack.delete("management", DATABASES, ground.namespace, f"theirs-{order.name}")


async def test_nothing_is_written_for_a_paused_order_and_its_deletion_waits(real_stack: Stage, ground: Estate) -> None:
    order = await ground.database(unique("paused")).place()
    await order.settles()
    await order.annotate(**{"c5c3.io/paused": "true"})
    await until(order.live, lambda live: "c5c3.io/paused" in condition(live, "Ready").get("message", ""))
    since = time.time()
    name = f"{order.name}-credentials"
    await kube.patch(real_stack.stack, "management", "secrets", order.namespace, name, CHANGED)
    await order.resync()
    await order.delete()
    await until(order.live, lambda live: "Deletion waits" in condition(live, "Ready").get("message", ""))
    mine = [one for one in requests(real_stack.stack, "management", since) if order.name in one.name]
    assert {one.split(" ->")[0] for one in writes(mine)} == {
        f"patch mariadbdatabases/status {order.namespace}/{order.name}"
    }
    assert (await order.delivered())["password"] == "changed-by-hand"
    await order.annotate(**{"c5c3.io/paused": None})
    await order.gone()
    assert await order.users() == set()


@pytest.mark.row("M23", "M25")
@pytest.mark.alone
async def test_a_failed_revocation_keeps_the_role_and_the_children(real_stack: Stage) -> None:
    async with estate(real_stack) as ground:
        order = await ground.database(unique("leased")).place()
        await order.is_ready()
        await order.refresh()
        await until(lambda: ground.leases(order.role), lambda leases: len(leases) >= 2)
        await order.settles()

        # Make the revocation fail: MariaDB refuses OpenBao's root credentials.
        name = f"database/mariadb/config/{ground.tenant.name}"
        password = await asyncio.to_thread(mariadb.root_password, real_stack.stack)
        broken = {**ground.tenant.connection("wrong"), "verify_connection": False}
        await asyncio.to_thread(ground.bao.write_data, name, data=broken)
        witness = Witness(real_stack)
        await order.delete()
        held = await until(
            order.live,
            lambda live: condition(live, "Ready").get("message", "").startswith("Deletion waits for OpenBao"),
        )
        assert f'database role "{order.role}"' in condition(held, "Ready")["message"]
        asked = await until(witness.asked, logged_out)
        deletes = {one for one in asked if one.startswith("delete")}
        assert deletes == {order.check[-1]}, "the role stays while its leases are there"
        assert await ground.role(order.role) is not None
        assert len(await order.children()) == 6
        assert await order.secret() is not None

        await asyncio.to_thread(ground.bao.write_data, name, data=ground.tenant.connection(password))
        await order.handle.signal("resync")
        await order.gone()
        assert await order.users() == set()
        assert await ground.leases(order.role) == []


@pytest.mark.row("M23")
@pytest.mark.parametrize("grant_elsewhere", ["SELECT ON `other`.*", "SELECT ON mysql.help_topic", "PROCESS ON *.*"])
async def test_user_without_a_lease_blocks_the_deletion_only_if_it_has_privileges_elsewhere(
    real_stack: Stage, grant_elsewhere: str
) -> None:
    async with estate(real_stack) as ground:
        order = await ground.database(unique("twice")).place()
        await order.is_ready()
        issued = await order.users()
        unleased = f"{min(issued)[:-4]}lost"
        grant = f"GRANT ALL ON `{order.effective.replace('_', chr(92) + '_')}`.* TO '{unleased}'@'%' IDENTIFIED BY 'x'"
        grants = (grant, grant.replace("lost'", "only'"), f"GRANT {grant_elsewhere} TO '{unleased}'@'%'")
        drops = [(f"DROP USER '{user}'@'%'", ()) for user in issued]
        await asyncio.to_thread(mariadb.execute, real_stack.stack, *((text, ()) for text in grants), *drops)
        await order.delete()
        held = await until(order.live, lambda live: "no lease" in condition(live, "Ready").get("message", ""))
        query = re.search(r"SELECT .*\)", condition(held, "Ready")["message"])[0]
        assert [row[0] for row in await asyncio.to_thread(mariadb.execute, real_stack.stack, (query, ()))] == [unleased]

        await asyncio.to_thread(mariadb.execute, real_stack.stack, (f"ALTER USER '{unleased}'@'%' ACCOUNT LOCK", ()))
        await order.handle.signal("resync")
        await order.gone()
        await until(order.children, lambda found: not found)
        assert (await ground.role(order.role), await ground.leases(order.role)) == (None, [])
        assert await order.users() == set()
