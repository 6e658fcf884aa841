"""The steps of a KeystoneRoleAssignment. `decide` makes their decisions."""

from functools import partial

from temporalio.exceptions import ApplicationError

from activities.api.kubernetes.kinds import (
    KORC_DOMAIN,
    KORC_KEYSTONE_GROUP,
    KORC_PROJECT,
    KORC_ROLE,
    KORC_ROLE_ASSIGNMENT,
    LEASE,
    Kind,
)
from activities.api.orders.verdict import Verdict
from activities.api.steps.concurrency import run_concurrently
from activities.api.steps.decision import Decision, reference
from activities.api.steps.payloads import TRANSPORT_RETRY_FAILED, PrefixState
from activities.engine.context import StepContext
from activities.engine.projection import Projection
from activities.engine.steps import step
from activities.keystone.children.ids import Grant
from activities.keystone.deletion.revocation import domain_of, revocations
from activities.keystone.lookups.existence import proof_kind
from activities.keystone.membership import GroupMembership, Membership
from activities.keystone.steps.deletion import read_assignment_references
from activities.kinds import membership
from activities.kinds.keystoneroleassignment import checks, claim, decide, kind, manifests, reasons
from activities.kinds.keystoneroleassignment.group import group_of

GRANT_KINDS = {KORC_ROLE_ASSIGNMENT, KORC_ROLE}
_GROUP_KINDS = {KORC_KEYSTONE_GROUP, KORC_DOMAIN}


@step(kind.KIND, kind.ASSIGNMENT_READY, "assign the role of {order}")
async def assign_role(ctx: StepContext) -> Decision:
    """Checks the spec and the references, then imports the role and any group, and claims and binds the role."""
    children = ctx.children
    async with await ctx.projection() as projection:
        listed = await _list_for_comparison(ctx, projection)
        if edited := checks.check_not_edited(ctx.inputs, children, projection.observed):
            return Decision(verdict=edited)
        request = await _read_request(ctx, projection)
        if isinstance(request, Verdict):
            return Decision(verdict=request)
        await ctx.record_cluster()
        group = request.group
        own_kinds = {*GRANT_KINDS, LEASE, proof_kind(ctx.plane), *(_GROUP_KINDS if group else ())}
        # Read the user and the project by name. They belong to other orders, so this order's lists omit them.
        of_others = [body for body in request.referenced_children.values() if body["kind"] not in own_kinds]
        await run_concurrently(projection.list(ctx.plane.namespace, own_kinds - listed), projection.get(*of_others))
        await read_assignment_references(ctx, projection)
        await projection.expect_missing(request.assignment)
        await projection.get_before_creating(*request.referenced_children.values())
        if group:
            await projection.get_missing(manifests.domain(children, group))
        if revocations(ctx.marks, projection.observed):
            await projection.list(ctx.plane.namespace, {KORC_PROJECT})
        await _read_existing_grant_ids(ctx, projection)
        grant = request.grant(projection.observed)
        await _read_leases(ctx, grant, projection)
        try:
            decision = await projection.drive(partial(decide.decide, request))
            resolved = request.grant(projection.observed)
            if resolved in (None, grant):
                return decision
            # K-ORC has just reported the IDs that identify the grant, so read its Leases and decide again.
            await _read_leases(ctx, resolved, projection)
            return await projection.drive(partial(decide.decide, request))
        except ApplicationError as error:
            if error.type != TRANSPORT_RETRY_FAILED:
                raise
            # Report the generic error reason, because KeystoneRoleAssignment has none for a failed transport retry.
            raise ApplicationError(error.message, type=reasons.ERROR, non_retryable=True) from None


async def _list_for_comparison(ctx: StepContext, projection: Projection) -> set[Kind]:
    """Lists the children that show what the order was created for, and returns their kinds."""
    if not ctx.inputs.ref.cluster:
        # The management cluster rejects edits. Children with other values are an earlier order's, and are replaced.
        return set()
    if ctx.inputs.order.prefix is PrefixState.FREE:
        # The admission has found no child.
        return set()
    await projection.list(ctx.plane.namespace, GRANT_KINDS)
    if "userRef" in claim.current_references(ctx.children, projection.observed):
        return GRANT_KINDS
    await projection.list(ctx.plane.namespace, _GROUP_KINDS)
    return GRANT_KINDS | _GROUP_KINDS


async def _read_request(ctx: StepContext, projection: Projection) -> decide.RoleRequest | Verdict:
    """Reads the referenced orders. Returns the False condition if the order is not allowed, or has to wait for them."""
    if refused := checks.check_role_and_group_allowed(ctx.inputs):
        return refused
    referenced = await membership.await_targets(ctx, partial(_import_role, ctx, projection), needs_password=False)
    if refused := checks.check_order(ctx.inputs, referenced):
        return refused
    member: Membership | GroupMembership
    if group := group_of(ctx.inputs.order.spec, ctx.plane):
        member = await membership.read_for_group(ctx, group, referenced)
    else:
        member = await membership.read(ctx, referenced)
    return decide.RoleRequest(
        order=ctx.inputs.ref,
        role=ctx.inputs.order.spec["role"],
        children=ctx.children,
        membership=member,
        duplicate=checks.check_duplicate(ctx.inputs, referenced["siblings"]),
    )


async def _import_role(ctx: StepContext, projection: Projection) -> None:
    """Has K-ORC look up the role of an order that has no children yet."""
    name = ctx.inputs.order.spec["role"]
    if ctx.inputs.order.prefix is not PrefixState.FREE or len(name) > checks.LONGEST_ROLE:
        return
    role = manifests.role(ctx.children, name)
    await ctx.record_cluster()
    await projection.get_before_creating(role)
    await projection.drive(partial(decide.decide_import, role, ctx.marks))


async def _read_leases(ctx: StepContext, grant: Grant | None, projection: Projection) -> None:
    """Reads the Leases by which any order may have claimed the grant. `grant` is None while its ids are unknown."""
    if grant is None:
        return
    lease = claim.lease(ctx.children, grant)
    if grant.to_group:
        await projection.get_beside_planes(lease)
    else:
        await projection.expect_missing(lease)


async def read_existing_grant(ctx: StepContext, projection: Projection) -> None:
    """Reads the grant of the order's listed children, and then its Leases."""
    await _read_existing_grant_ids(ctx, projection)
    await _read_leases(ctx, claim.current_grant(ctx.children, projection.observed), projection)


async def _read_existing_grant_ids(ctx: StepContext, projection: Projection) -> None:
    """Reads the objects that identify the grant of the order's listed children."""
    children = ctx.children
    if claim.current_grant(children, projection.observed) is None:
        await projection.get_missing(*claim.currently_referenced_objects(children, projection.observed))
        if unresolved := [group for group in projection.observed.of_kind(KORC_KEYSTONE_GROUP) if not group.status.id]:
            domains = (reference(KORC_DOMAIN, ctx.plane.namespace, domain_of(group)) for group in unresolved)
            await projection.get_missing(*domains)
