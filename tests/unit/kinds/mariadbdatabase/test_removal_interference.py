"""The removal of a MariaDBDatabase ends all access, also without its ControlPlane or its server."""

from contextlib import nullcontext
from dataclasses import replace
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest

from activities.api.children.removal import RemovalDecision
from activities.api.kubernetes.kinds import MARIADB, SECRET, VAULT_DYNAMIC_SECRET
from activities.api.steps.decision import reference
from activities.clients.errors import NotServed
from activities.engine import claims
from activities.engine.errors import StepObsolete
from activities.kinds.mariadbdatabase import manifests, teardown
from activities.kinds.mariadbdatabase.removal import SchemaDisposition, SchemaProgress
from activities.kinds.mariadbdatabase.steps import provision, schema
from activities.kinds.mariadbdatabase.steps.context import DatabaseContext
from activities.kinds.mariadbdatabase.steps.evidence import possible_users, update_record
from activities.kinds.mariadbdatabase.steps.openbao import usable_openbao
from activities.kinds.mariadbdatabase.steps.record import TeardownRecord, save_record
from activities.kinds.mariadbdatabase.steps.replicas import ReplicatedServers
from tests.support import clock
from tests.support.decisions.objects import live, seen
from tests.support.steps.contexts import has_written, put, writes_only_under_guard
from tests.support.steps.databases import database_context, deleted_schema, issue_certificate, session_with
from tests.support.things import NOW
from tests.support.world import run_attempt


@clock.virtual
async def test_secret_that_has_lost_its_owner_is_deleted_only_under_the_guard() -> None:
    ctx = database_context()
    await put(ctx, reference(SECRET, "openstack", manifests.credentials_name(ctx.inputs.ref)), labels=ctx.marks.labels)
    await writes_only_under_guard(ctx, teardown._delete_unowned_secret)


@clock.virtual
async def test_secret_with_an_owner_is_left_to_the_garbage_collector() -> None:
    ctx = database_context()
    owner = await put(ctx, reference(SECRET, "openstack", "owner"))
    owners = [{"apiVersion": "v1", "kind": "Secret", "name": "owner", "uid": owner["metadata"]["uid"]}]
    secret = reference(SECRET, "openstack", manifests.credentials_name(ctx.inputs.ref))
    await put(ctx, secret, labels=ctx.marks.labels, ownerReferences=owners)
    assert not await has_written(ctx, teardown._delete_unowned_secret(ctx))


@clock.virtual
async def test_step_that_becomes_obsolete_after_it_records_a_loss_creates_no_schema() -> None:
    ctx = database_context()
    labels = {manifests.SCHEMA_KEY: "key"}
    await claims.claim(ctx.management, "openstack", manifests.claim(ctx.order), ctx.inputs.ref.workflow_id, labels)
    ctx.guard.check.side_effect = [None, StepObsolete("obsolete")]
    session = session_with(AsyncMock(side_effect=[False, True, True]))
    with pytest.raises(StepObsolete):
        await provision.check_user_and_schema(ctx, seen(), session, b"ann")
    assert session.run.await_count == 2


@pytest.mark.parametrize("is_recorded", [False, True])
@clock.virtual
async def test_only_the_record_shows_that_the_order_had_children_that_are_now_gone(is_recorded: bool) -> None:
    ctx = database_context(status={"databaseName": "shop", "roleName": "role"})
    await save_record(ctx, TeardownRecord(children_of=ctx.inputs.order.uid if is_recorded else "an earlier order"))
    assert (await schema.find_schema(ctx, has_database=False)).had_children is is_recorded


@clock.virtual
async def test_order_without_role_children_or_claim_has_no_record_and_no_schema() -> None:
    ctx = served_context()
    assert not await has_written(ctx, update_record(ctx))
    assert (await schema.find_schema(ctx, has_database=False)).name is None


@clock.virtual
async def test_schema_is_released_with_a_server_that_is_being_deleted() -> None:
    ctx = database_context()
    deleted = deleted_schema(ctx, SchemaDisposition.DROP)
    server = await put(ctx, manifests.mariadb(ctx.order), finalizers=["example.com/hold"])
    assert await schema.drop_schema(ctx, deleted, is_revoked=False) is SchemaProgress.NOT_DROPPED
    await ctx.management.delete(MARIADB, "openstack", "mariadb", server["metadata"]["uid"])
    ctx.forget_reads()
    assert await schema.drop_schema(ctx, deleted, is_revoked=False) is SchemaProgress.DROPPED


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
    keep, release, free, add_key = (
        stub(monkeypatch, schema, name) for name in ("keep_name", "release_name", "drop_locked_users", "add_key")
    )
    ctx = database_context()
    if "users left" in state:
        await save_record(ctx, TeardownRecord(missing_since=NOW))
    if "no plane" in state:
        ctx = without_plane(ctx)
    removing = RemovalDecision(remaining=("Database",) if "Database left" in state else ())
    projection = SimpleNamespace(drive=AsyncMock(return_value=removing))
    is_confirmed = "unconfirmed" not in state
    await teardown._remove(ctx, deleted_schema(ctx, fate), projection, is_revoked=False, is_confirmed=is_confirmed)
    assert [SchemaDisposition.KEPT] * keep.await_count + [SchemaDisposition.RELEASED] * release.await_count == settled
    assert (free.called, add_key.called) == (frees_name, adds_key)


