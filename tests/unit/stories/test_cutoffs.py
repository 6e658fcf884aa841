"""What a revoke request does to the children of each kind, and what an undo gives back."""

import pytest

from activities.api.kubernetes.kinds import KORC_USER
from tests.support.fakes.rules import V3
from tests.support.stories.databases import SCHEMA, Databases
from tests.support.stories.entries import Entries, endpoints
from tests.support.stories.known import in_memory
from tests.support.stories.revoke_requests import Revoked
from tests.support.stories.story import ready
from tests.support.stories.tenants import reported, roles_of, story_test
from tests.support.stories.vhosts import Vhosts


def all_done(accesses):
    return bool(accesses) and all(access.done for access in accesses)


def pending(accesses):
    return sorted(access.what for access in accesses if access.pending)


def user_row(story, name="one-user"):
    return story.keystone.rows[story.keystone.id_of("User", name)]


async def logins(story):
    return [auth for ref in story.all_refs() if (auth := await story.auth(ref))]


async def assert_restored(story, former):
    for ref in story.all_refs():
        if live := await story.world.find(ref):
            assert ready(live), await reported(story, ref)
            assert "no order will revoke" not in str(live["status"])
    current = await logins(story)
    assert len(current) == len(former)
    assert all(story._token(auth) for auth in current)
    assert not any(story._token(auth) for auth in former)


@pytest.mark.parametrize("delivers", ["Password", "ApplicationCredential"])
@story_test
async def test_revoke_ends_every_login_and_undo_delivers_new_ones(story, delivers):
    account = {"project": {"name": "billing", "create": True}, "roles": ["admin"], "credentialType": delivers}
    await story.order(story.service, account=account)
    await story.turns(20)
    former = await logins(story)
    assert len(former) == 3
    assert all(story._token(auth) for auth in former)
    revoke_request = Revoked(story)

    assert all_done(await revoke_request.take())
    assert not any(story._token(auth) for auth in former)
    assert roles_of(story, "one-user") == roles_of(story, "billing") == []
    assert story.keystone.names("ApplicationCredential") == []
    assert story.keystone.names("Project") == ["billing", "one-project"]

    await revoke_request.passes(1)
    version = story.admin.version
    assert all_done(await revoke_request.passes(1))
    assert story.admin.version == version, "a repeated pass has written"
    assert not [name for _, _, name in story.admin.objects if name.endswith("-probe")]

    assert all_done(await revoke_request.undo())
    await assert_restored(story, former)


@story_test
async def test_orphaned_children_are_revoked_and_undo_restores_no_old_login(story):
    former = await logins(story)
    story.delivered.clear()
    for ref in story.refs("one"):
        await story.strip(ref)
    story.abandoned.add(story.part("one", "role"))
    for part in ("user", "credential"):  # the Secrets outlive their orders, and would count as delivered again
        del story.admin.objects["secrets", story.tenant, f"one-{part}-credentials"]
    story.admin.collect()
    revoke_request = Revoked(story)
    assert all_done(await revoke_request.take())
    await revoke_request.undo()
    assert user_row(story).fields["enabled"]
    assert not any(story._token(auth) for auth in former)

    await story.is_placed("one")
    await story.rests()
    await assert_restored(story, former)
    assert former[1]["application_credential_secret"] not in {row.secret for row in story.keystone.rows.values()}


@story_test
async def test_revoke_of_the_same_namespace_on_another_cluster_changes_nothing(story):
    assert await Revoked(story, "edge-1").take() == []
    assert all(story._token(auth) for auth in await logins(story))


@pytest.mark.parametrize("noticed", [False, True])
@story_test
async def test_an_undo_does_not_enable_a_user_that_the_administrator_had_disabled(story, noticed):
    await story.user_is_disabled()
    if noticed:
        await story.is_rotated("user")
        await story.turns(10)
    password = user_row(story).secret
    revoke_request = Revoked(story)
    assert all_done(await revoke_request.take())
    (user,) = await revoke_request.undo()
    assert user.final
    assert "stays disabled" in user.message
    assert user_row(story).secret != password


