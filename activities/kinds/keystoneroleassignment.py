"""The functions of a KeystoneRoleAssignment. `workflows.keystoneroleassignment` makes their decisions."""

from __future__ import annotations

from functools import partial

from temporalio.exceptions import ApplicationError

from activities.keystone import membership
from activities.keystone.removal import read_joined
from activities.step import references
from activities.step.context import StepContext
from activities.step.functions import implements
from workflows.api.kinds import KORC_DOMAIN, KORC_KEYSTONE_GROUP, KORC_ROLE, KORC_ROLE_ASSIGNMENT
from workflows.children.removal import Removing
from workflows.keystone.adoption import is_kept
from workflows.keystone.answers import proof_kind
from workflows.keystone.child import detach
from workflows.keystone.membership import GroupMembership, Membership
from workflows.keystoneroleassignment import decide, kind, manifests, reasons
from workflows.reconcile.decision import Decision
from workflows.reconcile.observed import Seen
from workflows.reconcile.payloads import TRANSPORT_RETRY_FAILED


@implements(kind.ASSIGN)
async def assign_role(ctx: StepContext) -> Decision:
    """Checks the consent and the references, then imports the role and any group, and binds the role."""
    if refused := decide.check_consent(ctx.inputs):
        return Decision(verdict=refused)
    referenced = await references.targets(ctx)
    if refused := decide.check_order(ctx.inputs, referenced):
        return Decision(verdict=refused)
    children = ctx.children
    listed = {KORC_ROLE_ASSIGNMENT, KORC_ROLE, proof_kind(ctx.plane)}
    member: Membership | GroupMembership
    if group := decide.group_of(ctx.inputs.order.spec, ctx.plane):
        member = await membership.read_for_group(ctx, group, referenced)
        listed |= {KORC_KEYSTONE_GROUP, KORC_DOMAIN}
    else:
        member = await membership.read(ctx, referenced)
    await ctx.record_cluster()
    async with await ctx.projection() as projection:
        await projection.list(ctx.plane.namespace, listed)
        await read_joined(ctx, projection)
        await projection.get_missing(
            manifests.assignment(children, member), *manifests.joined(children, member).values()
        )
        if group:
            await projection.get_missing(manifests.domain(children, group))
        try:
            return await projection.drive(partial(decide.decide, ctx.inputs.order.spec["role"], children, member))
        except ApplicationError as error:
            if error.type != TRANSPORT_RETRY_FAILED:
                raise
            # This kind has no reason of its own for that failure.
            raise ApplicationError(error.message, type=reasons.ERROR, non_retryable=True) from None


@implements(kind.SPARE_SHARED_ROLE)
async def spare_shared_role(ctx: StepContext) -> Removing:
    """Detaches the assignment if another order has granted the same role, so that the teardown leaves the role."""
    if ctx.inputs.plane is None:
        return Removing()
    if not decide.granted_by_another(ctx.inputs, await references.targets(ctx)):
        return Removing()
    body = ctx.children.child(KORC_ROLE_ASSIGNMENT, "assignment")

    def spare(seen: Seen) -> Removing:
        live = ctx.children.own(KORC_ROLE_ASSIGNMENT, "assignment", seen)
        if live is None or live.deleting or is_kept(live):
            return Removing()
        return Removing(writes=(detach(live),))

    async with await ctx.projection() as projection:
        await projection.get(body)
        return await projection.drive(spare)