def served_context() -> DatabaseContext:
    return database_context(status={"roleName": database_context().role_name})


async def recorded_context(*, has_server: bool = True) -> DatabaseContext:
    """The context of a teardown that has recorded its schema, and can log in to OpenBao."""
    openbao = SimpleNamespace(session=lambda *_: nullcontext(session_with(AsyncMock(return_value=True))))
    ctx = replace(served_context(), openbao=openbao)
    issue_certificate(ctx)
    await update_record(ctx, granted=ctx.order.sql_name)
    if has_server:
        await put(ctx, manifests.mariadb(ctx.order))
    return ctx


@pytest.mark.parametrize("obstacle", ["", "no plane", "another claim"])
@clock.virtual
async def test_locked_users_are_spared_without_the_plane_or_the_claim(
    monkeypatch: pytest.MonkeyPatch, obstacle: str
) -> None:
    ctx, clean_up = await recorded_context(), stub(monkeypatch, schema, "_clean_up")
    if obstacle == "another claim":
        await claims.claim(ctx.management, "openstack", manifests.claim(ctx.order), "another", {})
    deleted = deleted_schema(ctx, SchemaDisposition.UNKEYED)
    await schema.drop_locked_users(without_plane(ctx) if obstacle == "no plane" else ctx, deleted)
    assert clean_up.called is (not obstacle)


@pytest.mark.parametrize("is_deleted", [False, True])
@clock.virtual
async def test_users_and_connections_go_with_a_server_that_is_being_deleted(is_deleted: bool) -> None:
    ctx = await recorded_context(has_server=False)
    body = {**manifests.mariadb(ctx.order), "spec": {"replicas": 3, "galera": {"enabled": True}}}
    server = await put(ctx, body, finalizers=["example.com/hold"])
    if is_deleted:
        await ctx.management.delete(MARIADB, "openstack", "mariadb", server["metadata"]["uid"])
    assert (await possible_users(ctx) is None) is is_deleted
    assert (await ReplicatedServers.read(ctx)).has_replicas is not is_deleted


@pytest.mark.parametrize("missing", ["", "role", "server"])
@clock.virtual
async def test_without_the_plane_users_are_locked_only_if_role_and_server_are_known(
    monkeypatch: pytest.MonkeyPatch, missing: str
) -> None:
    ctx = served_context() if missing == "role" else await recorded_context(has_server=missing != "server")
    confirm = stub(monkeypatch, teardown, "confirm_revoked")
    await run_attempt(1, teardown._confirm_revocation, without_plane(ctx))
    assert confirm.called is (not missing)


@pytest.mark.parametrize("is_taken", [False, True])
@clock.virtual
async def test_connections_to_another_orders_schema_are_not_awaited(is_taken: bool) -> None:
    ctx = await recorded_context()
    if is_taken:
        await claims.claim(ctx.management, "openstack", manifests.claim(ctx.order), "another", {})
    servers = SimpleNamespace(has_replicas=True, confirm=AsyncMock(return_value={}))
    await run_attempt(1, teardown._confirm_on_all_servers, without_plane(ctx), servers)
    assert servers.confirm.called is not is_taken


@pytest.mark.parametrize("trace", ["", "role", "Database"])
@clock.virtual
async def test_order_creates_a_schema_only_if_its_claim_has_a_key(trace: str) -> None:
    ctx = served_context() if trace == "role" else database_context()
    found = seen(live(manifests.database(ctx.order))) if trace == "Database" else seen()
    if trace != "Database":
        labels = {} if trace else {manifests.SCHEMA_KEY: "key"}
        await claims.claim(ctx.management, "openstack", manifests.claim(ctx.order), ctx.inputs.ref.workflow_id, labels)
    session = session_with(AsyncMock(return_value=True))
    assert await provision._claim_schema(ctx, found, session, has_role=False) is None
    assert session.run.called is (not trace)


@clock.virtual
async def test_order_whose_new_claim_has_vanished_gets_no_role() -> None:
    refusal = await provision._claim_schema(database_context(), seen(), session_with(AsyncMock()), has_role=False)
    assert not refusal.verdict.status


@pytest.mark.parametrize("is_new", [False, True])
@clock.virtual
async def test_only_a_new_order_ends_the_access_that_is_left_on_its_name(
    monkeypatch: pytest.MonkeyPatch, is_new: bool
) -> None:
    ctx = database_context() if is_new else served_context()
    stub(monkeypatch, provision, "record_loss_if_missing")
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
        await update_record(ctx)
    issue_certificate(ctx)
    with pytest.raises(NotServed):
        async with usable_openbao(ctx):
            pass
    assert not ctx.optional_kinds
