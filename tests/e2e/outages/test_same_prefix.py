"""Two tenants whose orders have the same child prefix, on the whole stack."""

import asyncio
from contextlib import asynccontextmanager

import pymysql
import pytest
from temporalio.client import WorkflowUpdateFailedError

from deploy.local import kube
from deploy.local.parts import mariadb, openbao
from tests import ROOT
from tests.support.command_line import run
from tests.support.pages import blocks_under
from tests.support.registry import REGISTRY
from tests.support.same_prefix import colliding_namespaces
from tests.support.stack.bystander import accepted, credentials_when_ready, working_throughout
from tests.support.stack.databases import DATABASES, EXTERNALS, GENERATORS, Database, Estate
from tests.support.stack.kinds import DELIVERING, delivered_to, keystone_ids
from tests.support.stack.previews import namespaces, restoring_assignments, set_assignments
from tests.support.stack.shell import Shell
from tests.support.stack.stage import CP, condition, unique, until
from tests.support.stack.tenants import CHILD_RESOURCES, Tenant
from tests.support.stack.vhosts import Vhost, needs_broker
from tests.support.upgrades.installing import RELEASE_0_7, installed

pytestmark = pytest.mark.timeout(900)

KINDS = ["KeystoneApplicationCredential", "MariaDBDatabase", pytest.param("RabbitMQVhost", marks=needs_broker)]
"""One kind for each system. `tests/unit/stories/test_same_prefix.py` has the decisions of every kind."""
ADVISORIES, CHECK = ROOT / "ADVISORIES.md", "Check for access to foreign schemas"
PREVIEWS = {"namespace": "pr-*", "allowedRoles": ["member", "reader"]}


def estate(stage):
    return Estate(stage, CP.namespace, openbao.connection(stage.stack).client())


async def unplaced_order(stage, kind, name, namespace):
    """Returns an order whose names in Keystone and MariaDB are its own. The orders that it refers to are Ready."""
    own = f"{name}-{namespace}"
    if kind == "MariaDBDatabase":
        return Database(estate(stage), name, namespace, schema=own.replace("-", "_"), policy="Delete")
    if kind == "RabbitMQVhost":
        return Vhost(stage, kind, name, namespace, "management", CP, {"deletionPolicy": "Delete"})
    team = Tenant(stage, own, namespace)
    await team.ready(team.user, team.project, team.role)
    return team.order(kind, name, **team.pair)


@asynccontextmanager
async def previews(stage, *names):
    """Assigns `pr-*`, and creates these namespaces."""
    async with restoring_assignments(stage) as before:
        await set_assignments(stage, [*before, PREVIEWS])
        async with namespaces(stage, *names):
            yield


@asynccontextmanager
async def rivals(stage, kind):
    name = unique("app")
    pair = colliding_namespaces(kind, name)
    async with previews(stage, *pair):
        orders = [await unplaced_order(stage, kind, name, namespace) for namespace in pair]
        assert orders[0].prefix == orders[1].prefix
        try:
            yield orders
        finally:
            await asyncio.gather(*(order.delete() for order in orders))
            for order in orders:
                await order.gone(120)
    assert await objects_with_prefix(orders[0]) == {}


async def objects_with_prefix(order):
    """Returns uid, namespace label and content of the objects beside the plane, without the short-lived probes."""
    label = f"c5c3.io/{order.body['kind'].lower()}-namespace"
    return {
        (resource, live["metadata"]["name"]): (
            live["metadata"]["uid"],
            live["metadata"]["labels"][label],
            live.get("spec") or live.get("data"),
        )
        for resource in {*CHILD_RESOURCES.values(), DATABASES, GENERATORS, EXTERNALS}
        for live in await kube.items(order.stage.stack, "management", resource, CP.namespace)
        if order.prefix.rstrip("-") in live["metadata"]["name"] and not live["metadata"]["name"].endswith("probe")
    }


async def state_of(order):
    """Returns all that the order has in Kubernetes, OpenBao, MariaDB and RabbitMQ."""
    state = [await objects_with_prefix(order), await delivered_to(order)]
    if isinstance(order, Database):
        state += [await order.estate.role(order.role), await order.estate.leases(order.role), await order.users()]
    elif order.body["kind"] in DELIVERING:
        state.append(await order.stored())
    if isinstance(order, Vhost):
        state += [await order.users(), (await order.row())["tags"]]
    return state


