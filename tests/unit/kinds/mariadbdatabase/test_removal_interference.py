"""The removal of a MariaDBDatabase ends all access, also without its ControlPlane or its server."""

from __future__ import annotations

from contextlib import nullcontext
from dataclasses import replace
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest

from activities.clients.errors import NotServed
from activities.kinds.mariadbdatabase import checks, provision, schema, unrevoked
from activities.kinds.mariadbdatabase.context import DatabaseContext
from activities.kinds.mariadbdatabase.removal import access, children, common, data, replicas
from activities.kinds.mariadbdatabase.servers import ReplicatedServers
from activities.projection import claims
from activities.projection.errors import StepObsolete
from tests.support import clock
from tests.support.decisions.objects import live, seen
from tests.support.steps.contexts import has_written, put, writes_only_under_guard
from tests.support.steps.databases import database_context, session_with
from workflows.api.kinds import MARIADB, SECRET, VAULT_DYNAMIC_SECRET
from workflows.children.removal import RemovalDecision
from workflows.mariadbdatabase import manifests
from workflows.mariadbdatabase.removal import SchemaDisposition
from workflows.reconcile.observed import reference


@clock.virtual
async def test_secret_that_has_lost_its_owner_is_deleted_only_under_the_guard() -> None:
    ctx = database_context()
    await put(ctx, reference(SECRET, "openstack", manifests.credentials_name(ctx.inputs.ref)), labels=ctx.marks.labels)
    await writes_only_under_guard(ctx, children._delete_unowned_secret)


@clock.virtual
async def test_secret_with_an_owner_is_left_to_the_garbage_collector() -> None:
    ctx = database_context()
    owner = await put(ctx, reference(SECRET, "openstack", "owner"))
    owners = [{"apiVersion": "v1", "kind": "Secret", "name": "owner", "uid": owner["metadata"]["uid"]}]
    secret = reference(SECRET, "openstack", manifests.credentials_name(ctx.inputs.ref))
    await put(ctx, secret, labels=ctx.marks.labels, ownerReferences=owners)
    assert not await has_written(ctx, children._delete_unowned_secret(ctx))


@clock.virtual
async def test_step_that_becomes_obsolete_after_it_records_a_loss_creates_no_schema() -> None:
    ctx = database_context()
    labels = {manifests.SCHEMA_KEY: "key"}
    await claims.claim(ctx.management, "openstack", manifests.claim(ctx.order), ctx.inputs.ref.workflow_id, labels)
    ctx.guard.check.side_effect = [None, StepObsolete("obsolete")]
    session = session_with(AsyncMock(side_effect=[False, True, True]))
    with pytest.raises(StepObsolete):
        await checks.check_user_and_schema(ctx, seen(), session, b"ann")
    assert session.run.await_count == 2


@pytest.mark.parametrize("name", ["", "shop"])
@clock.virtual
async def test_status_shows_that_the_order_had_a_database_that_is_now_gone(name: str) -> None:
    ctx = database_context(status={"databaseName": name})
    assert (await schema.find_schema(ctx, ctx.management, seen())).had_database is bool(name)


@clock.virtual
async def test_schema_is_released_with_a_server_that_is_being_deleted() -> None:
    ctx = database_context()
    leaving = await schema.find_schema(ctx, ctx.management, seen())
    server = await put(ctx, manifests.mariadb(ctx.order), finalizers=["example.com/hold"])
    assert await schema.drop_schema(ctx, None, leaving) is SchemaDisposition.KEPT
    await ctx.management.delete(MARIADB, "openstack", "mariadb", server["metadata"]["uid"])
    assert await schema.drop_schema(ctx, None, leaving) is SchemaDisposition.RELEASED


def stub(monkeypatch: pytest.MonkeyPatch, owner: object, name: str, result: object = None) -> AsyncMock:
    mock = AsyncMock(return_value=result)
    monkeypatch.setattr(owner, name, mock)
    return mock


def without_plane(ctx: DatabaseContext) -> DatabaseContext:
    return replace(ctx, inputs=ctx.inputs.model_copy(update={"plane": None}))


