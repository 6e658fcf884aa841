"""Performs a step's writes on an API server in memory."""

from typing import Any

from activities.api.children.removal import RemovalDecision
from activities.api.kubernetes.kinds import KEYSTONE_SERVICE, KORC_PROJECT, PUSH_SECRET
from activities.api.steps.decision import Body, Write
from activities.engine.context import StepContext
from activities.keystone.children import lifecycle
from activities.kinds.keystoneservice.steps.context import ServiceContext
from tests.support.decisions.objects import CHILDREN
from tests.support.steps.contexts import context, put

PROJECT = lifecycle.managed_manifest(CHILDREN, KORC_PROJECT, "project", {"name": "atlas"})
PUSH = {**CHILDREN.child(PUSH_SECRET, "backup"), "spec": {"deletionPolicy": "Delete"}}


def once(*planned: Write) -> Any:
    """A decision that requests these writes in its first round."""
    rounds = iter([planned])
    return lambda _seen: RemovalDecision(writes=next(rounds, ()))


async def perform(ctx: StepContext, *planned: Write) -> None:
    async with await ctx.projection() as projection:
        await projection.get(PROJECT)
        await projection.drive(once(*planned))


async def put_deleting(ctx: StepContext, body: Body) -> None:
    meta = (await put(ctx, body, finalizers=["example.org/hold"]))["metadata"]
    await ctx.management.delete(body["kind"], meta.get("namespace"), meta["name"], meta["uid"])


def service_context(status: Body | None = None, **account: Any) -> ServiceContext:
    return ServiceContext.from_context(
        context(KEYSTONE_SERVICE, status={"account": status}, account={"project": {"name": "atlas"}, **account})
    )
