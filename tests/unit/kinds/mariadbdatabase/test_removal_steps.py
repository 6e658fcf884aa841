"""The removal of a MariaDBDatabase drops only its own schema, and changes only its own claim."""

import asyncio
from contextlib import nullcontext, suppress
from dataclasses import replace
from types import SimpleNamespace
from typing import Any
from unittest.mock import AsyncMock

import pytest

from activities.api.kubernetes.kinds import MARIADB_DATABASE, SECRET
from activities.api.planes.openbao import CLIENT
from activities.api.steps.decision import reference
from activities.clients.errors import OpenBaoError
from activities.engine import claims
from activities.kinds.mariadbdatabase import manifests
from activities.kinds.mariadbdatabase.removal import SchemaDisposition, SchemaProgress
from activities.kinds.mariadbdatabase.sql import DatabaseUsers, SchemaName
from activities.kinds.mariadbdatabase.steps import evidence, provision, revocation, schema
from activities.kinds.mariadbdatabase.steps.context import DatabaseContext, reissuing_untrusted_certificate
from activities.kinds.mariadbdatabase.steps.record import TeardownRecord, delete_record, save_record
from tests.support import clock
from tests.support.decisions.databases import plane
from tests.support.decisions.objects import seen
from tests.support.steps.contexts import context, has_written, put, with_order, writes_only_under_guard
from tests.support.steps.databases import database_context, deleted_schema, issue_certificate, session_with
from tests.support.things import NOW


async def drop(fate: SchemaDisposition, *results: object, had_children: bool = True, had_role: bool = False) -> Any:
    """Drops the schema on a server that gives these results to the SQL scripts, and expects no further script."""
    session = session_with(AsyncMock(side_effect=results))
    ctx = replace(database_context(), openbao=SimpleNamespace(session=lambda *_: nullcontext(session)))
    await put(ctx, manifests.mariadb(ctx.order))
    issue_certificate(ctx)
    if had_role:
        await save_record(ctx, TeardownRecord())
    outcome = await schema.drop_schema(ctx, deleted_schema(ctx, fate, had_children=had_children), is_revoked=True)
    assert session.run.await_count == len(results)
    return outcome


def not_onboarded() -> OpenBaoError:
    return OpenBaoError("the connection allows no such role", 500, closed=True)


@clock.virtual
async def test_schema_without_the_key_is_dropped_only_if_the_order_had_it_and_asks_for_the_deletion() -> None:
    assert await drop(SchemaDisposition.DROP, False, False) is SchemaProgress.DROPPED
    assert await drop(SchemaDisposition.DROP, False, had_children=False) is SchemaProgress.DROPPED
    assert await drop(SchemaDisposition.DROP_IF_EMPTY, False, False) is SchemaProgress.DROPPED
    assert await drop(SchemaDisposition.DROP_IF_EMPTY, False, True) is SchemaProgress.NOT_DROPPED


@clock.virtual
async def test_locked_users_are_dropped_after_a_schema_that_was_in_use() -> None:
    assert await drop(SchemaDisposition.DROP, True, True) is SchemaProgress.DROPPED
    assert await drop(SchemaDisposition.DROP_IF_EMPTY, True, had_children=False) is SchemaProgress.DROPPED
    with pytest.raises(OpenBaoError):
        await drop(SchemaDisposition.DROP, True, OpenBaoError("sealed", 503))


@clock.virtual
async def test_failed_drop_is_skipped_only_if_no_schema_can_have_been_created() -> None:
    assert await drop(SchemaDisposition.DROP, not_onboarded()) is SchemaProgress.NOT_DROPPED
    with pytest.raises(OpenBaoError):
        await drop(SchemaDisposition.DROP, not_onboarded(), had_role=True)
    with pytest.raises(OpenBaoError):
        await drop(SchemaDisposition.DROP, OpenBaoError("sealed", 503))


@clock.virtual
async def test_revocation_stays_unconfirmed_only_if_openbao_permits_no_check() -> None:
    async def confirm(error: OpenBaoError) -> revocation.RevocationResult:
        session = session_with(AsyncMock(side_effect=error))
        return await revocation.confirm_revoked(database_context(), session, DatabaseUsers("shop", b"ann", "openstack"))

    assert await confirm(not_onboarded()) is revocation.RevocationResult.UNCONFIRMED
    with pytest.raises(OpenBaoError):
        await confirm(OpenBaoError("sealed", 503))


@clock.virtual
async def test_no_user_is_locked_by_a_schema_name_that_is_no_identifier() -> None:
    ctx = database_context()
    own = await evidence.own_users(ctx, SchemaName.parse("shop-%"), "openstack")
    session = session_with(AsyncMock(side_effect=[False, False]))
    assert await revocation.confirm_revoked(ctx, session, own) is revocation.RevocationResult.CONFIRMED
    assert (
        await revocation.confirm_revoked(ctx, session, replace(own, delivered_user=b"ann"))
        is revocation.RevocationResult.LOGINS_LEFT
    )


