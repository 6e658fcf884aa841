"""A MariaDBDatabase keeps its schema and users consistent through pauses, losses and a deleted ControlPlane."""

import asyncio
from contextlib import nullcontext
from dataclasses import replace
from types import SimpleNamespace
from unittest import mock

import pytest
from temporalio.exceptions import ApplicationError

from activities.api.kubernetes.kinds import DATABASE, EXTERNAL_SECRET, MARIADB, MARIADB_DATABASE, VAULT_DYNAMIC_SECRET
from activities.api.orders.requests import ROTATE_NOW
from activities.clients.errors import OpenBaoError
from activities.engine import claims
from activities.engine.errors import StepExpired
from activities.kinds.mariadbdatabase.manifests import (
    SCHEMA_KEY,
    SCHEMA_LOST,
    checking_role_name,
    claim,
    database,
    mariadb,
)
from activities.kinds.mariadbdatabase.provision import revocation_due
from activities.kinds.mariadbdatabase.removal import DATABASES, GENERATORS, SchemaDisposition
from activities.kinds.mariadbdatabase.sql import DatabaseUsers
from activities.kinds.mariadbdatabase.steps import provision, revocation, schema
from activities.kinds.mariadbdatabase.steps.context import DatabaseContext, keystone_cluster, read_claim
from activities.kinds.mariadbdatabase.steps.replicas import ReplicatedServers
from tests.support import clock
from tests.support.decisions.databases import plane
from tests.support.decisions.objects import seen
from tests.support.fakes.apiserver import FakeApiServer
from tests.support.registry import REGISTRY
from tests.support.steps.admission import Registered
from tests.support.steps.contexts import context, put
from tests.support.steps.databases import database_context, deleted_schema, issue_certificate, session_with
from tests.support.stories.databases import SCHEMA, Databases
from tests.support.stories.first_order import lose, provisioned
from tests.support.stories.tenants import reported
from tests.support.world import run


async def delete_with_plane(story: Databases) -> None:
    await story.world.delete_plane()
    await story.delete("one")
    await asyncio.sleep(1)


@clock.virtual
async def test_paused_order_does_not_announce_a_requested_revocation() -> None:
    async with provisioned(Databases) as story:
        ref, order, users = story.ref("one"), await story.find("one"), story.logins()
        name = REGISTRY[ref.kind].credential(order["spec"], order["status"]).name(order["metadata"]["uid"])
        await story.pause("one")
        await story.world.annotate(ref, ROTATE_NOW, name)
        await story.turns(2)
        assert story.logins() == users
        assert (await reported(story, ref))[1] != revocation_due().verdict.message
        await story.go_on("one")
        await story.turns(6)
        assert story.logins().isdisjoint(users)


@clock.virtual
async def test_claim_is_released_if_plane_and_database_are_gone() -> None:
    async with provisioned(Databases) as story:
        await story.ordering.edit(story.ref("one"), deletionPolicy="Retain")
        await lose(story, DATABASE)
        await delete_with_plane(story)
        await story.turns(1)
        assert not await story.find("one")
        assert not await story.world.leases()
        assert SCHEMA in story.mariadb.schemas


@clock.virtual
async def test_unreachable_replica_does_not_keep_the_database_once_the_plane_is_gone() -> None:
    async with provisioned(Databases) as story:
        await story.admin.patch(MARIADB, story.plane, "mariadb", {"spec": {"replicas": 2, "galera": {"enabled": True}}})
        story.engine.members = [story.mariadb, replace(story.mariadb.replica(), up=False)]
        await delete_with_plane(story)
        await story.ordering.taken_down(story.ref("one"))
        assert not await story.ordering.database(story.ref("one"))
        assert SCHEMA not in story.mariadb.schemas


@clock.virtual
async def test_generator_with_openbaos_address_outlasts_an_interrupted_drop_without_the_plane() -> None:
    async with provisioned(Databases) as story:
        await delete_with_plane(story)
        inputs = await story.world.removal(story.ref("one"))
        interruption = mock.patch.object(schema, "drop_schema", side_effect=StepExpired("too late"))
        async with story.ordering.neighbours(external=False):
            with interruption, pytest.raises(ApplicationError):
                await run(story.world.steps.remove_database, inputs)
        assert (await story.admin.list(VAULT_DYNAMIC_SECRET, story.plane))["items"]
        await story.ordering.taken_down(story.ref("one"))
        assert SCHEMA not in story.mariadb.schemas


@clock.virtual
async def test_roles_of_interrupted_checks_are_deleted_with_the_orders_role() -> None:
    async with provisioned(Databases) as story:
        ((name, role),) = story.engine.roles.items()
        story.engine.roles = {checking_role_name(story.ref("one"), story.plane): role, f"{name}-query": role}
        await story.ordering.without_server()
        await story.delete("one")
        await story.ordering.taken_down(story.ref("one"))
        assert not story.engine.roles


