"""Reads the order's children, and drives a decision that also depends on the broker's answers."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import partial
from typing import TypeVar

from activities.clients import rabbitmq
from activities.clients.kube.cluster import Object
from activities.delivery import passwords
from activities.delivery.backup import with_values
from activities.projection.projection import Decided, Projection
from activities.step.context import StepContext
from workflows.api.controlplane import ControlPlane
from workflows.api.kinds import BROKER_USER, BROKER_VHOST, SECRET
from workflows.api.meta import Meta
from workflows.children.manifests import Manifests, generation
from workflows.rabbitmqvhost import bus, topology
from workflows.rabbitmqvhost.bus import Answers
from workflows.rabbitmqvhost.topology import Topology
from workflows.reconcile.observed import Key, Seen

D = TypeVar("D", bound=Decided)

_MOST_ROUNDS = 8
_PAUSE_SECONDS = 0.4
"""The operator reports nothing when it has declared a child again, so the next login follows after a pause."""


class _Outdated(Exception):
    """A User or the Vhost has gone since the broker was asked."""


async def projection_of(ctx: StepContext) -> Projection:
    """A view that gives each new Secret its user's name and a password."""
    return await ctx.projection(fill=partial(_with_login, Topology(_manifests(ctx), "")))


async def read(ctx: StepContext, projection: Projection) -> Topology:
    """Reads the children. They cannot move, so the cluster that they name takes precedence over the plane's."""
    children = _manifests(ctx)
    await projection.list(children.plane.namespace, (*topology.KINDS, SECRET), contents=True)
    for child in projection.seen.children.values():
        if child.kind in topology.KINDS and ctx.marks.sweeps(child.kind, child.metadata):
            return Topology(children, topology.cluster_of(child))
    return Topology(children, bus.cluster_name(ctx.inputs.plane))


async def converge(
    ctx: StepContext,
    projection: Projection,
    ask: Callable[[], Awaitable[Answers]],
    decide: Callable[[Answers, Seen], D],
) -> D:
    """Asks the broker, decides and writes, and repeats that while the children change."""
    changed = False
    for _ in range(_MOST_ROUNDS):
        before, answers = projection.seen.children, await ask()
        known = set(before)
        with suppress(_Outdated):
            decision = await projection.drive(partial(_unless_outdated, known, partial(decide, answers)))
            is_repairing = changed and answers.refused
            changed = projection.seen.children != before
            if ctx.guard is None or not (changed or is_repairing) or ctx.guard.left < rabbitmq.SECONDS:
                return decision
            await asyncio.sleep(_PAUSE_SECONDS if answers.refused else 0)
    return decide(await ask(), projection.seen)


def _unless_outdated(known: set[Key], decide: Callable[[Seen], D], seen: Seen) -> D:
    """With earlier answers, a user that has just been deleted would look like a stray, and be made again."""
    if any(key.kind in (BROKER_USER, BROKER_VHOST) for key in known - seen.children.keys()):
        raise _Outdated
    known.update(seen.children)
    return decide(seen)


def _manifests(ctx: StepContext) -> Manifests:
    """Also without the plane, because the topology operator can still delete the children."""
    absent = ControlPlane(metadata=Meta(name="", namespace=ctx.inputs.order.plane_namespace))
    return Manifests(ctx.marks, ctx.inputs.plane or absent)


def _with_login(made: Topology, body: Object) -> Object:
    if body["kind"] != SECRET:
        return body
    number = generation(body["metadata"]["name"].rpartition("-v")[2])
    return with_values(body, {"username": made.user_name(number), "password": passwords.new()})
