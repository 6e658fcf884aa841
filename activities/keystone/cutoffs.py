"""Carries out a lockout in Keystone. `workflows.lockout` makes the decisions."""

from __future__ import annotations

from functools import partial

from activities.delivery.backup import with_password
from activities.keystone import credentials
from activities.keystone.removal import read_assignment_references
from activities.step.context import StepContext
from activities.step.functions import implements
from workflows.api.kinds import (
    KORC_DOMAIN,
    KORC_ENDPOINT,
    KORC_PROJECT,
    KORC_ROLE,
    KORC_ROLE_ASSIGNMENT,
    KORC_USER,
    SECRET,
)
from workflows.api.lockout import Lockout
from workflows.children.progress import LockoutProgress, nothing_to_do
from workflows.keystone.lookup import proof_kind
from workflows.lockout import cutoffs, grants
from workflows.lockout.endpoints import decide_endpoints
from workflows.lockout.projects import decide_project
from workflows.lockout.users import decide_user


@implements(cutoffs.DISABLE_USER)
async def disable_user(ctx: StepContext, lockout: Lockout) -> LockoutProgress:
    async with await ctx.projection(fill=with_password) as projection:
        await projection.list(ctx.plane.namespace, {KORC_USER, KORC_DOMAIN, SECRET, proof_kind(ctx.plane)})
        return await projection.drive(partial(decide_user, ctx.children, lockout))


@implements(cutoffs.DISABLE_ENDPOINTS)
async def disable_endpoints(ctx: StepContext, lockout: Lockout) -> LockoutProgress:
    async with await ctx.projection() as projection:
        await projection.list(ctx.plane.namespace, (KORC_ENDPOINT, proof_kind(ctx.plane)))
        return await projection.drive(partial(decide_endpoints, ctx.children, lockout))


@implements(cutoffs.DISABLE_PROJECT)
async def disable_project(ctx: StepContext, lockout: Lockout) -> LockoutProgress:
    async with await ctx.projection() as projection:
        await projection.list(ctx.plane.namespace, (KORC_PROJECT, proof_kind(ctx.plane)))
        return await projection.drive(partial(decide_project, ctx.children, lockout))


@implements(cutoffs.WITHDRAW_ROLES)
async def withdraw_roles(ctx: StepContext, lockout: Lockout) -> LockoutProgress:
    if lockout.undo:
        # There is nothing to undo, because the order's next reconciliation assigns its roles again.
        return nothing_to_do()
    async with await ctx.projection() as projection:
        await projection.list(ctx.plane.namespace, {KORC_ROLE_ASSIGNMENT, KORC_ROLE, proof_kind(ctx.plane)})
        await read_assignment_references(ctx, projection)
        return await projection.drive(partial(grants.decide_roles, ctx.children))


@implements(cutoffs.REVOKE_CREDENTIALS)
async def revoke_credentials(ctx: StepContext, lockout: Lockout) -> LockoutProgress:
    """Deletes the order's application credentials for a lockout.

    `revoke --undo` finishes these deletions too, because a credential would work again once its user is enabled.
    """
    async with await ctx.projection() as projection:
        await credentials.read(ctx, projection)
        await projection.drive(partial(grants.mark_credentials_revoked, ctx.children))
        progress = await projection.drive(partial(grants.decide_credentials, ctx.children))
        if not progress.linger:
            await projection.drive(partial(grants.decide_secrets, ctx.children))
    if lockout.undo and not progress.linger:
        # The deletions have finished, and `revoke --undo` reports only those that are still pending.
        return nothing_to_do()
    return progress
