"""The steps of a KeystoneRoleAssignment. `decide` makes their decisions."""

from dataclasses import replace
from functools import partial

from temporalio.exceptions import ApplicationError

from activities.api.kubernetes.kinds import (
    CONTROL_PLANE,
    KORC_DOMAIN,
    KORC_KEYSTONE_GROUP,
    KORC_PROJECT,
    KORC_ROLE,
    KORC_ROLE_ASSIGNMENT,
    KORC_USER,
    LEASE,
    Kind,
)
from activities.api.orders.verdict import Verdict
from activities.api.planes.controlplane import parse_plane
from activities.api.planes.plane_spec import Person
from activities.api.steps.concurrency import run_concurrently
from activities.api.steps.decision import Decision, parse_child, reference
from activities.api.steps.payloads import TRANSPORT_RETRY_FAILED, PrefixState
from activities.clients.kube.cluster import Object
from activities.clients.kube.other_planes import list_in_plane_namespaces
from activities.engine.context import StepContext
from activities.engine.projection import Projection
from activities.engine.steps import step
from activities.keystone import korc
from activities.keystone.children import adoption
from activities.keystone.children.ids import Grant, recorded_id
from activities.keystone.deletion.revocation import domain_of, revocations
from activities.keystone.lookups.existence import proof_kind
from activities.keystone.membership import Membership, SubjectMembership
from activities.keystone.steps.deletion import read_assignment_references
from activities.kinds import membership
from activities.kinds.keystoneroleassignment import checks, claim, decide, kind, manifests, reasons
from activities.kinds.keystoneroleassignment.subject import subject_of

GRANT_KINDS = {KORC_ROLE_ASSIGNMENT, KORC_ROLE}


@step(kind.KIND, kind.ASSIGNMENT_READY, "assign the role of {order}")
async def assign_role(ctx: StepContext) -> Decision:
    """Checks the spec and the references, then imports the role and any subject, and claims and binds the role."""
    children = ctx.children
    async with await ctx.projection() as projection:
        listed = await _list_for_comparison(ctx, projection)
        if edited := checks.check_not_edited(ctx.inputs, children, projection.observed):
            return Decision(verdict=edited)
        request = await _read_request(ctx, projection)
        if isinstance(request, Verdict):
            return Decision(verdict=request)
        await ctx.record_cluster()
        subject = request.subject
        own_kinds = {*GRANT_KINDS, LEASE, proof_kind(ctx.plane)}
        if subject:
            own_kinds |= {manifests.subject(children, subject)["kind"], KORC_DOMAIN}
        # Read the user and the project by name. They belong to other orders, so this order's lists omit them.
        of_others = [body for body in request.referenced_children.values() if body["kind"] not in own_kinds]
        await run_concurrently(projection.list(ctx.plane.namespace, own_kinds - listed), projection.get(*of_others))
        await read_assignment_references(ctx, projection)
        await projection.expect_missing(request.assignment)
        await projection.get_before_creating(*request.referenced_children.values())
        if subject:
            await projection.get_missing(manifests.domain(children, subject))
        if revocations(ctx.marks, projection.observed):
            await projection.list(ctx.plane.namespace, {KORC_PROJECT})
        await _read_existing_grant_ids(ctx, projection)
        grant = request.grant(projection.observed)
        request = await _read_for_grant(ctx, request, grant, projection)
        try:
            decision = await projection.drive(partial(decide.decide, request))
            resolved = request.grant(projection.observed)
            if resolved in (None, grant):
                return decision
            # K-ORC has just reported the IDs that identify the grant, so read its Leases and decide again.
            request = await _read_for_grant(ctx, request, resolved, projection)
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
    references = claim.current_references(ctx.children, projection.observed)
    if "userRef" in references and not korc.names_person(references):
        return GRANT_KINDS
    subject_kinds = {KORC_KEYSTONE_GROUP, KORC_DOMAIN} | (set() if "groupRef" in references else {KORC_USER})
    await projection.list(ctx.plane.namespace, subject_kinds)
    return GRANT_KINDS | subject_kinds


async def _read_request(ctx: StepContext, projection: Projection) -> decide.RoleRequest | Verdict:
    """Reads the referenced orders. Returns the False condition if the order is not allowed, or has to wait for them."""
    if refused := checks.check_role_and_subject_allowed(ctx.inputs):
        return refused
    referenced = await membership.await_targets(ctx, partial(_import_role, ctx, projection), needs_password=False)
    if refused := checks.check_order(ctx.inputs, referenced):
        return refused
    member: Membership | SubjectMembership
    if subject := subject_of(ctx.inputs.order.spec, ctx.plane):
        member = await membership.read_for_subject(ctx, subject, referenced)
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


async def _read_for_grant(
    ctx: StepContext, request: decide.RoleRequest, grant: Grant | None, projection: Projection
) -> decide.RoleRequest:
    """Reads the grant's Leases. Before a person gets the role, it checks that no order or plane has that user."""
    await _read_leases(ctx, grant, projection)
    if grant is None or not isinstance(request.subject, Person) or projection.observed.get(request.assignment):
        return request

    def is_that_user(raw: Object) -> bool:
        user = parse_child(KORC_USER, raw)
        return adoption.is_managed(user) and grant.actor in (user.status.id, recorded_id(user))

    users = await list_in_plane_namespaces(ctx.management, KORC_USER, ctx.plane.namespace, matches=is_that_user)
    planes = map(parse_plane, (await ctx.management.list(CONTROL_PLANE))["items"])
    # Several ControlPlanes may share this Keystone, each with an admin of its own.
    is_admin = any(plane.reserves_user(request.subject.name) for plane in planes)
    return replace(request, managed={grant.actor: is_admin or bool(users)})


async def _read_leases(ctx: StepContext, grant: Grant | None, projection: Projection) -> None:
    """Reads the Leases by which any order may have claimed the grant. `grant` is None while its ids are unknown."""
    if grant is None:
        return
    lease = claim.lease(ctx.children, grant)
    if claim.is_to_subject(ctx.children, grant, projection.observed):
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
        unresolved = (child for child in projection.observed.children.values() if not child.status.id)
        domains = [domain_of(child) for child in unresolved if korc.is_subject(child)]
        await projection.get_missing(*(reference(KORC_DOMAIN, ctx.plane.namespace, name) for name in domains))
