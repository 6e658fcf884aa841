"""The compensations of a KeystoneService."""

from activities.api.children.removal import RemovalDecision
from activities.engine.context import StepContext
from activities.engine.steps import compensation
from activities.keystone.steps.deletion import delete_delivery, delete_in_keystone
from activities.kinds.keystoneservice import kind, sweep


@compensation(kind.KIND, "delete them in Keystone")
async def delete_account_and_catalog(ctx: StepContext) -> RemovalDecision:
    return await delete_in_keystone(ctx, sweep.REGISTERED, sweep.PUBLISHED)


@compensation(kind.KIND, "delete Secret and backup")
async def unpublish_account(ctx: StepContext) -> RemovalDecision:
    return await delete_delivery(ctx, sweep.PUBLISHED)
