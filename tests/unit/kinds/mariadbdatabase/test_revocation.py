"""The end of a database's access, when a system refuses or another order has the schema. Each runs in memory."""

import asyncio
from dataclasses import replace

import pytest

from activities.api.kubernetes.kinds import DATABASE, LEASE
from activities.clients.errors import OpenBaoError
from activities.kinds.mariadbdatabase import manifests
from activities.kinds.mariadbdatabase.delivery import OPEN_CONNECTIONS
from tests.support.runner import Runner
from tests.support.stories.database_access import ENDS, connected, delete, rotate_now
from tests.support.stories.databases import SCHEMA, Databases
from tests.support.stories.known import in_memory
from tests.support.stories.story import ready


@ENDS
@in_memory(Databases)
async def test_connection_without_a_current_schema_is_closed_before_its_user_is_dropped(story, end):
    story.mariadb.connect(await connected(story, "two"), to_schema=False)
    await story.is_refreshed("two")
    await story.turns(4)
    assert len(story.mariadb.connections) == 2
    assert OPEN_CONNECTIONS not in await end(story, "two")
    assert story.mariadb.connections == []


@ENDS
@in_memory(Databases)
async def test_program_that_reconnects_just_before_its_login_ends_is_closed_too(story, end):
    await connected(story, "two")
    end_lease = story.engine.end_lease

    def reconnecting(user):
        story.mariadb.connect(user)
        end_lease(user)

    story.engine.end_lease = reconnecting
    await end(story, "two")
    assert story.mariadb.connections == []


@ENDS
@in_memory(Databases)
async def test_role_of_an_earlier_release_is_updated_before_it_drops_a_definer(story, end):
    user = await connected(story, "two")
    story.mariadb.schemas[SCHEMA].definers.add(user)
    (role,) = story.engine.roles.values()
    role["revocation_statements"] = ["DROP USER IF EXISTS '{{name}}'@'%';"]
    await end(story, "two")
    assert list(story.mariadb.locked) == [user]


@ENDS
@pytest.mark.parametrize("refusing", ["MariaDB", "OpenBao"])
@in_memory(Databases)
async def test_logins_end_despite_a_refusal_to_close_connections_and_that_is_reported(story, end, refusing, caplog):
    user = await connected(story, "two")
    story.mariadb.may_kill = False
    if refusing == "OpenBao":
        story.engine.refuse = dict.fromkeys(("check", "kill"), OpenBaoError("permission denied", 403))
    said = await end(story, "two")
    assert user not in story.mariadb.users
    assert end is delete or OPEN_CONNECTIONS in said
    assert "connections to schema 'invoices' may stay open" in caplog.text


@in_memory(Databases)
async def test_warning_of_open_connections_ends_with_a_rotation_that_closes_them(story):
    await connected(story)
    story.mariadb.may_kill = False
    assert OPEN_CONNECTIONS in await rotate_now(story, "one")
    story.mariadb.may_kill = True
    assert OPEN_CONNECTIONS not in await rotate_now(story, "one")


@in_memory(Databases)
async def test_schema_is_not_created_while_a_connection_to_an_earlier_one_cannot_be_closed(story):
    story.mariadb.users["v-order-earlier"] = (SCHEMA, "another tenant")
    story.mariadb.connect("v-order-earlier")
    story.mariadb.users.clear()
    story.mariadb.may_kill = False
    await story.is_placed("one")
    await story.turns(4)
    refusal = (await story.world.conditions(story.ref("one")))["DatabaseReady"]
    assert (
        "denied the request to close the previous users' connections" in refusal["message"],
        story.mariadb.schemas,
    ) == (True, {})
    story.mariadb.may_kill = True
    await story.rests()
    assert (ready(await story.find("one")), story.mariadb.connections) == (True, [])


@in_memory(Databases)
async def test_deleting_an_order_that_waits_for_the_name_closes_no_connection(story):
    await connected(story)
    await story.comes_and_goes("two")
    await story.rests()
    assert (await story.find("two"), len(story.mariadb.connections)) == (None, 1)


@in_memory(Databases)
async def test_order_that_is_restored_with_its_status_neither_opens_nor_closes_its_successors_schema(story):
    await connected(story)
    status = await story.ordering.status(story.ref("one"))
    await story.backup_is_made()
    await story.delete("one")
    await story.rests()
    user = await connected(story, "two")
    await story.backup_is_restored()
    await story.admin.patch(story.kind, story.tenant, "one", {"status": status}, sub="status")
    await story.turns(6)
    assert (await story.ordering.reasons(story.ref("one")))["DatabaseReady"] == "DatabaseCollision"
    await story.delete("one")
    await story.rests()
    assert [one.user for one in story.mariadb.connections] == list(story.mariadb.users) == [user]


