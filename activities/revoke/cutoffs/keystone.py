"""Carries out a revoke request in Keystone. `activities.revoke.cutoffs.keystone_decisions` makes the decisions."""

from functools import partial

from activities.api.kubernetes.kinds import (
    KORC_DOMAIN,
    KORC_ENDPOINT,
    KORC_PROJECT,
    KORC_ROLE,
    KORC_ROLE_ASSIGNMENT,
    KORC_USER,
    LEASE,
    SECRET,
)
from activities.api.revoke.progress import CutoffProgress, nothing_to_do
from activities.api.revoke.request import RevokeRequest
from activities.api.steps.decision import Observed
from activities.delivery.steps.secrets import with_password
from activities.engine.context import StepContext
from activities.engine.steps import implements
from activities.keystone import declared
from activities.keystone.lookups.existence import proof_kind
from activities.keystone.steps import credentials
from activities.keystone.steps.deletion import read_assignment_references
from activities.kinds.keystoneroleassignment import claim, kind
from activities.kinds.keystoneroleassignment.steps import read_existing_grant
from activities.revoke.cutoffs import keystone_decisions
from activities.revoke.cutoffs.keystone_decisions import decide_endpoints, decide_project, decide_user


@implements(declared.DISABLE_USER)
async def disable_user(ctx: StepContext, revoke_request: RevokeRequest) -> CutoffProgress:
    async with await ctx.projection(fill=with_password) as projection:
        await projection.list(ctx.plane.namespace, {KORC_USER, KORC_DOMAIN, SECRET, proof_kind(ctx.plane)})
        return await projection.drive(partial(decide_user, ctx.children, revoke_request))


@implements(declared.DISABLE_ENDPOINTS)
async def disable_endpoints(ctx: StepContext, revoke_request: RevokeRequest) -> CutoffProgress:
    async with await ctx.projection() as projection:
        await projection.list(ctx.plane.namespace, (KORC_ENDPOINT, proof_kind(ctx.plane)))
        return await projection.drive(partial(decide_endpoints, ctx.children, revoke_request))


@implements(declared.DISABLE_PROJECT)
async def disable_project(ctx: StepContext, revoke_request: RevokeRequest) -> CutoffProgress:
    async with await ctx.projection() as projection:
        await projection.list(ctx.plane.namespace, (KORC_PROJECT, proof_kind(ctx.plane)))
        return await projection.drive(partial(decide_project, ctx.children, revoke_request))


@implements(declared.WITHDRAW_ROLES)
async def withdraw_roles(ctx: StepContext, revoke_request: RevokeRequest) -> CutoffProgress:
    if revoke_request.undo:
        # There is nothing to undo, because the order's next reconciliation assigns its roles again.
        return nothing_to_do()
    async with await ctx.projection() as projection:
        await projection.list(ctx.plane.namespace, {KORC_ROLE_ASSIGNMENT, KORC_ROLE, proof_kind(ctx.plane)})
        await read_assignment_references(ctx, projection)
        return await projection.drive(partial(keystone_decisions.decide_roles, ctx.children))


@implements(declared.REVOKE_CREDENTIALS)
async def revoke_credentials(ctx: StepContext, revoke_request: RevokeRequest) -> CutoffProgress:
    """Deletes the order's application credentials for `revoke`.

    `revoke --undo` finishes these deletions too, because a credential would work again once its user is enabled.
    """
    async with await ctx.projection() as projection:
        await credentials.read(ctx, projection)
        await projection.drive(partial(keystone_decisions.mark_credentials_revoked, ctx.children))
        progress = await projection.drive(partial(keystone_decisions.decide_credentials, ctx.children))
        if not progress.linger:
            await projection.drive(partial(keystone_decisions.decide_secrets, ctx.children))
    if revoke_request.undo and not progress.linger:
        # The deletions have finished, and `revoke --undo` reports only those that are still pending.
        return nothing_to_do()
    return progress


@implements(kind.WITHDRAW_ROLE)
async def withdraw_role(ctx: StepContext, revoke_request: RevokeRequest) -> CutoffProgress:
    """Revokes the role for `revoke` if the grant is this order's, and then releases the Lease."""
    if revoke_request.undo:
        # There is nothing to undo, because the order's next reconciliation assigns its role again.
        return nothing_to_do()

    def withdraw(observed: Observed) -> CutoffProgress:
        settling = claim.decide_before_removal(ctx.inputs.ref, ctx.children, observed)
        return keystone_decisions.decide_roles(ctx.children, observed, settling)

    async with await ctx.projection() as projection:
        listed = {KORC_ROLE_ASSIGNMENT, KORC_ROLE, KORC_PROJECT, LEASE, proof_kind(ctx.plane)}
        await projection.list(ctx.plane.namespace, listed)
        await read_assignment_references(ctx, projection)
        await read_existing_grant(ctx, projection)
        return await projection.drive(withdraw)
