"""Stories of databases that once failed. Each runs in memory, on a virtual clock."""

import asyncio
from collections.abc import Sequence

import pytest
from temporalio.exceptions import ApplicationError

from activities.api.kubernetes.kinds import CERTIFICATE, LEASE, MARIADB, SECRET, VAULT_DYNAMIC_SECRET
from activities.api.orders.requests import ROTATE_NOW
from activities.api.planes.openbao import CLIENT
from activities.api.specs.mariadbdatabase import REFRESH
from activities.clients.errors import UsersNotRevoked
from activities.kinds.mariadbdatabase.delivery import live_credential
from activities.kinds.mariadbdatabase.manifests import SCHEMA_KEY, SCHEMA_LOST, credentials_name, unrevoked_name
from activities.kinds.mariadbdatabase.sql import COLLATION
from tests.support import clock
from tests.support.fakes.keystone import SOMEBODY
from tests.support.fakes.mariadb import Schema
from tests.support.fakes.rules import V2_6
from tests.support.stories.databases import SCHEMA, Databases
from tests.support.stories.known import in_memory
from tests.support.stories.revoke_requests import Revoked
from tests.support.stories.story import ready
from tests.support.world import run

KNOWN: dict[str, Sequence[str]] = {
    "a schema that was made while mariadb-operator held the Database": (
        "the order 'one' is placed; a minute passes",
        "a replica is down",
        "the order 'one' is deleted; a minute passes",
        "somebody creates the schema; a minute passes",
    ),
    "a schema that was made after a Database was deleted while MariaDB was down": (
        "the order 'one' is placed; a minute passes",
        "MariaDB stops answering",
        "somebody deletes the Database of 'one'; 10 s pass",
        "somebody drops the schema and creates another one",
    ),
    "an order that is deleted while the client certificate is renewed": (
        "the order 'one' is placed; a minute passes",
        "the client certificate is lost for 30 seconds",
        "the order 'one' is deleted; a minute passes",
    ),
    "a renewal of the client certificate after the deletion has long waited for OpenBao": (
        "the order 'one' is placed; a minute passes",
        "OpenBao stops answering",
        "the client certificate is lost for 30 seconds",
        "the order 'one' is deleted; 10 minutes pass",
        "the client certificate is lost for 30 seconds; a minute passes",
    ),
    "a foreign schema, and the terminating Database of an earlier order": (
        "the order 'one' is placed, and deleted a minute later; 10 s pass",
        "MariaDB stops answering; a minute passes",
        "somebody creates the schema; 10 minutes pass",
        "somebody removes the finalizer of the deleted order 'one'; a minute passes",
        "the order 'one' is placed; a minute passes",
    ),
    "a retained schema whose next order was never served": (
        "the order 'two' is placed, and deleted a minute later; a minute passes",
        "a replica is down",
        "the order 'two' is placed, and deleted a minute later; a minute passes",
    ),
    "a certificate that is lost after the users have ended, while another order claims the name": (
        "the order 'one' is placed, and deleted a minute later; 10 s pass",
        "the client certificate is lost for 3000 seconds",
        "the order 'two' is placed",
        "a backup is made; a minute passes",
        "the order 'one' is placed, and deleted a minute later",
        "the order 'one' is placed, and deleted a minute later",
    ),
    "the connection of a deleted order, and the next order's schema": (
        "the tenants start their programs",
        "the order 'one' is placed, and deleted a minute later; a minute passes",
        "the order 'two' is placed; a minute passes",
    ),
    "a revocation that finds the users of a deleted order once the certificate is back": (
        "the order 'one' is placed; a minute passes",
        "the client certificate is lost for 3000 seconds",
        "the order 'one' is deleted; 10 minutes pass",
        "the namespace is revoked",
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
        (left,) = (await story.world.torn_down(story.ref("one"))).remaining
        assert left.startswith("schema 'invoices' to be dropped: a session is blocking the drop")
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


async def place(story, name="one"):
    await story.is_placed(name)
    await story.turns(8)
    assert ready(await story.find(name))


async def waits_for(story, name="one"):
    (left,) = (await story.world.torn_down(story.ref(name))).remaining
    return left


async def lose_the_lease_of_a_shared_user(story):
    """Returns that user, which must not be locked because it has a grant on another schema too."""
    (older,) = story.mariadb.users
    story.mariadb.shared.add(older)
    story.engine.leases.clear()
    await story.is_refreshed("one")
    await story.turns(4)
    assert (await story.ordering.delivered(story.ref("one")))["username"] != older
    return older


@pytest.mark.row("M25")
@in_memory(Databases)
async def test_deletion_removes_nothing_while_the_users_cannot_be_dropped(story):
    await place(story)
    children = await story.ordering.children()
    story.engine.refuse["revoke"] = UsersNotRevoked("failed to revoke entry", 400, transient=True)
    await story.delete("one")
    await story.turns(3, 200)
    assert "Its users cannot be dropped" in await waits_for(story)
    assert await story.ordering.children() == children
    assert await story.ordering.secret(story.ref("one")) is not None

    story.engine.refuse.clear()
    await story.rests()
    await story.nothing_is_left()


@pytest.mark.row("M26")
@in_memory(Databases)
async def test_deletion_goes_on_after_five_minutes_without_the_certificate_and_revoke_finds_the_users(story):
    await place(story)
    (user,) = story.mariadb.users
    await story.certificate_is_lost("3000")
    await story.delete("one")
    await story.turns(2, 140)
    assert await waits_for(story) == (
        f"cert-manager to issue Secret {story.plane}/{CLIENT}, which is required to drop the database users. After"
        " five minutes the deletion continues without it, and the users stay valid until their OpenBao leases expire"
    )
    await story.turns(4, 30)
    assert await story.find("one") is None
    assert (list(story.mariadb.users), list(story.mariadb.schemas)) == ([user], [SCHEMA])

    revoke_request = Revoked(story)
    (access,) = await revoke_request.take()
    assert (access.done, access.final) == (False, True)
    assert f"='{SCHEMA}'" in access.message
    await story.cert_manager_is_back()
    await story.turns(1)
    (access,) = await revoke_request.passes()
    assert access.done
    assert not story.mariadb.users


@pytest.mark.row("M26")
def test_deletion_without_a_certificate_logs_the_users_and_keeps_the_claim_of_an_unkeyed_schema(caplog) -> None:
    async def play() -> None:
        story = await served("one")
        (user,) = story.mariadb.users
        (claim,) = await story.world.name_claims()
        name = claim["metadata"]["name"]
        await story.admin.patch(LEASE, story.plane, name, {"metadata": {"labels": {SCHEMA_KEY: None}}})
        for kind in (CERTIFICATE, SECRET):
            live = await story.admin.get(kind, story.plane, CLIENT)
            await story.admin.delete(kind, story.plane, CLIENT, live["metadata"]["uid"])
        await story.delete("one")
        await story.ordering.taken_down(story.ref("one"))
        assert await story.admin.get(LEASE, story.plane, name) is not None
        assert any(user in line and repr(SCHEMA) in line for line in caplog.messages)

    clock.run(play())


@in_memory(Databases)
async def test_shared_user_without_a_lease_blocks_the_deletion_until_it_is_dropped(story):
    await place(story)
    older = await lose_the_lease_of_a_shared_user(story)
    await story.delete("one")
    await story.turns(3, 200)
    assert "because OpenBao has no lease for them" in await waits_for(story)
    del story.mariadb.users[older]
    await story.rests()
    await story.nothing_is_left()


@in_memory(Databases)
async def test_revoke_does_not_report_a_shared_user_without_a_lease_as_ended(story):
    await place(story)
    older = await lose_the_lease_of_a_shared_user(story)
    revoke_request = Revoked(story)
    (access,) = await revoke_request.take()
    assert (access.done, access.final, list(story.mariadb.users)) == (False, True, [older])
    del story.mariadb.users[older]
    (access,) = await revoke_request.passes()
    assert access.done


@in_memory(Databases)
async def test_revocation_after_a_leak_is_not_confirmed_while_a_shared_user_without_a_lease_is_left(story):
    await place(story)
    older = await lose_the_lease_of_a_shared_user(story)
    live = await story.find("one")
    leaked = live_credential(live["spec"], live["status"]).name(live["metadata"]["uid"])
    await story.world.annotate(story.ref("one"), ROTATE_NOW, leaked)
    await story.turns(4)
    assert "credentialsRevokedUpTo" not in await story.ordering.status(story.ref("one"))
    del story.mariadb.users[older]
    await story.rests()
    assert "credentialsRevokedUpTo" in await story.ordering.status(story.ref("one"))
    assert ready(await story.find("one"))


@in_memory(Databases)
async def test_schema_is_not_created_while_users_of_an_earlier_one_are_left(story):
    story.mariadb.users["v-order-earlier"] = (SCHEMA, "another tenant")
    await story.is_placed("one")
    await story.turns(6)
    refusal = (await story.world.conditions(story.ref("one")))["DatabaseReady"]
    assert (refusal["reason"], "users of a previous schema" in refusal["message"]) == ("DatabaseCollision", True)
    await story.delete("one")
    await story.turns(3)
    assert (await story.find("one"), story.mariadb.schemas) == (None, {})

    del story.mariadb.users["v-order-earlier"]
    await place(story)


@in_memory(Databases)
async def test_schema_stays_if_its_database_is_deleted_by_hand_while_mariadb_is_down(story):
    await place(story)
    schema = story.mariadb.schemas[SCHEMA]
    await story.mariadb_stops()
    await story.child_is_deleted("one")
    await story.turns(1)
    await story.mariadb_answers()
    await story.rests()
    assert story.mariadb.schemas[SCHEMA] is schema
    assert ready(await story.find("one"))


@in_memory(Databases)
async def test_many_values_of_the_refresh_annotation_make_one_user_now_and_one_after_ten_minutes(story):
    await place(story)
    for _ in range(10):
        await story.is_refreshed("one")
        await story.turns(1, 1.5)
    assert len(story.mariadb.users) == 2
    assert "is postponed until" in (await story.world.conditions(story.ref("one")))["DatabaseReady"]["message"]
    await story.rests()
    assert len(story.mariadb.users) == 3


@in_memory(Databases)
async def test_deletion_leaves_a_foreign_secret_with_the_name_of_the_fetched_one(story):
    name = credentials_name(story.ref("one"))
    await story.admin.create(SECRET, {"metadata": {"name": name, "namespace": story.plane}})
    await story.is_placed("one")
    await story.world.inputs(story.ref("one"))
    await story.delete("one")
    await story.turns(3)
    assert await story.find("one") is None
    assert await story.admin.get(SECRET, story.plane, name)


@in_memory(Databases)
async def test_deletion_of_an_order_that_never_had_users_locks_no_user(story):
    story.mariadb.users["v-kubernetes-order.earlier"] = (SCHEMA, "another tenant")
    await story.ordering.certificate()
    await story.is_placed("one")
    await story.world.inputs(story.ref("one"))
    await story.delete("one")
    await story.turns(3)
    assert await story.find("one") is None
    assert list(story.mariadb.users) == ["v-kubernetes-order.earlier"]


@pytest.mark.parametrize("has_plane", [True, False])
@in_memory(Databases)
async def test_name_stays_claimed_if_the_drop_fails(story, has_plane):
    await place(story)
    (claim,) = await story.world.name_claims()
    story.mariadb.schemas[SCHEMA].held = True
    if not has_plane:
        await story.world.delete_plane()
    await story.delete("one")
    await story.turns(3)
    lease = await story.admin.get(LEASE, story.plane, claim["metadata"]["name"])
    assert ("c5c3.io/mariadbdatabase-name" in lease["metadata"]["labels"]) is has_plane


@in_memory(Databases)
async def test_name_of_an_unkeyed_schema_stays_claimed_until_its_database_is_gone(story):
    await place(story)
    (claim,) = await story.world.name_claims()
    where = (LEASE, story.plane, claim["metadata"]["name"])
    await story.admin.patch(*where, {"metadata": {"labels": {SCHEMA_KEY: None}}})
    await story.replica_stops()
    await story.delete("one")
    await story.turns(3)
    assert await story.admin.get(*where)
    await story.replica_is_back()
    await story.turns(3)
    await story.nothing_is_left()


@in_memory(Databases)
async def test_order_in_use_gets_its_role_back_although_its_schema_has_lost_the_key(story):
    await place(story)
    story.mariadb.schemas[SCHEMA].comment = ""
    story.mariadb.schemas[SCHEMA].tables = 1
    story.engine.roles.clear()
    await story.world.reconcile(story.ref("one"))
    assert story.engine.roles
    assert ready(await story.find("one"))


@in_memory(Databases)
async def test_undo_does_not_wait_for_openbao_but_revoke_does(story):
    await place(story)
    await story.openbao_stops()
    revoke_request = Revoked(story)
    assert [access.pending for access in await revoke_request.take(1)] == [True]
    assert [access.final for access in await revoke_request.give_back(1)] == [True]


@in_memory(Databases)
async def test_undo_waits_for_users_that_revoke_could_not_drop_yet(story):
    await place(story)
    await story.certificate_is_lost("3000")
    assert [access.pending for access in await Revoked(story).give_back(1)] == [True]


@pytest.mark.parametrize("lost", ["role", "schema"])
@in_memory(Databases)
async def test_step_that_was_overtaken_by_the_deletion_creates_no_role_and_no_schema(story, lost):
    await place(story)
    if lost == "schema":
        await lose_role_in_status(story)
    inputs = await story.world.inputs(story.ref("one"))
    emptied = story.engine.roles if lost == "role" else story.mariadb.schemas
    emptied.clear()
    await story.delete("one")
    with pytest.raises(ApplicationError, match="being deleted"):
        await run(story.world.steps.provision_database, inputs)
    assert not emptied


@in_memory(Databases)
async def test_order_without_its_status_is_checked_against_a_foreign_schema_although_its_role_exists(story):
    await place(story)
    await story.somebody_replaces()
    await story.admin.patch(
        story.kind, story.tenant, "one", {"status": {"roleName": None, "conditions": None}}, sub="status"
    )
    await story.world.reconcile(story.ref("one"))
    assert (await story.ordering.reasons(story.ref("one")))["DatabaseReady"] == "DatabaseCollision"


@in_memory(Databases)
async def test_new_order_does_not_adopt_an_empty_schema_that_mariadb_operator_could_have_created(story):
    story.mariadb.schemas[SCHEMA] = Schema(SOMEBODY, collation=COLLATION)
    await story.is_placed("one")
    await story.turns(3)
    assert (await story.ordering.reasons(story.ref("one")))["DatabaseReady"] == "DatabaseCollision"


@in_memory(Databases)
async def test_schema_is_kept_if_neither_the_plane_nor_a_revocation_is_available(story):
    await place(story)
    story.engine.refuse["revoke"] = UsersNotRevoked("failed to revoke entry", 400, transient=False)
    await story.world.delete_plane()
    await story.delete("one")
    await story.world.torn_down(story.ref("one"))
    assert await story.find("one") is None
    assert SCHEMA in story.mariadb.schemas
    assert not (await story.admin.list(VAULT_DYNAMIC_SECRET, story.plane))["items"]


async def lose_role_in_status(story):
    await story.admin.patch(story.kind, story.tenant, "one", {"status": {"roleName": None}}, sub="status")


async def abandon_users(story):
    """Deletes the order while its users cannot be revoked."""
    await place(story)
    await story.certificate_is_lost("3000")
    await story.delete("one")
    await story.turns(6, 140)
    assert await story.find("one") is None


@in_memory(Databases)
async def test_deletion_without_the_plane_locks_no_user_unless_the_status_has_the_role(story):
    await place(story)
    story.mariadb.users["v-kubernetes-order.other"] = (SCHEMA, "another tenant")
    await story.edit(story.ref("one"), deletionPolicy="Retain")
    await lose_role_in_status(story)
    await story.world.delete_plane()
    await story.delete("one")
    await story.world.torn_down(story.ref("one"))
    assert list(story.mariadb.users) == ["v-kubernetes-order.other"]


@in_memory(Databases)
async def test_later_order_of_the_same_name_locks_the_users_that_were_left(story):
    await abandon_users(story)
    story.engine.leases.clear()
    await story.ordering.certificate()
    await story.is_placed("one")
    await story.world.inputs(story.ref("one"))
    await story.delete("one")
    await story.world.torn_down(story.ref("one"))
    assert not story.mariadb.users


@in_memory(Databases)
async def test_revoke_finds_the_schema_of_unrevoked_users_in_their_record(story):
    await abandon_users(story)
    story.engine.leases.clear()
    await story.ordering.certificate()
    await Revoked(story).take()
    assert not story.mariadb.users


@in_memory(Databases)
async def test_deletion_of_a_later_order_keeps_the_record_of_unrevoked_users(story):
    await abandon_users(story)
    await story.ordering.order("one", databaseName="taken")
    await story.world.inputs(story.ref("one"))
    server = (await story.admin.list(MARIADB, story.plane))["items"][0]["metadata"]
    await story.admin.delete(MARIADB, story.plane, server["name"], server["uid"])
    await story.delete("one")
    await asyncio.sleep(600)
    await story.world.torn_down(story.ref("one"))
    assert await story.admin.get(LEASE, story.plane, unrevoked_name(story.ref("one")))


@in_memory(Databases)
async def test_lost_database_is_created_again_for_a_schema_in_use_that_has_lost_its_key(story):
    await place(story, "two")
    story.mariadb.schemas[SCHEMA].comment = ""
    story.mariadb.schemas[SCHEMA].tables = 1
    await story.child_is_deleted("two")
    await story.turns(4)
    assert ready(await story.find("two"))


@in_memory(Databases)
async def test_schema_that_was_dropped_with_its_database_is_created_again_with_the_key(story):
    await place(story)
    key = story.mariadb.schemas[SCHEMA].comment
    await story.child_is_deleted("one")
    await story.ordering.operator.turn()
    await story.world.reconcile(story.ref("one"))
    (claim,) = await story.world.name_claims()
    assert story.mariadb.schemas[SCHEMA].comment == key
    assert SCHEMA_LOST in claim["metadata"]["annotations"]


@in_memory(Databases)
async def test_locked_definers_are_dropped_after_an_unkeyed_schema(story):
    await story.programs_start()
    await place(story)
    (claim,) = await story.world.name_claims()
    await story.admin.patch(LEASE, story.plane, claim["metadata"]["name"], {"metadata": {"labels": {SCHEMA_KEY: None}}})
    await story.delete("one")
    await story.turns(4)
    assert (story.mariadb.schemas, story.mariadb.locked) == ({}, {})
