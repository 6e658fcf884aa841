"""Finds the children of the user, the project and the role assignments that an order refers to."""

from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from typing import NamedTuple

from activities.api.children.manifests import ChildManifests
from activities.api.children.model import Child
from activities.api.children.naming import order_from_labels
from activities.api.kubernetes.kinds import KORC_PROJECT, KORC_ROLE, KORC_ROLE_ASSIGNMENT, KORC_USER, LEASE, Kind
from activities.api.kubernetes.meta import Meta
from activities.api.orders.declaration import OrderKind
from activities.api.orders.identity import OrderRef, holder_identity
from activities.api.orders.references import name_at, referenced_orders
from activities.api.planes.plane_spec import Subject
from activities.api.revoke.owners import namespace_label
from activities.api.specs.keystoneproject import KeystoneProjectStatus
from activities.api.specs.keystoneuser import KeystoneUserSpec, KeystoneUserStatus
from activities.api.steps.concurrency import run_concurrently
from activities.api.steps.decision import Body, ObjectKey, Observed, parse_child
from activities.api.steps.payloads import ObservedOrder
from activities.clients.errors import NotServed
from activities.clients.kube.cluster import Object
from activities.engine import references
from activities.engine.context import StepContext
from activities.engine.projection import Projection
from activities.keystone import korc
from activities.keystone.children import adoption, ids
from activities.keystone.lookups import findings
from activities.keystone.lookups.existence import PROBE
from activities.keystone.membership import (
    Membership,
    SubjectMembership,
    condition_of,
    granted_assignments,
    is_role_missing_in_keystone,
)
from activities.keystone.role_assignment import is_grant_lost
from activities.kinds.keystoneproject.kind import KIND as PROJECT
from activities.kinds.keystoneroleassignment.kind import KIND as ROLE
from activities.kinds.keystoneroleassignment.reasons import ASSIGNMENT_READY
from activities.kinds.keystoneuser.kind import KIND as USER
from activities.kinds.keystoneuser.reasons import USER_READY

Targets = dict[str, list[Object]]

# -- new orders --------------------------------------------------------------------------------------------------------
# The watcher starts the orders of a new team together, and they wait for each other inside their steps.
#
# A KeystoneUser writes its first status only after it has delivered its password, which a role does not need. Until
# then, a role assignment checks the user's child instead. It does wait for the project's status, because the quotas are
# set before that is written, and have to precede the first role.


async def await_targets(
    ctx: StepContext, meanwhile: Callable[[], Awaitable[object]], *, needs_password: bool = True
) -> Targets:
    """Like `references.targets`, but a new order waits a few seconds for those that have no status yet.

    meanwhile       runs during that wait, unless none of those orders has been admitted yet
    needs_password  if False, a KeystoneUser without a status counts as ready once its User is
    """
    targets = await references.targets(ctx)
    needed = (each for each in ctx.kind.references if each.blocked_reason)
    new_orders = [{**order, "kind": each.target} for each in needed for order in filter(_is_new, targets[each.noun])]
    user = None
    if not needs_password and (order := next(filter(_is_new, targets["user"]), None)):
        user = _NewUser(order, await _referenced_manifests(ctx, USER, order))
    async with ctx.projection_over({body["kind"]: ctx.order_cluster for body in new_orders}) as projection:
        if new_orders and not (ctx.read_only or ctx.inputs.order.status.get("conditions")):
            is_admitted = any(order["metadata"].get("finalizers") for order in new_orders)
            preparation = [meanwhile()] if is_admitted else []
            await run_concurrently(_await_statuses(projection, new_orders, user), *preparation)
            targets = await references.targets(ctx)
        elif user:
            await projection.get(user.child)
    if user and user.is_created(projection.observed):
        targets["user"] = list(map(user.as_ready, targets["user"]))
    return targets