@story_test
async def test_revoke_disables_a_reenabled_user_whose_child_still_shows_it_disabled(story):
    await story.user_is_disabled()
    await story.is_rotated("user")
    await story.turns(10)
    await story.user_is_enabled()
    assert all_done(await Revoked(story).take())
    assert not user_row(story).fields["enabled"]


@story_test
async def test_repeated_revoke_disables_a_user_that_was_enabled_by_hand(story):
    revoke_request = Revoked(story)
    await revoke_request.take()
    user_row(story).fields["enabled"] = True
    assert all_done(await revoke_request.take())
    assert not user_row(story).fields["enabled"]
    assert all_done(await revoke_request.undo())
    assert user_row(story).fields["enabled"]


@story_test
async def test_a_foreign_user_that_has_taken_the_name_is_left_alone(story):
    story.keystone.remove(story.keystone.id_of("User", "one-user"))
    story.keystone.add("User", "one-user")
    story.delivered.clear()
    accesses = await Revoked(story).take()
    assert all_done(accesses)
    assert "no longer exists in Keystone" in accesses[0].message
    assert user_row(story).fields["enabled"]


@story_test
async def test_undo_leaves_a_user_alone_that_has_taken_the_name_during_revoke(story):
    story.korc.version = V3
    revoke_request = Revoked(story)
    await revoke_request.take()
    story.keystone.remove(story.keystone.id_of("User", "one-user"))
    story.keystone.add("User", "one-user")
    story.delivered.clear()
    (user,) = await revoke_request.undo()
    assert (user.final, user.message) == (True, "The resource no longer exists in Keystone.")
    assert story.keystone.trespasses == []


@in_memory(Entries)
async def test_undo_does_not_make_an_endpoint_again_that_was_deleted_during_revoke(story):
    story.korc.version = V3
    await story.is_placed("one")
    await story.turns(12)
    revoke_request = Revoked(story)
    await revoke_request.take()
    story.keystone.remove(*story.keystone.list("Endpoint", {}))
    (endpoint,) = await revoke_request.give_back()
    assert (endpoint.message, story.rows("Endpoint")) == ("The resource no longer exists in Keystone.", [])


@story_test
async def test_the_planes_admin_is_not_disabled(story):
    await story.edit_plane(korc={"adminCredential": {"userName": "One-User"}})
    user, *_ = await Revoked(story).take()
    assert user.final
    assert user_row(story).fields["enabled"]


@pytest.mark.parametrize("gateway", ["404", "503"])
@pytest.mark.parametrize("after", [0, 1, 2, 3])
@story_test
async def test_revoke_reports_no_live_access_as_ended_while_a_gateway_returns_404_or_503(story, gateway, after):
    former = await logins(story)
    revoke_request = Revoked(story)
    if after:
        await revoke_request.take(after)
    await story.gateway_answers(gateway)
    accesses = await (revoke_request.passes(12) if after else revoke_request.take(12))
    ended = {access.what for access in accesses if access.done}
    assert pending(accesses)
    assert ("user one-user" not in ended) or not user_row(story).fields["enabled"]
    assert ("role member" not in ended) or roles_of(story, "one-user") == []
    assert ("application credentials" not in ended) or story.keystone.names("ApplicationCredential") == []

    await story.keystone_answers()
    assert all_done(await revoke_request.passes(60))
    assert not user_row(story).fields["enabled"]
    assert all_done(await revoke_request.undo())
    await assert_restored(story, former)


@story_test
async def test_user_does_not_count_as_gone_if_an_outage_ends_between_two_probes(story):
    await story.gateway_answers("404")
    revoke_request = Revoked(story)
    await revoke_request.take(1)
    await story.keystone_answers()
    assert all_done(await revoke_request.passes())
    assert not user_row(story).fields["enabled"]


@pytest.mark.parametrize("turns", [1, 2, 3])
@story_test
async def test_an_undo_that_was_interrupted_by_another_revoke_still_enables_the_user(story, turns):
    former = await logins(story)
    revoke_request = Revoked(story)
    await revoke_request.take()
    await revoke_request.give_back(turns)
    assert all_done(await revoke_request.take())
    assert not user_row(story).fields["enabled"]
    await revoke_request.undo()
    await assert_restored(story, former)