@clock.virtual
async def test_role_that_names_no_schema_is_revoked_with_its_own_statements() -> None:
    async with provisioned(Databases) as story:
        (role,) = story.engine.roles.values()
        role["creation_statements"] = role["creation_statements"][:1]
        story.engine.calls.clear()
        await story.delete("one")
        await story.ordering.taken_down(story.ref("one"))
        assert "write" not in story.engine.calls
        assert not story.logins()


@clock.virtual
async def test_lost_role_is_written_again() -> None:
    async with provisioned(Databases) as story:
        story.engine.roles.clear()
        await story.is_resynced()
        assert story.engine.roles


@clock.virtual
async def test_schema_that_was_lost_with_its_database_is_recreated_with_the_key() -> None:
    async with provisioned(Databases) as story:
        comments = story.mariadb.comments
        await lose(story, DATABASE, EXTERNAL_SECRET)
        story.admin.collect()
        await story.somebody_drops()
        await story.turns(4)
        assert story.mariadb.comments == comments


@pytest.mark.parametrize("was_dropped", [False, True], ids=["before", "during"])
@clock.virtual
async def test_foreign_schema_is_reported_if_it_appears_before_or_during_the_repair(was_dropped: bool) -> None:
    ctx = database_context()
    await claims.claim(ctx.management, "openstack", claim(ctx.order), ctx.inputs.ref.workflow_id, {SCHEMA_KEY: "key"})
    session = session_with(mock.AsyncMock(side_effect=[False, was_dropped, False]))
    assert (await provision.check_user_and_schema(ctx, seen(), session, b"ann")).lost_key == "key"
    assert bool((await read_claim(ctx, claim(ctx.order))).lost_at) is was_dropped


@clock.virtual
async def test_outage_of_openbao_does_not_hide_the_loss_of_a_schema() -> None:
    ctx = database_context(status={"databaseName": "shop"})
    session = session_with(mock.AsyncMock(side_effect=OpenBaoError("sealed", 503)))
    with pytest.raises(OpenBaoError):
        await provision.record_loss_if_missing(ctx, session)


@clock.virtual
async def test_no_connection_is_closed_if_the_orders_users_are_unknown() -> None:
    ctx, session, unknown = database_context(), mock.AsyncMock(), DatabaseUsers(None, b"", "openstack")
    session.run.return_value = True
    await put(ctx, {**mariadb(ctx.order), "spec": {"replicas": 2, "galera": {"enabled": True}}})
    servers = await ReplicatedServers.read(ctx)
    await revocation.close_and_revoke(ctx, session, unknown, servers)
    await revocation.confirm_servers(session, unknown, servers, revocation.RevocationResult.CONFIRMED)
    session.revoke.assert_awaited_once()
    session.run.assert_not_awaited()


@clock.virtual
async def test_only_the_database_is_in_keystones_cluster_and_namespace() -> None:
    keystone = {"namespace": {"name": "identity"}, "targetClusterRef": {"name": "edge"}}
    edge = FakeApiServer()
    ctx = context(MARIADB_DATABASE, over=plane(services={"keystone": keystone}))
    ctx = DatabaseContext.from_context(replace(ctx, clusters=Registered(edge=edge)))
    assert await keystone_cluster(ctx) is await ctx.clusters.get("edge")
    assert (ctx.namespace_of(DATABASES), ctx.namespace_of(GENERATORS)) == ("identity", "openstack")
    await edge.create(DATABASE, database(ctx.order))
    async with await ctx.projection() as projection:
        await projection.list("identity", (DATABASE,))
        assert projection.observed.children


@clock.virtual
async def test_loss_of_the_schema_is_recorded_although_the_role_is_lost_too() -> None:
    async with provisioned(Databases) as story:
        story.engine.roles.clear()
        await story.somebody_drops()
        await story.is_resynced()
        (lease,) = await story.world.name_claims()
        assert SCHEMA_LOST in lease["metadata"].get("annotations", {})


@clock.virtual
async def test_schema_that_was_kept_without_openbao_is_dropped_once_openbao_is_back() -> None:
    session = session_with(mock.AsyncMock(return_value=True))
    openbao = SimpleNamespace(session=lambda *_: nullcontext(session))
    ctx = replace(database_context(), openbao=openbao)
    await put(ctx, mariadb(ctx.order))
    deleted = deleted_schema(ctx, SchemaDisposition.DROP, had_children=False)
    for has_certificate, is_revoked, drops in ((False, True, 0), (True, False, 0), (True, True, 1)):
        if has_certificate:
            issue_certificate(ctx)
        await schema.drop_schema(ctx, deleted, is_revoked=is_revoked)
        assert session.run.await_count == drops