@in_memory(Databases)
async def test_definer_is_dropped_after_mariadb_operator_has_dropped_a_schema_without_a_key(story):
    user = await connected(story)
    story.mariadb.schemas[SCHEMA].definers.add(user)
    (claim,) = await story.world.name_claims()
    unkeyed = {"metadata": {"labels": {manifests.SCHEMA_KEY: None}}}
    await story.admin.patch(LEASE, story.plane, claim["metadata"]["name"], unkeyed)
    await story.delete("one")
    await story.rests()
    await story.nothing_is_left()


@in_memory(Databases)
async def test_connection_limit_reaches_the_role_of_an_existing_order_and_rotates_nothing(story):
    user = await connected(story)
    story.world.use(Runner(story.world.clusters, story.engine, database_connections=20))
    await story.world.reconcile(story.ref("one"))
    await story.turns(3)
    (role,) = story.engine.roles.values()
    assert role["creation_statements"][0].endswith(" WITH MAX_USER_CONNECTIONS 20;")
    assert list(story.mariadb.users) == [user]


@in_memory(Databases)
async def test_connection_of_the_order_that_has_claimed_the_schema_since_is_not_closed(story):
    await connected(story, "two")
    (claim,) = await story.world.name_claims()
    taken = {"spec": {"holderIdentity": "MariaDBDatabase:team-b/successor"}}
    await story.admin.patch(LEASE, story.plane, claim["metadata"]["name"], taken)
    (own,) = story.mariadb.connections
    theirs = replace(own, user=own.user[:-4] + "next")
    story.mariadb.connections.append(theirs)
    await delete(story, "two")
    assert story.mariadb.connections == [theirs]


async def lose_leases(story, name):
    """Returns a user of the order for which OpenBao has no lease, as after the restore of a snapshot."""
    user = await connected(story, name)
    story.engine.leases.clear()
    return user


@ENDS
@in_memory(Databases)
async def test_user_without_a_lease_is_locked_and_its_connection_is_closed(story, end):
    user = await lose_leases(story, "two")
    story.mariadb.schemas[SCHEMA].definers.add(user)
    story.mariadb.users["v-order-neighbor"] = ("another_schema", "another tenant")
    await end(story, "two")
    assert (list(story.mariadb.locked), story.mariadb.connections) == ([user], [])
    assert len(story.mariadb.users) == (2 if end is rotate_now else 1)


@in_memory(Databases)
async def test_deletion_without_the_plane_locks_a_user_without_a_lease(story):
    await lose_leases(story, "two")
    await story.world.delete_plane()
    await delete(story, "two")
    assert (story.mariadb.users, story.mariadb.connections) == ({}, [])


@pytest.mark.parametrize("with_plane", [True, False])
@in_memory(Databases)
async def test_user_of_the_order_that_has_claimed_the_schema_since_is_not_locked(story, with_plane):
    await connected(story, "two")
    (claim,) = await story.world.name_claims()
    taken = {"spec": {"holderIdentity": "MariaDBDatabase:team-b/successor"}}
    await story.admin.patch(LEASE, story.plane, claim["metadata"]["name"], taken)
    story.mariadb.users["v-order-successor"] = (SCHEMA, "successor")
    if not with_plane:
        await story.world.delete_plane()
    await delete(story, "two")
    assert list(story.mariadb.users) == ["v-order-successor"]


async def database_message(story):
    return (await story.world.conditions(story.ref("one")))["DatabaseReady"]["message"]


@pytest.mark.parametrize("cause", ["its Database is deleted", "it is dropped"])
@in_memory(Databases)
async def test_order_reports_for_a_week_that_its_schema_was_created_again_without_its_data(story, cause):
    await connected(story)
    await (story.somebody_drops() if cause == "it is dropped" else story.child_is_deleted("one"))
    await story.ordering.operator.turn()
    await story.is_resynced()
    await story.turns(4)
    assert ready(await story.find("one"))
    assert "without its data" in await database_message(story)
    for days, is_reported in ((6, True), (1, False)):
        await asyncio.sleep(days * 24 * 3600)
        await story.is_refreshed("one")
        await story.turns(4)
        assert ready(await story.find("one"))
        assert ("without its data" in await database_message(story)) == is_reported


@in_memory(Databases)
async def test_manually_deleted_database_that_has_kept_its_schema_reports_no_loss(story):
    await connected(story)
    name = manifests.database_name(story.ref("one"))
    await story.admin.patch(DATABASE, story.plane, name, {"spec": {"cleanupPolicy": "Skip"}})
    await story.child_is_deleted("one")
    await story.turns(6)
    assert ready(await story.find("one"))
    assert "without its data" not in await database_message(story)