@pytest.mark.parametrize("turns", [1, 2, 3])
@story_test
async def test_an_undo_right_after_revoke_leaves_working_secrets(story, turns):
    revoke_request = Revoked(story)
    await revoke_request.take(turns)
    await revoke_request.undo()
    assert all(story._token(auth) for auth in await logins(story))
    assert not [name for _, _, name in story.admin.objects if name.endswith("-probe")]


@story_test
async def test_orders_can_be_fully_deleted_during_revoke(story):
    await Revoked(story).take()
    await story.delete("one")
    await story.rests()
    await story.nothing_is_left()


@story_test
async def test_a_user_whose_password_secret_is_lost_is_revoked_and_restored(story):
    former = await logins(story)
    (user,) = (await story.admin.list(KORC_USER, story.plane))["items"]
    del story.admin.objects["secrets", story.plane, user["spec"]["resource"]["passwordRef"]]
    revoke_request = Revoked(story)
    assert all_done(await revoke_request.take())
    await revoke_request.undo()
    await assert_restored(story, former)


@pytest.mark.parametrize("regions", [False, True])
@in_memory(Entries)
async def test_undo_reenables_only_the_endpoints_that_revoke_disabled(story, regions):
    if regions:
        await story.korc_is_upgraded()
    await story.order(story.one, serviceType="workflow", endpoints=endpoints("public", "internal"))
    await story.turns(15)

    def enabled():
        return {row["interface"]: row["enabled"] for row in story.rows("Endpoint")}

    next(row for row in story.rows("Endpoint") if row["interface"] == "internal")["enabled"] = False
    revoke_request = Revoked(story)
    assert all_done(await revoke_request.take())
    assert enabled() == {"public": False, "internal": False}
    await revoke_request.undo()
    assert enabled() == {"public": True, "internal": False}


@pytest.mark.parametrize("turns", [1, 2, 3, 4, 5, 6])
@in_memory(Entries)
async def test_revoke_disables_an_endpoint_at_any_point_of_its_move_to_the_region(story, turns):
    await story.is_placed("one")
    await story.turns(12)
    await story.korc_is_upgraded()
    story._seen.clear()
    await story.turns(turns, 1)
    revoke_request = Revoked(story)
    assert all_done(await revoke_request.take())
    assert not any(row["enabled"] for row in story.rows("Endpoint"))
    await revoke_request.undo()
    assert ready(await story.find("one"))
    assert [row["enabled"] for row in story.rows("Endpoint")] == [True]


@in_memory(Vhosts)
async def test_broker_users_count_as_ended_only_once_the_broker_confirms_it_and_the_vhost_stays(story):
    await story.is_placed("one")
    await story.turns(7, 1)
    former = await story.login()
    await story.is_scaled_down()
    revoke_request = Revoked(story)
    assert pending(await revoke_request.take(3)) == [f"users of vhost {story.vhost()}"]
    await story.broker_is_back()
    assert all_done(await revoke_request.passes())
    assert story.users() == []
    assert story.vhost() in story.broker.vhosts

    await revoke_request.undo()
    await story.holds_in_the_end()
    assert not story.broker.opens(former)


@in_memory(Vhosts)
async def test_an_undo_does_not_wait_for_the_broker_and_the_order_replaces_the_user(story):
    await story.is_placed("one")
    await story.turns(7, 1)
    former = await story.login()
    await story.is_scaled_down()
    revoke_request = Revoked(story)
    await revoke_request.take(3)
    await revoke_request.undo()
    await story.broker_is_back()
    await story.rests()
    await story.holds_in_the_end()
    assert not story.broker.opens(former)


@in_memory(Databases)
async def test_database_users_count_as_ended_only_once_the_server_answers_and_the_schema_stays(story):
    await story.is_placed("one")
    await story.turns(10)
    (former,) = story.mariadb.users
    await story.mariadb_stops()
    revoke_request = Revoked(story)
    assert pending(await revoke_request.take(3)) == ["database users"]
    await story.mariadb_answers()
    assert all_done(await revoke_request.passes())
    assert not story.mariadb.users
    assert not story.engine.roles
    assert SCHEMA in story.mariadb.schemas

    await revoke_request.undo()
    assert ready(await story.find("one"))
    (current,) = story.mariadb.users
    assert current != former
