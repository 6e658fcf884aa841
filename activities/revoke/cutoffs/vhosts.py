"""Removes the users of a RabbitMQVhost for `revoke`. The vhost and its messages stay."""

from activities.api.children.manifests import revoke_all_generations
from activities.api.kubernetes.kinds import BROKER_USER, BROKER_VHOST
from activities.api.revoke.progress import CutoffProgress, progress_from_removal
from activities.api.revoke.request import RevokeRequest
from activities.api.steps.decision import Observed
from activities.engine.context import StepContext
from activities.engine.steps import implements
from activities.kinds.rabbitmqvhost import kind
from activities.kinds.rabbitmqvhost.steps import children
from activities.kinds.rabbitmqvhost.teardown import delete_broker_users
from activities.kinds.rabbitmqvhost.topology import USER


@implements(kind.CUT_OFF_USERS)
async def cut_off_users(ctx: StepContext, _revoke_request: RevokeRequest) -> CutoffProgress:
    """Records on the Vhost that all generations are revoked, and removes their users from the broker."""

    def record_request(observed: Observed) -> CutoffProgress:
        vhost = ctx.children.find_owned(BROKER_VHOST, "vhost", observed)
        return CutoffProgress(
            writes=revoke_all_generations(vhost, ctx.children.generations(BROKER_USER, USER, observed))
        )

    async with await children.projection_of(ctx) as projection:
        topology = await children.read(ctx, projection)
        await projection.drive(record_request)
    return progress_from_removal(
        f"users of vhost {topology.vhost_name}", await delete_broker_users(ctx, is_teardown=False)
    )