@pytest.mark.parametrize(
    ("fate", "state", "settled", "frees_name", "adds_key"),
    [
        (SchemaDisposition.UNKEYED, "", [SchemaDisposition.RELEASED], True, False),
        (SchemaDisposition.UNKEYED, "users left", [SchemaDisposition.KEPT], False, True),
        (SchemaDisposition.UNKEYED, "Database left", [], False, False),
        (SchemaDisposition.UNKEYED, "Database left, unconfirmed", [SchemaDisposition.KEPT], False, False),
        (SchemaDisposition.UNKEYED, "Database left, users left, no plane", [SchemaDisposition.KEPT], False, False),
        (SchemaDisposition.KEPT, "unconfirmed", [SchemaDisposition.KEPT], False, False),
        (SchemaDisposition.RELEASED, "users left", [SchemaDisposition.RELEASED], False, False),
    ],
)
@clock.virtual
async def test_name_of_a_schema_without_a_key_stays_claimed_while_access_may_be_left(
    monkeypatch: pytest.MonkeyPatch,
    fate: SchemaDisposition,
    state: str,
    settled: list[SchemaDisposition],
    frees_name: bool,
    adds_key: bool,
) -> None:
    settle, free, add_key = (
        stub(monkeypatch, data, name) for name in ("release_or_retain_claims", "_release_schema_name", "add_key")
    )
    ctx = database_context()
    leaving = replace(await schema.find_schema(ctx, ctx.management, seen()), disposition=fate)
    if "users left" in state:
        await unrevoked.start_wait(ctx, None)
    if "no plane" in state:
        ctx = without_plane(ctx)
    removing = RemovalDecision(remaining=("Database",) if "Database left" in state else ())
    projection = SimpleNamespace(drive=AsyncMock(return_value=removing))
    await data._remove_schema(ctx, None, leaving, projection, is_confirmed="unconfirmed" not in state)
    assert [call.args[-1] for call in settle.await_args_list] == settled
    assert (free.called, add_key.called) == (frees_name, adds_key)


@clock.virtual
async def test_schema_that_is_kept_for_lack_of_openbao_is_not_journaled(monkeypatch: pytest.MonkeyPatch) -> None:
    ctx, once = database_context(), stub(monkeypatch, DatabaseContext, "once", SchemaDisposition.KEPT.name)
    await put(ctx, manifests.mariadb(ctx.order))
    leaving = replace(await schema.find_schema(ctx, ctx.management, seen()), disposition=SchemaDisposition.DROP)
    await data._drop(ctx, None, leaving)
    once.assert_not_awaited()


def served_context() -> DatabaseContext:
    return database_context(status={"roleName": database_context().role_name})


@clock.virtual
async def test_locked_users_are_spared_without_the_plane_or_the_claim(monkeypatch: pytest.MonkeyPatch) -> None:
    ctx, locate = served_context(), stub(monkeypatch, data, "locate_openbao")
    await put(ctx, manifests.mariadb(ctx.order))
    leaving = await schema.find_schema(ctx, ctx.management, seen())
    await claims.claim(ctx.management, "openstack", leaving.claim_name, "another", {})
    await data._release_schema_name(ctx, leaving)
    await data._release_schema_name(without_plane(ctx), leaving)
    locate.assert_not_awaited()


@pytest.mark.parametrize("is_deleted", [False, True])
@clock.virtual
async def test_users_and_connections_go_with_a_server_that_is_being_deleted(is_deleted: bool) -> None:
    ctx = served_context()
    body = {**manifests.mariadb(ctx.order), "spec": {"replicas": 3, "galera": {"enabled": True}}}
    server = await put(ctx, body, finalizers=["example.com/hold"])
    if is_deleted:
        await ctx.management.delete(MARIADB, "openstack", "mariadb", server["metadata"]["uid"])
    assert await common.may_have_users(ctx, None) is not is_deleted
    assert (await ReplicatedServers.read(ctx)).has_replicas is not is_deleted


