"""The compensations of a KeystoneUser."""

from activities.api.children.removal import RemovalDecision
from activities.delivery.external_secrets import BACKUPS
from activities.delivery.secret import DELIVERED_SECRET
from activities.engine.context import StepContext
from activities.engine.steps import compensation
from activities.keystone.declared import PROOFS, SECRETS, USERS
from activities.keystone.steps.deletion import delete_delivery, delete_in_keystone
from activities.kinds.keystoneuser import kind

_DELIVERY = (BACKUPS, DELIVERED_SECRET)


@compensation(kind.KIND, "delete the user in Keystone")
async def delete_user(ctx: StepContext) -> RemovalDecision:
    return await delete_in_keystone(ctx, (USERS, *PROOFS, SECRETS), _DELIVERY)


@compensation(kind.KIND, "delete Secret and backup")
async def delete_password_secret(ctx: StepContext) -> RemovalDecision:
    return await delete_delivery(ctx, _DELIVERY)