class _NewUser(NamedTuple):
    """A KeystoneUser that has no status yet."""

    order: Object
    children: ChildManifests

    @property
    def child(self) -> Body:
        return self.children.child(KORC_USER, "user")

    def is_created(self, observed: Observed) -> bool:
        """True once Keystone has accepted the real name of a user that this very order has created."""
        user = self.children.find_owned(KORC_USER, "user", observed)
        if user is None or user.deleting or not (korc.is_up_to_date(user) and ids.known_id(user)):
            return False
        meta = Meta.model_validate(self.order["metadata"])
        made_at, ordered_at = user.metadata.creation_timestamp, meta.creation_timestamp
        if made_at is None or ordered_at is None or made_at < ordered_at:
            # An earlier order has left this child, and the new one may yet reject it.
            return False
        name = KeystoneUserSpec.model_validate(self.order["spec"]).effective_name(meta.name)
        return user.status.resource.get("name") == name and not adoption.declares_disabled(user)

    def as_ready(self, live: Object) -> Object:
        """Returns the order with the condition that it is about to report, unless it has changed meanwhile."""
        if not _is_new(live) or live["metadata"]["uid"] != self.order["metadata"]["uid"]:
            return live
        return {**live, "status": {"conditions": [{"type": USER_READY, "status": "True"}]}}


async def _await_statuses(projection: Projection, orders: Sequence[Body], user: _NewUser | None) -> None:
    def is_waiting(observed: Observed) -> bool:
        existing = filter(None, map(observed.get, orders))
        unreported = {order.kind for order in existing if not (order.status.conditions or order.deleting)}
        if user and user.is_created(observed):
            unreported.discard(USER.resource)
        return bool(unreported)

    followed = [*orders, user.child] if user else orders
    await run_concurrently(*(projection.follow(*ObjectKey.of(body)) for body in followed))
    await projection.wait_while(is_waiting)


def _is_new(order: Object) -> bool:
    return not ((order.get("status") or {}).get("conditions") or order["metadata"].get("deletionTimestamp"))


# -- the children of referenced orders ---------------------------------------------------------------------------------


async def with_findings(ctx: StepContext, targets: Targets) -> Targets:
    """Makes each role that Keystone is known to have lost report that."""
    roles = targets["role"]
    if ctx.inputs.ref.cluster:
        granted = await run_concurrently(*(_as_granted(ctx, role) for role in roles))
        roles = [role for role in granted if role is not None]
    return {**targets, "role": list(await run_concurrently(*(_with_finding(ctx, role) for role in roles)))}


async def _as_granted(ctx: StepContext, role: Object) -> Object | None:
    """Returns a KeystoneRoleAssignment on a target cluster with the role that its children have.

    Returns None if they are for another user, group or project than its spec.
    """
    children = await _referenced_manifests(ctx, ROLE, role)
    assignment, imported = await _read_grant(ctx, children)
    if assignment is None or imported is None:
        return role
    declared = korc.declared_resource(assignment)
    if referenced_orders(declared) != {field: name_at(role["spec"], field) for field in ("userRef", "projectRef")}:
        return None
    status = role.get("status") or {}
    if role_id := assignment.status.resource.get("roleID"):
        status = {**status, "roleID": role_id}
    return {**role, "spec": {**role["spec"], "role": korc.import_filter(imported).get("name", "")}, "status": status}


async def _with_finding(ctx: StepContext, role: Object) -> Object:
    """Returns the KeystoneRoleAssignment with the reason `MISSING` if its children show that, and another hides it.

    A frozen, waiting or failing order normally keeps its role, so its own reason does not show whether the role exists.
    """
    condition = condition_of(role, ASSIGNMENT_READY)
    if condition.get("status") == "True" or is_role_missing_in_keystone(role) or not granted_assignments([role]):
        return role
    children = await _referenced_manifests(ctx, ROLE, role)
    assignment, imported = await _read_grant(ctx, children)
    if not is_grant_lost(assignment, imported):
        return role
    return {**role, "status": {**role["status"], "conditions": [{**condition, "reason": findings.MISSING}]}}


async def _read_grant(ctx: StepContext, children: ChildManifests) -> Sequence[Child | None]:
    """Reads the RoleAssignment and the role's import of a KeystoneRoleAssignment."""
    return await run_concurrently(
        read_child(ctx, children, KORC_ROLE_ASSIGNMENT, "assignment"), read_child(ctx, children, KORC_ROLE, "role")
    )


