"""Finds the children of the user and the project that an order refers to."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from activities.clients.kube.cluster import Object
from activities.step.context import StepContext
from workflows.api.kinds import LEASE
from workflows.api.orders.keystoneproject import KeystoneProjectStatus
from workflows.api.orders.keystoneuser import KeystoneUserSpec, KeystoneUserStatus
from workflows.api.plane_spec import Group
from workflows.children.manifests import Manifests
from workflows.declaration.kind import OrderKind
from workflows.keystone.membership import GroupMembership, Membership
from workflows.keystoneproject.kind import KIND as PROJECT
from workflows.keystoneuser.kind import KIND as USER
from workflows.reconcile.naming import order_named
from workflows.reconcile.order import OrderRef
from workflows.reconcile.payloads import OrderSeen


async def read(ctx: StepContext, references: Mapping[str, Sequence[Object]]) -> Membership:
    """Both referenced orders must exist."""
    (user,), (project,) = references["user"], references["project"]
    return Membership(
        user_name=KeystoneUserSpec.model_validate(user["spec"]).effective_name(user["metadata"]["name"]),
        user=KeystoneUserStatus.model_validate(user.get("status") or {}),
        user_children=await _children(ctx, USER, user),
        project=KeystoneProjectStatus.model_validate(project.get("status") or {}),
        project_children=await _children(ctx, PROJECT, project),
    )


async def read_for_group(ctx: StepContext, group: Group, references: Mapping[str, Sequence[Object]]) -> GroupMembership:
    """The referenced project must exist."""
    (project,) = references["project"]
    return GroupMembership(
        group=group,
        project=KeystoneProjectStatus.model_validate(project.get("status") or {}),
        project_children=await _children(ctx, PROJECT, project),
    )


async def _children(ctx: StepContext, kind: OrderKind, raw: Object) -> Manifests:
    """The children carry the name that the cluster had at their creation. The claim that their order holds has it."""
    here, meta = ctx.inputs.ref, raw["metadata"]
    ref = OrderRef(kind=kind.name, cluster=here.cluster, namespace=here.namespace, name=meta["name"])
    order = OrderSeen(plane_key=ctx.plane.key, spec=raw["spec"], status=raw.get("status") or {})
    claim = kind.identity.claim(ref, order, ctx.plane) if ref.cluster else ""
    lease = await ctx.management.get(LEASE, ctx.plane.namespace, claim) if claim else None
    if lease is not None and (lease.get("spec") or {}).get("holderIdentity") == ref.workflow_id:
        ref = ref.under((order_named(kind.name, lease["metadata"].get("labels") or {}) or ref).cluster)
    elif here.made_on:  # the referenced order has yet to take its claim over from the former name
        ref = ref.under(here.made_on)
    return Manifests(kind.marks(ref, meta["uid"]), ctx.plane)
