"""A removal does not count as finished while access may be left."""

from __future__ import annotations

from dataclasses import replace
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest

from activities.clients.errors import NotServed
from activities.kinds.mariadbdatabase.removal import common
from activities.kinds.rabbitmqvhost import broker
from activities.kinds.rabbitmqvhost.removal import end_users
from activities.step import removal
from tests.support import clock
from tests.unit.activities.guards.steps import context
from tests.unit.activities.guards.test_databases import database_context
from workflows.api.kinds import KORC_PROJECT, RABBITMQ_VHOST, VAULT_DYNAMIC_SECRET
from workflows.declaration.steps import Delete
from workflows.keystone.declared import PROJECTS
from workflows.rabbitmqvhost.bus import Answers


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
    assert common.must_hurry(without_plane, SimpleNamespace(left=0))
    assert not common.must_hurry(without_plane, SimpleNamespace(left=600))
    assert not common.must_hurry(ctx, SimpleNamespace(left=0))


@clock.virtual
async def test_missing_crd_blocks_a_deletion_only_while_the_plane_exists() -> None:
    ctx = context()
    ctx.management.lacks.add(KORC_PROJECT)
    stage = Delete((PROJECTS,))
    with pytest.raises(NotServed):
        await removal._delete(ctx, stage, {})
    without_plane = replace(ctx, inputs=ctx.inputs.model_copy(update={"plane": None}))
    assert not (await removal._delete(without_plane, stage, {})).left


def answer(monkeypatch: pytest.MonkeyPatch, answers: Answers, *, lacks_replica: bool) -> None:
    bus = SimpleNamespace(unavailable="", lacks_replica=lacks_replica)
    rabbit = SimpleNamespace(bus=bus, ask=AsyncMock(return_value=answers))
    monkeypatch.setattr(broker, "find", AsyncMock(return_value=rabbit))


@clock.virtual
async def test_users_of_an_untagged_vhost_are_gone_only_once_all_replicas_are_ready(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    for lacks_replica in (True, False):
        answer(monkeypatch, Answers(tags=frozenset()), lacks_replica=lacks_replica)
        removing = await end_users(context(RABBITMQ_VHOST, status={"vhost": "shop"}), drops_vhost=False)
        assert bool(removing.left) is lacks_replica


@clock.virtual
async def test_remaining_broker_user_blocks_the_removal_although_all_replicas_are_ready(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    answer(monkeypatch, Answers(tags=frozenset(), permitted=frozenset({1})), lacks_replica=False)
    ctx = replace(context(RABBITMQ_VHOST, status={"vhost": "shop"}), guard=None)
    assert (await end_users(ctx, drops_vhost=False)).left
