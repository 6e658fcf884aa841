"""The functions of a KeystoneRoleAssignment. `workflows.keystoneroleassignment` makes their decisions."""

from __future__ import annotations

from functools import partial

from temporalio.exceptions import ApplicationError

from activities.api.concurrency import run_concurrently
from activities.api.decision import Decision, Observed, reference
from activities.api.kinds import (
    KORC_DOMAIN,
    KORC_KEYSTONE_GROUP,
    KORC_PROJECT,
    KORC_ROLE,
    KORC_ROLE_ASSIGNMENT,
    LEASE,
    Kind,
)
from activities.api.lockout import Lockout
from activities.api.owners import namespace_label
from activities.api.payloads import TRANSPORT_RETRY_FAILED, PrefixState
from activities.api.references import name_at
from activities.api.removal import LockoutProgress, RemovalDecision, nothing_to_do
from activities.api.verdict import Verdict
from activities.engine import references
from activities.engine.context import StepContext
from activities.engine.functions import implements
from activities.engine.projection import Projection
from activities.keystone import cutoffs
from activities.keystone.ids import Grant
from activities.keystone.lookup import proof_kind
from activities.keystone.membership import GroupMembership, Membership
from activities.keystone.messages import without_edits
from activities.keystone.revocation import domain_of, revocations
from activities.keystone.steps import membership
from activities.keystone.steps.removal import read_assignment_references
from activities.kinds.keystoneroleassignment import checks, claim, decide, kind, manifests, reasons
from activities.kinds.keystoneroleassignment.group import group_of

_GRANT_KINDS = {KORC_ROLE_ASSIGNMENT, KORC_ROLE}
_GROUP_KINDS = {KORC_KEYSTONE_GROUP, KORC_DOMAIN}


@implements(kind.ASSIGN)
async def assign_role(ctx: StepContext) -> Decision:
    """Checks the spec and the references, then imports the role and any group, and claims and binds the role."""
    children = ctx.children
    async with await ctx.projection() as projection:
        listed = await _list_for_comparison(ctx, projection)
        if edited := checks.check_not_edited(ctx.inputs, children, projection.observed):
            return Decision(verdict=edited)
        request = await _read_request(ctx)
        if isinstance(request, Verdict):
            return Decision(verdict=request)
        await ctx.record_cluster()
        group = request.group
        own_kinds = {*_GRANT_KINDS, LEASE, proof_kind(ctx.plane), *(_GROUP_KINDS if group else ())}
        # Read the user and the project by name. They belong to other orders, so this order's lists omit them.
        of_others = [body for body in request.referenced_children.values() if body["kind"] not in own_kinds]
        await run_concurrently(projection.list(ctx.plane.namespace, own_kinds - listed), projection.get(*of_others))
        await read_assignment_references(ctx, projection)
        await projection.get_before_creating(request.assignment, *request.referenced_children.values())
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
    await projection.list(ctx.plane.namespace, _GRANT_KINDS)
    if "userRef" in claim.current_references(ctx.children, projection.observed):
        return _GRANT_KINDS
    await projection.list(ctx.plane.namespace, _GROUP_KINDS)
    return _GRANT_KINDS | _GROUP_KINDS


async def _read_request(ctx: StepContext) -> decide.RoleRequest | Verdict:
    """Reads the referenced orders. Returns the False condition if the order is not allowed, or has to wait for them."""
    if refused := checks.check_role_and_group_allowed(ctx.inputs):
        return refused
    referenced = await references.targets(ctx)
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


async def _read_leases(ctx: StepContext, grant: Grant | None, projection: Projection) -> None:
    """Reads the Leases by which any order may have claimed the grant. `grant` is None while its ids are unknown."""
    if grant is None:
        return
    lease = claim.lease(ctx.children, grant)
    if grant.to_group:
        await projection.get_beside_planes(lease)
    else:
        await projection.get_missing(lease)


async def _read_existing_grant(ctx: StepContext, projection: Projection) -> None:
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


@implements(kind.SETTLE_CLAIM)
async def release_or_retain_claims(ctx: StepContext) -> RemovalDecision:
    """Makes sure that the teardown revokes the role only if the grant is this order's."""
    if ctx.inputs.plane is None:
        return RemovalDecision()
    ref = ctx.inputs.ref
    children = ctx.children
    async with await ctx.projection() as projection:
        await projection.list(ctx.plane.namespace, {*_GRANT_KINDS, LEASE})
        await _read_existing_grant(ctx, projection)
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


@implements(kind.WITHDRAW_ROLE)
async def withdraw_role(ctx: StepContext, lockout: Lockout) -> LockoutProgress:
    """Revokes the role for a lockout if the grant is this order's, and then releases the Lease."""
    if lockout.undo:
        # There is nothing to undo, because the order's next reconciliation assigns its role again.
        return nothing_to_do()

    def withdraw(observed: Observed) -> LockoutProgress:
        settling = claim.decide_before_removal(ctx.inputs.ref, ctx.children, observed)
        return cutoffs.decide_roles(ctx.children, observed, settling)

    async with await ctx.projection() as projection:
        listed = {KORC_ROLE_ASSIGNMENT, KORC_ROLE, KORC_PROJECT, LEASE, proof_kind(ctx.plane)}
        await projection.list(ctx.plane.namespace, listed)
        await read_assignment_references(ctx, projection)
        await _read_existing_grant(ctx, projection)
        return await projection.drive(withdraw)
