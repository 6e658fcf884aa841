"""Finds the children of the user, the project and the role assignments that an order refers to."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress

from activities.api.child import Child
from activities.api.children import ChildManifests
from activities.api.concurrency import run_concurrently
from activities.api.decision import parse_child
from activities.api.declaration import OrderKind
from activities.api.kinds import KORC_PROJECT, KORC_ROLE, KORC_ROLE_ASSIGNMENT, LEASE, Kind
from activities.api.naming import order_from_labels
from activities.api.order import OrderRef, holder_identity
from activities.api.owners import namespace_label
from activities.api.payloads import ObservedOrder
from activities.api.plane_spec import Group
from activities.api.references import name_at, referenced_orders
from activities.clients.errors import NotServed
from activities.clients.kube.cluster import Object
from activities.engine import references
from activities.engine.context import StepContext
from activities.keystone import findings, ids, korc
from activities.keystone.lookup import PROBE
from activities.keystone.membership import (
    GroupMembership,
    Membership,
    condition_of,
    granted_assignments,
    is_role_missing_in_keystone,
)
from activities.keystone.role_assignment import is_grant_lost
from activities.kinds.keystoneproject.kind import KIND as PROJECT
from activities.kinds.keystoneproject.spec import KeystoneProjectStatus
from activities.kinds.keystoneroleassignment.kind import KIND as ROLE
from activities.kinds.keystoneroleassignment.reasons import ASSIGNMENT_READY
from activities.kinds.keystoneuser.kind import KIND as USER
from activities.kinds.keystoneuser.spec import KeystoneUserSpec, KeystoneUserStatus


async def targets_with_findings(ctx: StepContext) -> dict[str, list[Object]]:
    """Reads the orders that this order refers to. Each role that Keystone is known to have lost reports that."""
    targets = await references.targets(ctx)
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


async def read_for_group(ctx: StepContext, group: Group, targets: Mapping[str, Sequence[Object]]) -> GroupMembership:
    """Returns the group with the project that the order refers to. The project's order must exist."""
    (project,) = targets["project"]
    return GroupMembership(
        group=group,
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
