"""Builds a step's context on an empty API server in memory."""

from collections.abc import Awaitable, Callable
from dataclasses import replace
from types import SimpleNamespace
from typing import Any
from unittest.mock import AsyncMock

import pytest

from activities.api.kubernetes.kinds import KEYSTONE_PROJECT, Kind
from activities.api.steps.decision import Body, ObjectKey
from activities.clients.kube.clusters import Clusters
from activities.engine.context import StepContext
from activities.engine.errors import StepObsolete
from tests.support.decisions.objects import ORDER, inputs
from tests.support.fakes.apiserver import FakeApiServer
from tests.support.registry import REGISTRY


def context(kind: Kind = KEYSTONE_PROJECT, **order: Any) -> StepContext:
    """Its write guard permits every write. `inputs` describes the arguments."""
    server = FakeApiServer()
    given = inputs(**order).model_copy(update={"ref": ORDER.model_copy(update={"kind": kind.kind})})
    guard = SimpleNamespace(check=AsyncMock(), check_order=AsyncMock(), seconds_left=15.0, is_cutoff=False)
    return StepContext(REGISTRY[kind.kind], given, Clusters(server, "clusters"), server, None, None, None, guard)


def with_order(ctx: StepContext, **fields: Any) -> StepContext:
    return replace(ctx, inputs=ctx.inputs.model_copy(update={"order": ctx.inputs.order.model_copy(update=fields)}))


async def put(ctx: StepContext, body: Body, **meta: Any) -> Body:
    """Creates the object, with further metadata."""
    return await ctx.management.create(body["kind"], {**body, "metadata": {**body["metadata"], **meta}})


async def get(ctx: StepContext, body: Body) -> Body | None:
    return await ctx.management.get(*ObjectKey.of(body))


async def has_written(ctx: StepContext, work: Awaitable[object]) -> bool:
    before = ctx.management.version
    await work
    return ctx.management.version != before


async def writes_only_under_guard(ctx: StepContext, work: Callable[[StepContext], Awaitable[object]]) -> None:
    """Checks that `work` writes nothing for an obsolete step, and then lets it write."""
    before = ctx.management.version
    obsolete = AsyncMock(side_effect=StepObsolete("obsolete"))
    with pytest.raises(StepObsolete):
        await work(replace(ctx, guard=SimpleNamespace(check=obsolete, check_order=obsolete, seconds_left=15.0)))
    assert ctx.management.version == before
    assert await has_written(ctx, work(ctx))
