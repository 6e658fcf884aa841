"""Removes the users of a RabbitMQVhost for a lockout. The vhost and its messages stay."""

from __future__ import annotations

from activities.kinds.rabbitmqvhost import children
from activities.kinds.rabbitmqvhost.removal import delete_broker_users
from activities.step.context import StepContext
from activities.step.functions import implements
from workflows.api.kinds import BROKER_USER, BROKER_VHOST
from workflows.api.lockout import Lockout
from workflows.children.manifests import revoke_all_generations
from workflows.children.progress import LockoutProgress, progress_from_removal
from workflows.rabbitmqvhost import kind
from workflows.rabbitmqvhost.topology import USER
from workflows.reconcile.observed import Observed


@implements(kind.CUT_OFF_USERS)
async def cut_off_users(ctx: StepContext, _lockout: Lockout) -> LockoutProgress:
    """Records on the Vhost that all generations are revoked, and removes their users from the broker."""

    def record_request(observed: Observed) -> LockoutProgress:
        vhost = ctx.children.find_owned(BROKER_VHOST, "vhost", observed)
        return LockoutProgress(
            writes=revoke_all_generations(vhost, ctx.children.generations(BROKER_USER, USER, observed))
        )

    async with await children.projection_of(ctx) as projection:
        topology = await children.read(ctx, projection)
        await projection.drive(record_request)
    return progress_from_removal(
        f"users of vhost {topology.vhost_name}", await delete_broker_users(ctx, is_teardown=False)
    )