@clock.virtual
async def test_another_orders_claim_is_not_changed() -> None:
    ctx = database_context()
    await claims.claim(ctx.management, "openstack", "claim", "another order", dict.fromkeys(ctx.marks.labels, "other"))
    assert not await has_written(ctx, schema.add_key(ctx, "claim"))
    assert not await has_written(ctx, schema.keep_name(ctx, "claim", "books", is_used=True))
    assert not await has_written(ctx, schema.release_name(ctx, "claim"))


@clock.virtual
async def test_claim_and_record_are_written_only_under_the_guard() -> None:
    async def save(ctx: DatabaseContext, record: TeardownRecord) -> None:
        ctx.forget_reads()
        await save_record(ctx, record)

    ctx = database_context()
    await writes_only_under_guard(ctx, lambda ctx: schema.keep_name(ctx, "claim", "books", is_used=True))
    await writes_only_under_guard(ctx, lambda ctx: schema.claim_without_key(ctx, "unkeyed"))
    await writes_only_under_guard(ctx, lambda ctx: schema.add_key(ctx, "unkeyed"))
    await writes_only_under_guard(ctx, lambda ctx: save(ctx, TeardownRecord(missing_since=NOW)))
    await writes_only_under_guard(ctx, lambda ctx: save(ctx, TeardownRecord()))
    await writes_only_under_guard(ctx, delete_record)


@clock.virtual
async def test_client_certificate_is_deleted_only_if_it_is_untrusted_and_cert_manager_will_replace_it() -> None:
    async def fail(ctx: DatabaseContext, *, untrusted: bool = True) -> None:
        with suppress(OpenBaoError):
            async with reissuing_untrusted_certificate(ctx):
                raise OpenBaoError("handshake failed", untrusted=untrusted)

    issued, manual = database_context(), database_context()
    await put(issued, reference(SECRET, "openstack", CLIENT), annotations={"cert-manager.io/certificate-name": CLIENT})
    await put(manual, reference(SECRET, "openstack", CLIENT))
    assert not await has_written(issued, fail(issued))
    await asyncio.sleep(3600)
    assert not await has_written(manual, fail(manual))
    assert not await has_written(issued, fail(issued, untrusted=False))
    assert not await has_written(issued, fail(replace(issued, guard=None)))
    await writes_only_under_guard(issued, fail)


@pytest.mark.parametrize("obstacle", ["", "another holder", "no key", "foreign schema", "paused"])
@clock.virtual
async def test_dropped_schema_is_created_again_only_under_the_orders_own_keyed_claim(obstacle: str) -> None:
    async def check(ctx: DatabaseContext) -> None:
        session.run = session.query = AsyncMock(side_effect=[False, obstacle != "foreign schema", True])
        await provision.check_user_and_schema(ctx, seen(), session, b"ann")

    ctx, session = with_order(database_context(), paused="paused" if obstacle == "paused" else ""), SimpleNamespace()
    holder = "another" if obstacle == "another holder" else ctx.inputs.ref.workflow_id
    labels = {} if obstacle == "no key" else {manifests.SCHEMA_KEY: "key"}
    await claims.claim(ctx.management, "openstack", manifests.claim(ctx.order), holder, labels)
    await (check(ctx) if obstacle else writes_only_under_guard(ctx, check))
    assert (session.run.await_count == 3) is (not obstacle)


@clock.virtual
async def test_user_that_has_lost_its_access_is_reported() -> None:
    ctx = database_context(status={"credentialsRefreshedAt": ""})
    assert (
        await provision.check_user_and_schema(ctx, seen(), session_with(AsyncMock(return_value=False)), b"ann")
    ).dropped_user


@clock.virtual
async def test_users_that_a_revocation_has_missed_are_locked() -> None:
    session = session_with(AsyncMock(side_effect=[False, True, True, True]))
    end = await revocation.confirm_revoked(database_context(), session, DatabaseUsers("shop", b"ann", "openstack"))
    assert (end, session.run.await_count) == (revocation.RevocationResult.CONFIRMED, 4)


@clock.virtual
async def test_users_of_a_schema_that_another_order_claims_in_keystones_namespace_are_spared() -> None:
    ctx = DatabaseContext.from_context(
        context(MARIADB_DATABASE, over=plane(services={"keystone": {"namespace": {"name": "identity"}}}))
    )
    assert ctx.plane.keystone_namespace == "identity"
    await claims.claim(ctx.management, "openstack", manifests.claim(ctx.order), "another", {})
    assert not (await evidence.own_users(ctx, ctx.order.sql_name, "identity")).schema