async def read(ctx: StepContext, targets: Mapping[str, Sequence[Object]]) -> Membership:
    """Returns the user and the project that the order refers to. Both orders must exist."""
    (user,) = targets["user"]
    (project,) = targets["project"]
    return Membership(
        user_name=KeystoneUserSpec.model_validate(user["spec"]).effective_name(user["metadata"]["name"]),
        user=KeystoneUserStatus.model_validate(user.get("status") or {}),
        user_children=await _referenced_manifests(ctx, USER, user),
        project=KeystoneProjectStatus.model_validate(project.get("status") or {}),
        project_children=await _referenced_manifests(ctx, PROJECT, project),
    )


async def read_for_subject(
    ctx: StepContext, subject: Subject, targets: Mapping[str, Sequence[Object]]
) -> SubjectMembership:
    """Returns the group or person with the project that the order refers to. The project's order must exist."""
    (project,) = targets["project"]
    return SubjectMembership(
        subject=subject,
        project=KeystoneProjectStatus.model_validate(project.get("status") or {}),
        project_children=await _referenced_manifests(ctx, PROJECT, project),
    )


async def read_child(ctx: StepContext, children: ChildManifests, kind: Kind, suffix: str) -> Child | None:
    """Reads a child of a referenced order. Returns None if it is missing, or if another order has its name."""
    with suppress(NotServed):
        if raw := await ctx.management.get(kind, ctx.plane.namespace, children.name(suffix)):
            child = parse_child(kind, raw)
            return child if children.marks.owns(child.metadata) else None
    return None


async def read_project_ids(ctx: StepContext) -> list[tuple[str, str]]:
    """Returns the name of each KeystoneProject in the order's namespace, with the id that its child has."""
    ref = ctx.inputs.ref
    listed = await ctx.management.list(
        KORC_PROJECT, ctx.plane.namespace, labels=namespace_label(PROJECT, ref.namespace)
    )
    found = []
    for child in (parse_child(KORC_PROJECT, raw) for raw in listed["items"]):
        order = PROJECT.labelled_order(child.metadata.labels)
        is_on_same_cluster = order is not None and order.cluster in (ref.cluster, ref.labelled_cluster)
        if order and is_on_same_cluster and not child.metadata.name.endswith(PROBE):
            found.append((order.name, ids.known_id(child)))
    return found


async def _referenced_manifests(ctx: StepContext, kind: OrderKind, raw: Object) -> ChildManifests:
    """Returns a manifest builder that gives the names of a referenced order's children.

    These names depend on the name that the order's cluster had when the children were created.
    """
    own_ref = ctx.inputs.ref
    meta = raw["metadata"]
    ref = OrderRef(kind=kind.name, cluster=own_ref.cluster, namespace=own_ref.namespace, name=meta["name"])
    if claim := await _held_claim(ctx, kind, ref, raw):
        as_labelled = order_from_labels(kind.name, claim["metadata"].get("labels") or {}) or ref
        ref = ref.under(as_labelled.cluster)
    elif own_ref.made_on:
        # The referenced order's claim has not moved to the cluster's new name yet, so assume the same previous cluster
        # name as for this order.
        ref = ref.under(own_ref.made_on)
    return ChildManifests(kind.marks(ref, meta["uid"]), ctx.plane)


async def _held_claim(ctx: StepContext, kind: OrderKind, ref: OrderRef, raw: Object) -> Object | None:
    """Returns the Lease that an order on a target cluster holds. Its labels have the cluster's original name."""
    if not ref.cluster:
        return None
    order = ObservedOrder(
        uid=raw["metadata"]["uid"], plane_key=ctx.plane.key, spec=raw["spec"], status=raw.get("status") or {}
    )
    name = kind.identity.claim(ref, order, ctx.plane)
    if not name:
        return None
    lease = await ctx.management.get(LEASE, ctx.plane.namespace, name)
    if lease is None or holder_identity(lease) != ref.workflow_id:
        return None
    return lease
