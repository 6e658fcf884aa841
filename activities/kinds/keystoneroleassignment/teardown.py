"""The compensation of a KeystoneRoleAssignment, and its cutoff."""

from activities.api.children.removal import RemovalDecision
from activities.api.kubernetes.kinds import KORC_ROLE_ASSIGNMENT, LEASE
from activities.api.orders.references import name_at
from activities.api.revoke.owners import namespace_label
from activities.api.steps.decision import Observed
from activities.engine import references
from activities.engine.context import StepContext
from activities.engine.steps import compensation
from activities.engine.teardown import delete_children
from activities.keystone.messages import without_edits
from activities.kinds.keystoneroleassignment import checks, claim, decide, kind
from activities.kinds.keystoneroleassignment.steps import GRANT_KINDS, read_existing_grant


@compensation(kind.KIND, "revoke the role")
async def remove_assignment(ctx: StepContext) -> RemovalDecision:
    if (settling := await _settle_claim(ctx)).is_pending:
        return settling
    return await delete_children(ctx, *decide.CHILDREN)


async def _settle_claim(ctx: StepContext) -> RemovalDecision:
    """Makes sure that the teardown revokes the role only if the grant is this order's."""
    if ctx.inputs.plane is None:
        return RemovalDecision()
    ref = ctx.inputs.ref
    children = ctx.children
    async with await ctx.projection() as projection:
        await projection.list(ctx.plane.namespace, {*GRANT_KINDS, LEASE})
        await read_existing_grant(ctx, projection)
        sharers = await _read_possible_sharers(ctx, projection.observed)
        if sharers:
            labels = namespace_label(ctx.kind, ref.namespace)
            for raw in (await ctx.management.list(KORC_ROLE_ASSIGNMENT, ctx.plane.namespace, labels=labels))["items"]:
                projection.record(KORC_ROLE_ASSIGNMENT, raw)

        def settle(observed: Observed) -> RemovalDecision:
            is_shared = checks.is_shared(ref, children, sharers, observed)
            return claim.decide_before_removal(ref, children, observed, keep_grant=is_shared)

        return await projection.drive(settle)


async def _read_possible_sharers(ctx: StepContext, observed: Observed) -> set[str]:
    """Returns the names of the other orders that ask for the grant that this order's RoleAssignment has."""
    if claim.assignment_of(ctx.children, observed) is None:
        return set()
    inputs = without_edits(ctx.inputs, checks.find_edits(ctx.inputs, ctx.children, observed))
    names = {field: name_at(inputs.order.spec, field) for field in ("userRef", "projectRef")}
    return checks.possible_sharers(inputs, await references.list_referring_orders(ctx, ctx.kind.resource, names))
