"""The compensations of a KeystoneApplicationCredential."""

import asyncio
import logging
from dataclasses import replace

from activities.api.children.removal import RemovalDecision
from activities.api.orders.verdict import Verdict
from activities.clients.errors import ClusterError
from activities.delivery.secret import DELIVERED_SECRET
from activities.engine import references
from activities.engine.context import StepContext
from activities.engine.steps import compensation
from activities.engine.teardown import delete_children
from activities.keystone.messages import without_edits
from activities.keystone.steps import credentials
from activities.keystone.steps.deletion import await_consumers
from activities.kinds import membership
from activities.kinds.keystoneapplicationcredential import decide, kind
from activities.kinds.keystoneapplicationcredential.steps import read_edits, read_korc_login, read_newest_credential

_log = logging.getLogger(__name__)


@compensation(kind.KIND, "revoke it in Keystone")
async def revoke_credential(ctx: StepContext) -> RemovalDecision:
    """Revokes all credentials of the deleted order, and keeps the user's password current for K-ORC meanwhile."""
    if ctx.inputs.plane is None:
        # Without a ControlPlane, leave the revocation to the next compensation. It deletes the K-ORC objects, and K-ORC
        # authenticates with the Secret that they already refer to.
        return RemovalDecision()
    if (consumers := await await_consumers(ctx)).is_pending:
        return consumers
    return await credentials.revoke(ctx, await _korc_login_for_teardown(ctx))


@compensation(kind.KIND, "delete Secret and backup")
async def delete_credential_secret(ctx: StepContext) -> RemovalDecision:
    if (removal := await delete_children(ctx, *kind.BESIDE_THE_PLANE)).is_pending:
        return removal
    return await delete_children(ctx, DELIVERED_SECRET)


async def _korc_login_for_teardown(ctx: StepContext) -> credentials.KorcLogin | None:
    """Returns the user's login, or None if it is unknown. The teardown then goes on with the plane's admin."""
    try:
        targets, credential = await asyncio.gather(references.targets(ctx), read_newest_credential(ctx))
        if edited := await read_edits(ctx, credential, targets):
            ctx = replace(ctx, inputs=without_edits(ctx.inputs, edited))
            targets = await references.targets(ctx)
        if not (targets["user"] and targets["project"]):
            return None
        member = await membership.read(ctx, targets)
        terms = decide.credential_terms(ctx.inputs, ctx.children, member, targets["role"])
        access = await read_korc_login(ctx, terms, member, targets)
    except ClusterError as error:
        _log.info("failed to refresh the user's credential for the teardown: %s", error, extra=ctx.log)
        return None
    return None if isinstance(access, Verdict) else access