def has_collided(live):
    conditions = ((live or {}).get("status") or {}).get("conditions") or []
    return any(
        each["reason"].endswith("Collision") and "different metadata.name" in each["message"] for each in conditions
    )


async def check_loser_is_harmless(stage, winner, loser):
    """Creates, resyncs, rotates, revokes and deletes the loser."""
    credentials = await credentials_when_ready([winner])
    await winner.quiet()
    before = await state_of(winner)
    keystone = await keystone_ids(stage)
    ready = condition(await winner.live(), "Ready")
    assert {namespace for _, namespace, _ in before[0].values()} == {winner.namespace}

    async with working_throughout(credentials):
        await loser.place()
        assert winner.namespace not in str((await until(loser.live, has_collided))["status"])
        assert not (await loser.resync())["ready"]
        if loser.body["kind"] in DELIVERING:
            rotated = await run(stage.stack, "rotate", "--now", loser.workflow_id, "--timeout", "10s")
            assert rotated.code != 0
        if REGISTRY[loser.body["kind"]].rotation:
            with pytest.raises(WorkflowUpdateFailedError):
                await loser.handle.execute_update("rotate")
        assert await delivered_to(loser) == {}
        assert await keystone_ids(stage) == keystone

        for undo in ((), ("--undo",)):
            revoked = await run(stage.stack, "revoke", loser.namespace, "--yes", *undo)
            assert revoked.code == 0, revoked.out + revoked.err
        await until(loser.live, has_collided)
        await loser.delete()
        await loser.gone(120)

    assert condition(await winner.live(), "Ready") == ready
    assert await state_of(winner) == before
    assert (await winner.resync())["ready"]


@pytest.mark.parametrize("kind", KINDS)
async def test_second_order_with_the_same_prefix_does_not_affect_the_first(real_stack, kind):
    async with rivals(real_stack, kind) as (first, second):
        await check_loser_is_harmless(real_stack, first, second)


@pytest.mark.parametrize("kind", KINDS)
async def test_one_of_two_simultaneous_orders_wins_and_the_other_follows_its_deletion(real_stack, kind):
    async with rivals(real_stack, kind) as orders:
        # Both workflows start at the same moment when the worker returns.
        async with real_stack.without("worker"):
            await kube.apply(real_stack.stack, "management", [order.body for order in orders])

        async def losers():
            return [order for order in orders if has_collided(await order.live())]

        (loser,) = await until(losers, bool, 120)
        (winner,) = (order for order in orders if order is not loser)
        await check_loser_is_harmless(real_stack, winner, loser)

        previous = await credentials_when_ready([winner])
        await until((await loser.place()).live, has_collided)
        await winner.delete()
        await winner.gone(120)
        await loser.resync()
        current = await credentials_when_ready([loser])
        assert await accepted(current) == [order.workflow_id for order, _ in current]
        if isinstance(winner, Vhost):
            assert previous[0][1]["password"] != current[0][1]["password"]
        assert await accepted(previous) == []


async def sql(stage, *statements):
    return await asyncio.to_thread(mariadb.execute, stage.stack, *((text, ()) for text in statements))


@asynccontextmanager
async def payroll(stage):
    """A schema that no order has claimed, like those of CobaltCore's own services."""
    await sql(stage, "CREATE DATABASE payroll", "CREATE TABLE payroll.salaries AS SELECT 1 AS amount")
    try:
        yield
    finally:
        await sql(stage, "DROP DATABASE payroll")


async def check_cannot_read_payroll(order, data):
    with pytest.raises(pymysql.err.OperationalError, match="denied"):
        await order.sql(data, "SELECT * FROM payroll.salaries")


async def test_rejected_database_order_opens_and_revokes_nothing(real_stack):
    first = Database(estate(real_stack), "app", "pr-6868", policy="Delete")
    second = Database(estate(real_stack), "app", "pr-71424", schema="payroll")
    async with payroll(real_stack), previews(real_stack, first.namespace, second.namespace):
        await (await first.place()).settles()
        before = await first.delivered()
        await (await second.place()).reads("DatabaseReady", "DatabaseCollision")
        await first.refresh()
        data = await until(first.delivered, lambda data: data["username"] != before["username"])
        await check_cannot_read_payroll(first, data)
        assert await second.claims() == []

        await second.delete()
        await second.gone()
        assert await first.logs_in(data)
        assert await second.claims() == []


