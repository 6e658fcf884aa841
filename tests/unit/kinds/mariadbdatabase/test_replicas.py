"""The end of a database's access on a MariaDB with several servers. Each runs in memory."""

import asyncio
import time

import pytest

from activities.api.kubernetes.kinds import CONTROL_PLANE, LEASE
from activities.clients.errors import ClusterError, OpenBaoError
from activities.kinds.mariadbdatabase.delivery import MAY_STAY_OPEN
from tests.support.stories.database_access import ENDS, connected, delete, revoke, rotate_now
from tests.support.stories.databases import SCHEMA, Databases
from tests.support.stories.known import in_memory
from tests.support.stories.replicas import with_replica
from tests.support.stories.story import ready


async def is_claimed(story):
    claims = await story.world.leases()
    holders = [lease.get("spec", {}).get("holderIdentity") for lease in claims]
    return story.ref("one").workflow_id in holders


@ENDS
@in_memory(Databases)
async def test_connections_to_a_replica_are_closed_before_and_after_the_login_ends(story, end):
    replica = await with_replica(story)
    user = await connected(story)
    replica.connect(user, to_schema=False)
    await story.is_refreshed("one")
    await story.turns(4)
    end_lease = story.engine.end_lease

    def reconnecting(user):
        replica.connect(user)
        end_lease(user)

    story.engine.end_lease = reconnecting
    assert MAY_STAY_OPEN not in await end(story, "one")
    assert (replica.connections, await is_claimed(story)) == ([], end is not delete)


@ENDS
@pytest.mark.parametrize(
    ("fault", "words"),
    [
        ("down", "failed or timed out"),
        ("lagging", "until replication has caught up"),
        ("refusing", "lacks permission to close connections"),
        ("added since the setup", "setup-database-tenant"),
    ],
)
@in_memory(Databases)
async def test_server_that_does_not_confirm_is_named_and_keeps_the_name_claimed(story, end, fault, words, caplog):
    replica = await with_replica(story, 3)
    user = await connected(story)
    replica.connect(user)
    replica.up = fault != "down"
    replica.may_kill = fault != "refusing"
    if fault == "lagging":
        replica.users = dict(replica.users)
    if fault == "added since the setup":
        story.engine.members.pop()

    printed = await end(story, "one")
    for text in (caplog.text,) if end is delete else (caplog.text, printed):
        assert f"{MAY_STAY_OPEN} on mariadb-2, " in text
        assert words in text
    assert user not in story.mariadb.users
    assert (SCHEMA in story.mariadb.schemas, await is_claimed(story)) == (end is not delete, True)


@in_memory(Databases)
async def test_replica_that_lags_for_a_moment_is_closed_after_it_has_caught_up(story):
    replica = await with_replica(story)
    user = await connected(story)
    replica.users = dict(replica.users)
    end_lease = story.engine.end_lease

    def catch_up():
        replica.connect(user)
        replica.users = story.mariadb.users

    def lagging(user):
        end_lease(user)
        asyncio.get_running_loop().call_later(0.5, catch_up)

    story.engine.end_lease = lagging
    assert MAY_STAY_OPEN not in await rotate_now(story, "one")
    assert replica.connections == []


@in_memory(Databases)
async def test_nine_silent_servers_do_not_keep_a_rotation_from_ending(story):
    await with_replica(story, 9)
    await connected(story)
    story.engine.members_hang = True
    assert "mariadb-8" in await rotate_now(story, "one")


@in_memory(Databases)
async def test_same_order_closes_what_was_left_and_its_next_deletion_releases_the_name(story):
    replica = await with_replica(story)
    replica.connect(await connected(story))
    replica.up = False
    await delete(story, "one")
    replica.up = True
    await story.comes_and_goes("two")
    await story.rests()
    assert (story.mariadb.schemas, len(replica.connections)) == ({}, 1)

    await connected(story)
    assert (ready(await story.find("one")), replica.connections) == (True, [])
    await delete(story, "one")
    await story.rests()
    await story.nothing_is_left()


@in_memory(Databases)
async def test_name_is_released_if_the_server_returns_while_mariadb_operator_holds_the_deletion(story):
    replica = await with_replica(story)
    replica.connect(await connected(story))
    replica.up = False
    await story.replica_stops()
    await story.delete("one")
    await story.turns(4, 300)
    assert (story.mariadb.schemas, await is_claimed(story)) == ({}, True)
    replica.up = True
    await story.replica_is_back()
    await story.rests()
    assert (replica.connections, await story.world.leases()) == ([], [])


@in_memory(Databases)
async def test_schema_without_a_claim_is_claimed_before_mariadb_operator_drops_it(story):
    replica = await with_replica(story)
    await connected(story)
    (claim,) = await story.world.name_claims()
    await story.admin.delete(LEASE, story.plane, claim["metadata"]["name"], claim["metadata"]["uid"])
    replica.up = story.ordering.operator.healthy = False
    await story.delete("one")
    await story.turns(3, 300)
    assert (SCHEMA in story.mariadb.schemas, await is_claimed(story)) == (True, True)
    story.ordering.operator.healthy = True
    await story.rests()
    assert (await story.find("one"), story.mariadb.schemas, await is_claimed(story)) == (None, {}, True)


