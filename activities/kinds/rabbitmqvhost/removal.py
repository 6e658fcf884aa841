"""The stages that remove a RabbitMQVhost from its broker."""

from __future__ import annotations

import logging
from collections.abc import Callable
from functools import partial

from activities.kinds.rabbitmqvhost import broker, children
from activities.kinds.rabbitmqvhost.broker import NoBroker
from activities.projection.projection import Projection
from activities.step.context import StepContext
from activities.step.functions import implements
from workflows.api.orders.rabbitmqvhost import RabbitMQVhostSpec
from workflows.children.removal import Removing, decide_removal
from workflows.rabbitmqvhost import kind, reasons, removal
from workflows.rabbitmqvhost.bus import Answers
from workflows.rabbitmqvhost.topology import KINDS, PERMISSIONS, USERS, Topology
from workflows.reconcile.observed import Seen
from workflows.reconcile.verdict import not_ready

_log = logging.getLogger(__name__)

_Decide = Callable[[Topology, Answers | None, Seen], Removing]
"""The answers are None if the plane or the RabbitmqCluster is gone."""


@implements(kind.REMOVE_USERS)
async def remove_users(ctx: StepContext) -> Removing:
    def decide(topology: Topology, answers: Answers | None, seen: Seen) -> Removing:
        if answers is None:
            return decide_removal((PERMISSIONS, USERS), ctx.marks, ctx.inputs.plane, seen)
        return removal.decide_users(topology, (), answers, seen)

    return await _remove(ctx, decide)


@implements(kind.REMOVE_VHOST)
async def remove_vhost(ctx: StepContext) -> Removing:
    order = ctx.inputs.order
    drop = RabbitMQVhostSpec.model_validate(order.spec).deletion_policy == "Delete"
    return await _remove(ctx, partial(removal.decide_vhost, drop=drop, served=bool(order.status.get("vhost"))))


async def _remove(ctx: StepContext, decide: _Decide) -> Removing:
    """Runs one stage of the removal with the broker's answers, and waits while the broker does not answer.

    If the plane or the RabbitmqCluster is gone, waiting would never end, so the children are deleted without answers.
    """
    async with await children.projection_of(ctx) as projection:
        topology = await children.read(ctx, projection)
        if _never_reached_broker(ctx, projection.seen):
            return Removing()
        try:
            rabbit = await broker.find(ctx.management, ctx.inputs.order.plane_namespace, topology.cluster)
        except NoBroker as error:
            if error.gone or ctx.plane_is_gone:
                return await _remove_unchecked(ctx, projection, topology, decide)
            return _waiting(str(error))
        if ctx.plane_is_gone:
            return await _remove_unchecked(ctx, projection, topology, decide)
        if rabbit.bus.unavailable:
            return _waiting(rabbit.bus.unavailable)

        def decide_if_answered(answers: Answers, seen: Seen) -> Removing:
            return _waiting(answers.error) if answers.error else decide(topology, answers, seen)

        return await children.converge(
            ctx, projection, lambda: rabbit.ask(topology, projection.seen), decide_if_answered
        )


async def _remove_unchecked(ctx: StepContext, projection: Projection, topology: Topology, decide: _Decide) -> Removing:
    names = _child_names(projection.seen)
    if names and ctx.guard is not None:
        text = "the plane or its broker is gone, so the removal from the broker is not checked: %s"
        _log.warning(text, ", ".join(names), extra=ctx.log)
    return await projection.drive(partial(decide, topology, None))


def _never_reached_broker(ctx: StepContext, seen: Seen) -> bool:
    """True if the topology operator is not installed, or the order has neither a child nor a vhost in its status."""
    if seen.unserved.issuperset(KINDS):
        return True
    return not _child_names(seen) and not ctx.inputs.order.status.get("vhost")


def _child_names(seen: Seen) -> list[str]:
    return sorted(key.name for key in seen.children if key.kind in KINDS)


def _waiting(cause: str) -> Removing:
    message = f"{cause} The deletion waits, because users and vhost would stay in the broker."
    return Removing(held=(not_ready(reasons.VHOST_READY, reasons.WAITING_FOR_BROKER, message),))