@pytest.mark.parametrize("missing", ["", "role", "server"])
@clock.virtual
async def test_without_the_plane_users_are_locked_only_if_role_and_server_are_known(
    monkeypatch: pytest.MonkeyPatch, missing: str
) -> None:
    ctx = database_context() if missing == "role" else served_context()
    stub(monkeypatch, access, "_revoke_leases", True)
    stub(monkeypatch, access, "mariadb_name", "" if missing == "server" else "mariadb")
    monkeypatch.setattr(access, "open_session", lambda *_: nullcontext())
    confirm = stub(monkeypatch, access, "confirm_revoked")
    await access._revoke_without_plane(without_plane(ctx), ctx.openbao_address)
    assert confirm.called is (not missing)


@pytest.mark.parametrize("name", ["", "shop"])
@clock.virtual
async def test_connections_to_another_orders_schema_are_not_awaited(monkeypatch: pytest.MonkeyPatch, name: str) -> None:
    ctx = without_plane(served_context())
    stub(monkeypatch, replicas, "locate_openbao")
    stub(monkeypatch, replicas, "own_users", SimpleNamespace(schema=name))
    leaving = SimpleNamespace(servers=SimpleNamespace(has_replicas=True), namespace="openstack")
    assert (await replicas._close_connections(ctx, leaving))["is_complete"] is (not name)


@pytest.mark.parametrize("is_revoked", [False, True])
@clock.virtual
async def test_late_removal_skips_openbao_unless_it_has_revoked(
    monkeypatch: pytest.MonkeyPatch, is_revoked: bool
) -> None:
    monkeypatch.setattr(common, "is_last_attempt", lambda: False)
    ctx = replace(without_plane(database_context()), journal=SimpleNamespace(result=lambda _: is_revoked))
    assert common.must_skip_openbao(replace(ctx, guard=SimpleNamespace(seconds_left=0.0))) is not is_revoked


@pytest.mark.parametrize("trace", ["", "role", "Database"])
@clock.virtual
async def test_order_without_a_claim_creates_a_schema_only_if_it_has_made_nothing(trace: str) -> None:
    ctx = served_context() if trace == "role" else database_context()
    found = seen(live(manifests.database(ctx.order))) if trace == "Database" else seen()
    session = session_with(AsyncMock(return_value=True))
    assert await provision._claim_schema(ctx, found, session, has_role=False) is None
    assert session.run.called is (not trace)


@pytest.mark.parametrize("is_new", [False, True])
@clock.virtual
async def test_only_a_new_order_ends_the_access_that_is_left_on_its_name(
    monkeypatch: pytest.MonkeyPatch, is_new: bool
) -> None:
    ctx = database_context() if is_new else served_context()
    stub(monkeypatch, checks, "record_loss_if_missing")
    close = stub(monkeypatch, ReplicatedServers, "close_leftovers")
    labels = {manifests.SCHEMA_KEY: "key"}
    await claims.claim(ctx.management, "openstack", manifests.claim(ctx.order), ctx.inputs.ref.workflow_id, labels)
    session = session_with(AsyncMock(side_effect=[False, True, True]))
    await provision._claim_schema(ctx, seen(), session, has_role=False)
    assert (close.called, session.revoke.called) == (is_new, is_new)


@clock.virtual
async def test_missing_crd_does_not_prove_that_a_database_has_no_users() -> None:
    ctx = database_context()
    ctx.management.lacks.add(VAULT_DYNAMIC_SECRET)
    with pytest.raises(NotServed):
        await common.may_have_users(ctx, None)
    with pytest.raises(NotServed):
        await common.locate_openbao(ctx)
    assert not common.optional_kinds(ctx)


@clock.virtual
async def test_revocation_is_skipped_only_without_a_plane_and_without_time() -> None:
    ctx = replace(database_context(), journal=SimpleNamespace(result=lambda _name: None))
    without_plane = replace(ctx, inputs=ctx.inputs.model_copy(update={"plane": None}))
    assert common.must_skip_openbao(replace(without_plane, guard=SimpleNamespace(seconds_left=0)))
    assert not common.must_skip_openbao(replace(without_plane, guard=SimpleNamespace(seconds_left=600)))
    assert not common.must_skip_openbao(replace(ctx, guard=SimpleNamespace(seconds_left=0)))
