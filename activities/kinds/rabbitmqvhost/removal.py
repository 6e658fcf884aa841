"""The stages that remove a RabbitMQVhost from its broker."""

from __future__ import annotations

import logging
from collections.abc import Callable
from functools import partial

from activities.kinds.rabbitmqvhost import broker, children
from activities.kinds.rabbitmqvhost.broker import Missing
from activities.step.context import StepContext
from activities.step.functions import implements
from workflows.api.orders.rabbitmqvhost import RabbitMQVhostSpec
from workflows.children.removal import Removing, decide_removal
from workflows.rabbitmqvhost import kind, reasons, removal, topology
from workflows.rabbitmqvhost.bus import Answers
from workflows.rabbitmqvhost.topology import Topology
from workflows.reconcile.observed import Seen
from workflows.reconcile.verdict import not_ready

_log = logging.getLogger(__name__)

_Decide = Callable[[Topology, Answers | None, Seen], Removing]
"""The answers are None if the plane or the RabbitmqCluster is gone."""


@implements(kind.REMOVE_USERS)
async def remove_users(ctx: StepContext) -> Removing:
    def decide(made: Topology, answers: Answers | None, seen: Seen) -> Removing:
        if answers is None:
            return decide_removal((topology.PERMISSIONS, topology.USERS), ctx.marks, ctx.inputs.plane, seen)
        return removal.decide_users(made, (), answers, seen)

    return await _remove(ctx, decide)


@implements(kind.REMOVE_VHOST)
async def remove_vhost(ctx: StepContext) -> Removing:
    order = ctx.inputs.order
    drop = RabbitMQVhostSpec.model_validate(order.spec).deletion_policy == "Delete"
    return await _remove(ctx, partial(removal.decide_vhost, drop=drop, served=bool(order.status.get("vhost"))))


async def _remove(ctx: StepContext, decide: _Decide) -> Removing:
    """Deletes only while the broker answers, unless nothing can make it answer again."""
    async with await children.projection_of(ctx) as projection:
        made = await children.read(ctx, projection)
        seen = projection.seen
        names = sorted(key.name for key in seen.children if key.kind in topology.KINDS)
        if seen.unserved.issuperset(topology.KINDS) or not (names or ctx.inputs.order.status.get("vhost")):
            return Removing()
        found = await broker.find(ctx.management, ctx.inputs.order.plane_namespace, made.cluster)
        if ctx.plane_is_gone or (isinstance(found, Missing) and found.gone):
            if names and ctx.guard is not None:
                text = "the plane or its broker is gone, so the removal from the broker is not checked: %s"
                _log.warning(text, ", ".join(names), extra=ctx.log)
            return await projection.drive(partial(decide, made, None))
        if isinstance(found, Missing):
            return _waiting(found.message)
        if found.bus.unavailable:
            return _waiting(found.bus.unavailable)
        return await children.converge(
            ctx,
            projection,
            lambda: found.look(made, projection.seen),
            lambda answers, seen: _waiting(answers.silence) if answers.silence else decide(made, answers, seen),
        )


def _waiting(cause: str) -> Removing:
    message = f"{cause} The deletion waits, because users and vhost would stay in the broker."
    return Removing(held=(not_ready(reasons.VHOST_READY, reasons.WAITING_FOR_BROKER, message),))