async def test_retained_schema_returns_to_its_order_while_a_rejected_order_has_the_same_prefix(real_stack):
    owner, other = (Database(estate(real_stack), "app", namespace) for namespace in ("pr-6868", "pr-71424"))
    async with previews(real_stack, owner.namespace, other.namespace):
        await (await owner.place()).is_ready()
        await owner.sql(await owner.delivered(), "CREATE TABLE app.notes AS SELECT 1 AS one")
        await owner.delete()
        await owner.gone()
        await (await other.place()).reads("DatabaseReady", "DatabaseCollision")
        owner.policy = "Delete"
        await (await owner.place()).is_ready()
        assert await owner.sql(await owner.delivered(), "SELECT * FROM app.notes") == [(1,)]
        assert await other.delivered() == {}


async def test_upgrade_leaves_the_prefix_with_the_order_that_has_the_children(real_stack, tmp_path):
    """0.7.0 has let the second order rewrite the role. This follows the advice in the upgrade notes for that case."""
    first = Database(estate(real_stack), "app", "pr-6868", policy="Delete")
    second = Database(estate(real_stack), "app", "pr-71424", schema="payroll")
    async with payroll(real_stack), previews(real_stack, first.namespace, second.namespace):
        async with installed(real_stack, RELEASE_0_7, tmp_path):
            await (await first.place()).settles()
            before = await first.delivered()
            await (await second.place()).reads("DatabaseReady", "DatabaseCollision")
            await first.refresh()
            leaked = await until(first.delivered, lambda data: data["username"] != before["username"])
            assert await first.sql(leaked, "SELECT * FROM payroll.salaries") == [(1,)]

        (listing, _), (query,) = (blocks_under(ADVISORIES, CHECK, language) for language in ("sh", "sql"))
        orders = await Shell(real_stack, tmp_path).run(listing.text)
        assert (orders.count(first.role), "payroll" in orders) == (2, False)
        listed = await sql(real_stack, query.text)
        assert (leaked["username"], "payroll") in listed
        assert first.effective not in {schema for _, schema in listed}
        await second.resync()
        await until(second.live, has_collided)
        rotated = await run(real_stack.stack, "rotate", "--now", first.workflow_id)
        assert rotated.code == 0, rotated.err
        assert not await first.logs_in(leaked)
        assert "payroll" not in str(await sql(real_stack, query.text))
        await first.settles()
        data = await first.delivered()
        await check_cannot_read_payroll(first, data)

        await second.delete()
        await second.gone()
        assert await second.claims() == []
        assert await first.logs_in(data)
        assert await second.has_schema()


async def test_rejected_order_from_0_7_gets_no_foreign_schema_once_the_prefix_is_free(real_stack, tmp_path):
    """One rejected order is deleted before the upgrade, and the other after the order that had its prefix."""
    orders = {
        name: [
            Database(estate(real_stack), name, namespace, **spec)
            for namespace, spec in zip(
                colliding_namespaces("MariaDBDatabase", name),
                ({"policy": "Delete"}, {"schema": "payroll"}),
                strict=True,
            )
        ]
        for name in ("early", "late")
    }
    names = [order.namespace for pair in orders.values() for order in pair]
    early, late = orders["early"][1], orders["late"][1]
    async with payroll(real_stack), previews(real_stack, *names):
        async with installed(real_stack, RELEASE_0_7, tmp_path):
            for first, second in reversed(orders.values()):
                await (await first.place()).is_ready()
                await (await second.place()).reads("DatabaseReady", "DatabaseCollision")
            await early.delete()
            await early.gone()

        listed = await Shell(real_stack, tmp_path).run(blocks_under(ADVISORIES, CHECK, "sh")[1].text)
        (lease,) = [line.split()[0] for line in listed.splitlines() if early.workflow_id in line]
        await real_stack.delete("management", "leases.coordination.k8s.io", CP.namespace, lease)

        await orders["late"][0].delete()
        await orders["late"][0].gone()
        for _ in range(2):
            await (await late.place()).reads("DatabaseReady", "DatabaseCollision")
            await late.resync()
            await until(late.status, lambda status: "was not created for this order" in str(status))
            assert (await late.delivered(), await late.users()) == ({}, set())
            await late.delete()
            await late.gone()