@pytest.mark.parametrize("is_up", [True, False])
@in_memory(Databases)
async def test_deletion_without_the_plane_asks_each_server_too(story, is_up):
    replica = await with_replica(story)
    replica.connect(await connected(story))
    replica.up = is_up
    plane = await story.admin.get(CONTROL_PLANE, story.plane, "cp")
    await story.admin.delete(CONTROL_PLANE, story.plane, "cp", plane["metadata"]["uid"])
    await delete(story, "one")
    assert (bool(replica.connections), await is_claimed(story)) == (not is_up, not is_up)


@in_memory(Databases)
async def test_order_that_has_never_had_a_login_leaves_no_claim_on_a_foreign_schema(story):
    replica = await with_replica(story)
    replica.up = False
    await story.somebody_creates()
    await story.comes_and_goes("one")
    await story.rests()
    assert await story.world.leases() == []


async def waits_for(story):
    return " ".join((await story.world.torn_down(story.ref("one"))).remaining)


@pytest.mark.parametrize("name", ["one", "two"], ids=["Delete", "Retain"])
@pytest.mark.parametrize("fault", ["down", "lagging"])
@in_memory(Databases)
async def test_deletion_revokes_first_and_then_asks_a_server_until_it_confirms(story, name, fault):
    replica = await with_replica(story, 3)
    user = await connected(story, name)
    replica.users = dict(replica.users)
    replica.up = fault != "down"
    await story.delete(name)
    await story.turns(9, 60)
    remains = await story.world.torn_down(story.ref(name))
    assert (remains.remaining[0].startswith("mariadb-2 to confirm"), remains.retried) == (True, True)
    assert (story.mariadb.users, story.engine.roles, SCHEMA in story.mariadb.schemas) == ({}, {}, True)

    replica.connect(user)
    replica.up = True
    replica.users = story.mariadb.users
    await story.turns(3)
    assert (await story.find(name), replica.connections) == (None, [])
    assert len(await story.world.leases()) == (name == "two")


@in_memory(Databases)
async def test_wait_for_a_server_lasts_ten_minutes_from_the_revocation(story):
    replica = await with_replica(story)
    await connected(story)
    replica.up = story.engine.up = False
    await story.delete("one")
    await story.turns(2, 3600)
    story.engine.up = True
    began = time.monotonic()
    await delete(story, "one")
    assert 599 <= time.monotonic() - began < 630


@in_memory(Databases)
async def test_wait_does_not_start_again_while_mariadb_operator_blocks_the_deletion(story):
    replica = await with_replica(story)
    await connected(story)
    replica.up = False
    await story.replica_stops()
    await story.delete("one")
    await story.turns(4, 300)
    assert "to confirm" not in await waits_for(story)


@in_memory(Databases)
async def test_renewal_of_the_client_certificate_does_not_end_the_wait_for_a_server(story):
    replica = await with_replica(story)
    await connected(story)
    replica.up = False
    await story.delete("one")
    await story.turns(2)
    await story.certificate_is_lost("30")
    await story.turns(6)
    assert "to confirm" in await waits_for(story)
    replica.up = True
    await story.turns(4)
    assert (await story.find("one"), story.mariadb.schemas, await story.world.leases()) == (None, {}, [])


@pytest.mark.parametrize("fault", ["no connection", "KILL is denied", "statements are denied"])
@in_memory(Databases)
async def test_server_that_needs_an_administrator_causes_no_wait(story, fault):
    replica = await with_replica(story)
    replica.connect(await connected(story, "two"))
    replica.may_kill = fault != "KILL is denied"
    if fault == "no connection":
        story.engine.members.pop()
    if fault == "statements are denied":
        story.engine.refuse = dict.fromkeys(("check", "kill"), OpenBaoError("permission denied", 403))
    await story.delete("two")
    await story.turns(3)
    assert await story.find("two") is None


@in_memory(Databases)
async def test_wait_counts_from_the_deletion_if_the_record_cannot_be_saved(story):
    replica = await with_replica(story)
    await connected(story)
    replica.up = False
    create = story.admin.create

    async def over_quota(kind, body):
        if body["metadata"]["name"].endswith("-unrevoked"):
            raise ClusterError("creating Lease", 403, "Forbidden", "exceeded quota")
        return await create(kind, body)

    story.admin.create = over_quota
    await story.delete("one")
    assert "to confirm" in await waits_for(story)
    await story.turns(4, 300)
    assert await story.find("one") is None


@in_memory(Databases)
async def test_brief_failure_to_save_the_record_does_not_skip_the_wait(story):
    replica = await with_replica(story)
    await connected(story)
    replica.up = story.engine.up = False
    await story.delete("one")
    await story.turns(2, 3600)
    patch, failures = story.admin.patch, [ClusterError("patching Lease", 503, "ServiceUnavailable", "try again")]

    async def failing_once(kind, namespace, name, change, *more, **named):
        if failures and change.get("metadata", {}).get("annotations", {}).get("c5c3.io/waits-until"):
            raise failures.pop()
        return await patch(kind, namespace, name, change, *more, **named)

    story.admin.patch = failing_once
    story.engine.up = True
    await story.turns(3, 10)
    assert not failures
    assert "to confirm" in await waits_for(story)


@pytest.mark.parametrize("end", [rotate_now, revoke])
@in_memory(Databases)
async def test_repeated_command_closes_the_connections_of_a_server_that_has_caught_up(story, end):
    replica = await with_replica(story)
    user = await connected(story)
    replica.users = dict(replica.users)
    assert "repeat the `rotate --now` or `revoke` command" in await end(story, "one")
    replica.connect(user)
    replica.users = story.mariadb.users
    assert MAY_STAY_OPEN not in await end(story, "one")
    assert replica.connections == []
