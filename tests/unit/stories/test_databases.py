"""Stories of databases that once failed. Each runs in memory, on a virtual clock."""

from __future__ import annotations

from collections.abc import Sequence

import pytest

from tests.support import clock
from tests.support.fakes.keystone import SOMEBODY
from tests.support.fakes.mariadb import Schema
from tests.support.fakes.rules import V2_6
from tests.support.stories.databases import SCHEMA, Databases
from tests.support.stories.known import in_memory
from tests.support.stories.story import ready
from workflows.api.kinds import SECRET
from workflows.api.orders.mariadbdatabase import REFRESH

KNOWN: dict[str, Sequence[str]] = {
    "a schema that was made while mariadb-operator held the Database": (
        "the order 'one' is placed; a minute passes",
        "a replica is down",
        "the order 'one' is deleted; a minute passes",
        "somebody creates the schema; a minute passes",
    ),
    "a retained schema whose next order was never served": (
        "the order 'two' is placed, and deleted a minute later; a minute passes",
        "a replica is down",
        "the order 'two' is placed, and deleted a minute later; a minute passes",
    ),
    "a retained schema whose order lost its finalizer": (
        "the order 'two' is placed; a minute passes",
        "OpenBao stops answering",
        "the order 'two' is deleted; 10 s pass",
        "somebody removes the finalizer of the deleted order 'two'",
        "the order 'two' is placed, and deleted a minute later",
    ),
    "the fetched credential of an order that is restored and deleted at once": (
        "the order 'two' is placed, backed up a minute later, and deleted; a minute passes",
        "what is missing is restored from the backup",
        "the order 'two' is deleted",
    ),
    "a restored order whose schema another order has by now": (
        "the order 'one' is placed, backed up a minute later, and deleted; a minute passes",
        "the order 'two' is placed; a minute passes",
        "what is missing is restored from the backup; a minute passes",
    ),
    "a restored order whose schema somebody has made since": (
        "the order 'one' is placed, backed up a minute later, and deleted; a minute passes",
        "somebody creates the schema",
        "what is missing is restored from the backup; a minute passes",
    ),
    "the empty schema that mariadb-operator has made for a restored Database": (
        "the order 'one' is placed, backed up a minute later, and deleted; a minute passes",
        "OpenBao stops answering",
        "what is missing is restored from the backup; a minute passes",
        "the order 'one' is deleted",
    ),
}


@pytest.mark.parametrize("name", KNOWN)
def test_database_scenario_that_once_exposed_a_bug_keeps_the_invariants(name: str) -> None:
    clock.run(Databases(V2_6).play(KNOWN[name]))


async def served(name: str) -> Databases:
    story = Databases(V2_6)
    await story.begins()
    await story.is_placed(name)
    await story.turns(6)
    return story


def test_schema_restored_from_a_dump_during_the_deletion_is_not_dropped() -> None:
    """A dump has the schema's comment, so the order's key no longer proves anything."""

    async def play() -> None:
        story = await served("one")
        dump = Schema(SOMEBODY, story.mariadb.comments[SCHEMA], tables=1)
        await story.replica_stops()
        await story.delete("one")
        await story.turns(2)
        assert story.mariadb.schemas == {}
        story.mariadb.schemas[SCHEMA] = dump
        await story.turns(2)
        await story.replica_is_back()
        await story.rests()
        assert await story.find("one") is None
        assert story.mariadb.schemas == {SCHEMA: dump}

    clock.run(play())


@pytest.mark.parametrize("policy", ["Retain", "Delete"])
def test_order_that_was_never_served_leaves_a_retained_schema_to_the_next_order(policy: str) -> None:
    async def play() -> None:
        story = await served("two")
        story.mariadb.schemas[SCHEMA].tables = 1
        await story.delete("two")
        await story.rests()
        await story.replica_stops()
        await story.ordering.order("two", databaseName=SCHEMA, deletionPolicy=policy)
        await story.turns(2)
        await story.delete("two")
        await story.rests()
        await story.replica_is_back()
        await story.is_placed("two")
        await story.rests()
        assert (await story.ordering.reasons(story.ref("two")))["Ready"] == "AllReady"
        assert story.mariadb.schemas[SCHEMA].tables == 1

    clock.run(play())


def test_a_schema_with_tables_stays_claimed_although_its_order_lost_the_status() -> None:
    async def play() -> None:
        story = await served("two")
        story.mariadb.schemas[SCHEMA].tables = 1
        await story.delete("two")
        await story.admin.patch(story.kind, story.tenant, "two", {"status": {"roleName": None}}, sub="status")
        await story.rests()
        assert await story.find("two") is None
        assert len(await story.world.leases()) == 1

    clock.run(play())


@pytest.mark.parametrize("name", Databases.orders)
def test_restored_order_becomes_ready_with_its_old_or_a_recreated_schema(name: str) -> None:
    async def play() -> None:
        story = await served(name)
        await story.backup_is_made()
        await story.delete(name)
        await story.rests()
        await story.backup_is_restored()
        await story.rests()
        assert (await story.ordering.reasons(story.ref(name)))["Ready"] == "AllReady"

    clock.run(play())


def test_deletion_reports_a_session_that_locks_the_schema_and_finishes_after_it_ends() -> None:
    async def play() -> None:
        story = await served("one")
        story.mariadb.schemas[SCHEMA].held = True
        await story.delete("one")
        await story.turns(3)
        (left,) = (await story.world.torn_down(story.ref("one"))).left
        assert left.startswith("schema 'invoices' to be dropped: a session holds it")
        story.mariadb.schemas[SCHEMA].held = False
        await story.world.torn_down(story.ref("one"))
        await story.nothing_is_left()

    clock.run(play())


@in_memory(Databases)
async def test_immutable_secret_is_reported_and_deleting_it_recovers(story):
    where = (SECRET, story.tenant, "one-credentials")
    await story.is_placed("one")
    await story.turns(6)
    frozen = await story.admin.patch(*where, {"immutable": True})
    await story.world.annotate(story.ref("one"), REFRESH, "now")
    await story.turns(3)
    delivery = (await story.world.conditions(story.ref("one")))["DeliveryReady"]
    assert (delivery["reason"], "is immutable" in delivery["message"]) == ("DeliveryRefused", True)

    await story.admin.delete(*where, frozen["metadata"]["uid"])
    await story.turns(1)
    assert ready(await story.find("one"))
