"""Carries out a lockout in Keystone. `activities.keystone.cutoffs` makes the decisions."""

from functools import partial

from activities.api.kinds import (
    KORC_DOMAIN,
    KORC_ENDPOINT,
    KORC_PROJECT,
    KORC_ROLE,
    KORC_ROLE_ASSIGNMENT,
    KORC_USER,
    SECRET,
)
from activities.api.lockout import Lockout
from activities.api.removal import LockoutProgress, nothing_to_do
from activities.delivery.steps.secrets import with_password
from activities.engine.context import StepContext
from activities.engine.steps import implements
from activities.keystone import cutoffs, declared
from activities.keystone.cutoffs import decide_endpoints, decide_project, decide_user
from activities.keystone.lookup import proof_kind
from activities.keystone.steps import credentials
from activities.keystone.steps.removal import read_assignment_references


@implements(declared.DISABLE_USER)
async def disable_user(ctx: StepContext, lockout: Lockout) -> LockoutProgress:
    async with await ctx.projection(fill=with_password) as projection:
        await projection.list(ctx.plane.namespace, {KORC_USER, KORC_DOMAIN, SECRET, proof_kind(ctx.plane)})
        return await projection.drive(partial(decide_user, ctx.children, lockout))


@implements(declared.DISABLE_ENDPOINTS)
async def disable_endpoints(ctx: StepContext, lockout: Lockout) -> LockoutProgress:
    async with await ctx.projection() as projection:
        await projection.list(ctx.plane.namespace, (KORC_ENDPOINT, proof_kind(ctx.plane)))
        return await projection.drive(partial(decide_endpoints, ctx.children, lockout))


@implements(declared.DISABLE_PROJECT)
async def disable_project(ctx: StepContext, lockout: Lockout) -> LockoutProgress:
    async with await ctx.projection() as projection:
        await projection.list(ctx.plane.namespace, (KORC_PROJECT, proof_kind(ctx.plane)))
        return await projection.drive(partial(decide_project, ctx.children, lockout))


@implements(declared.WITHDRAW_ROLES)
async def withdraw_roles(ctx: StepContext, lockout: Lockout) -> LockoutProgress:
    if lockout.undo:
        # There is nothing to undo, because the order's next reconciliation assigns its roles again.
        return nothing_to_do()
    async with await ctx.projection() as projection:
        await projection.list(ctx.plane.namespace, {KORC_ROLE_ASSIGNMENT, KORC_ROLE, proof_kind(ctx.plane)})
        await read_assignment_references(ctx, projection)
        return await projection.drive(partial(cutoffs.decide_roles, ctx.children))


@implements(declared.REVOKE_CREDENTIALS)
async def revoke_credentials(ctx: StepContext, lockout: Lockout) -> LockoutProgress:
    """Deletes the order's application credentials for a lockout.

    `revoke --undo` finishes these deletions too, because a credential would work again once its user is enabled.
    """
    async with await ctx.projection() as projection:
        await credentials.read(ctx, projection)
        await projection.drive(partial(cutoffs.mark_credentials_revoked, ctx.children))
        progress = await projection.drive(partial(cutoffs.decide_credentials, ctx.children))
        if not progress.linger:
            await projection.drive(partial(cutoffs.decide_secrets, ctx.children))
    if lockout.undo and not progress.linger:
        # The deletions have finished, and `revoke --undo` reports only those that are still pending.
        return nothing_to_do()
    return progress
