"""Finds the orders that block an order's deletion, because they refer to it.

A referring order (a *source*) normally blocks the deletion for as long as it exists. A source that will not create
another child for the deleted order blocks it only while its existing children use that order.

On a target cluster, a tenant can edit a reference. The source then also blocks the deletion of the order that its
children still refer to.
"""

import time
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime

from activities.api.children.model import Child
from activities.api.kubernetes.kinds import KORC_ROLE_ASSIGNMENT, LEASE, Kind
from activities.api.kubernetes.meta import Meta
from activities.api.orders import gates
from activities.api.orders.conditions import READY, is_reported_true
from activities.api.orders.declaration import DeclaredKinds, OrderKind, own_claim
from activities.api.orders.references import LINGERING, Reference, name_at, referenced_orders
from activities.api.orders.verdict import FROZEN_SECONDS, WAIT_SECONDS, Verdict, not_ready
from activities.api.revoke.owners import namespace_label
from activities.api.steps.concurrency import run_concurrently
from activities.api.steps.decision import parse_child
from activities.api.steps.payloads import ObservedOrder, StepInput
from activities.clients.errors import NotServed
from activities.clients.kube import namespaces
from activities.clients.kube.cluster import Object
from activities.engine.context import StepContext
from activities.engine.projection import LINGER_SECONDS
from activities.engine.references import list_referring_orders, read_order

_UNDO = (
    "If this deletion was a mistake, you can undo it: pause this order, check that the orders that refer to it still"
    " exist, remove this order's finalizer, and apply it again (docs/how-to/deletions.md)."
)


async def check_deletion_blockers(ctx: StepContext, registry: DeclaredKinds) -> tuple[Verdict, ...]:
    """Returns a False verdict if other orders still need this deleted order, and nothing if it may be removed.

    A step that writes waits a few seconds for sources that are being torn down, which saves a reconciliation.
    """
    kinds_on_cluster = registry.definitions(on_target=bool(ctx.inputs.ref.cluster))
    deadline = 0.0 if ctx.read_only else time.monotonic() + LINGER_SECONDS
    checks = (
        _check_reference(ctx, registry[reference.source.kind], reference, deadline)
        for reference in registry.references
        if reference.blocked_reason and reference.target == ctx.kind.resource and reference.source in kinds_on_cluster
    )
    return tuple(filter(None, await run_concurrently(*checks)))[:1]


async def _check_reference(ctx: StepContext, kind: OrderKind, reference: Reference, deadline: float) -> Verdict | None:
    """Returns the False verdict if orders of this kind block the deletion through this reference."""
    name = ctx.inputs.ref.name
    order = ctx.inputs.order
    key = dict(zip(reference.fields, reference.target_key(name, order.spec), strict=True))
    sources = await list_referring_orders(ctx, reference.source, key)
    edited = []
    if ctx.inputs.ref.cluster and not reference.target_fields:
        edited = await _edited_sources(ctx, kind, reference, sources)
        sources += edited
    if not all(_is_deleted_with_true(source, [READY]) for source in sources):
        # Do not wait, because a source that is not deleted, or that reports an obstacle, will not finish in seconds.
        deadline = 0.0
    holders: list[Meta] = []
    for source in sources:
        meta = Meta.model_validate(source["metadata"])
        if meta.uid == order.uid or (reference.is_guarded and _is_deleted_with_true(source, [READY])):
            continue
        # Skip the requests for further deleted sources once one is certain to block. A project can have hundreds.
        is_settled = meta.deletion_timestamp and holders and reference.blocks_if is None
        if (
            is_settled
            or await _may_create_children(ctx, kind, source, meta)
            or await _has_children(await _context_of(ctx, kind, meta), reference, deadline)
        ):
            holders.append(meta)
    if not holders or (reference.target_fields and await _is_edited(ctx, key)):
        return None
    if reference.blocks_if is None or reference.blocks_if(
        name, await list_referring_orders(ctx, reference.target, key)
    ):
        verdict = _blocked_verdict(ctx, reference, holders)
        # The watcher follows the references in a spec, so no signal comes when an edited source is gone.
        return verdict.model_copy(update={"requeue_after": WAIT_SECONDS}) if edited else verdict

    # The referring orders can use another order instead of this one, so only those that were deleted recently still
    # block its deletion.
    now = datetime.now(UTC)
    ends = {meta.uid: meta.deletion_timestamp + reference.min_wait for meta in holders if meta.deletion_timestamp}
    leaving = [meta for meta in holders if ends.get(meta.uid, now) > now]
    if not leaving:
        return None
    return _blocked_verdict(ctx, reference, leaving).model_copy(update={"until": max(ends.values())})


async def _edited_sources(
    ctx: StepContext, kind: OrderKind, reference: Reference, known: Sequence[Object]
) -> list[Object]:
    """Returns the orders, other than the `known` ones, whose children refer to a child of the deleted order."""
    if reference.child is None:
        return []
    namespace = ctx.inputs.ref.namespace
    (field,) = reference.fields
    names = set()
    for child in await _list_children(ctx, reference.child, namespace_label(kind, namespace)):
        source = kind.labelled_order(child.metadata.labels)
        if source and name_at(child.spec, f"resource.{field}").startswith(ctx.marks.prefix):
            names.add(source.name)
    names -= {source["metadata"]["name"] for source in known}
    orders = await run_concurrently(*(read_order(ctx, reference.source, name) for name in sorted(names)))
    return [order for order in orders if order is not None]


async def _is_edited(ctx: StepContext, key: Mapping[str, str]) -> bool:
    """True if the deleted role assignment grants its role to others than the user and project in its spec."""
    if not ctx.inputs.ref.cluster:
        return False
    assignments = await _list_children(ctx, KORC_ROLE_ASSIGNMENT, ctx.marks.labels)
    resources = [child.spec["resource"] for child in assignments if "resource" in child.spec]
    return any(referenced_orders(resource) != key for resource in resources)


async def _list_children(ctx: StepContext, kind: Kind, labels: Mapping[str, str]) -> list[Child]:
    with suppress(NotServed):
        listed = await ctx.management.list(kind, ctx.inputs.order.plane_namespace, labels=labels)
        return [parse_child(kind, raw) for raw in listed["items"]]
    return []


async def _may_create_children(ctx: StepContext, kind: OrderKind, source: Object, meta: Meta) -> bool:
    """True unless the source is known to create no further child for the deleted order."""
    deleted_at = ctx.inputs.order.deleted
    if deleted_at and meta.creation_timestamp and meta.creation_timestamp >= deleted_at:
        # The source was created during the deletion, as by a GitOps tool, and waits for the next order of this name.
        return False
    if _is_deleted_with_true(source, kind.condition_types):
        # The source was fully provisioned when it was deleted. A slow teardown changes only its `Ready` condition.
        return False
    # A source in a force-deleted namespace never disappears. A normal teardown finishes before this costs a request.
    is_lingering = meta.deletion_timestamp and datetime.now(UTC) - meta.deletion_timestamp >= LINGERING
    return not (is_lingering and await namespaces.is_gone(ctx.order_cluster, ctx.inputs.ref.namespace))


def _is_deleted_with_true(source: Object, conditions: Sequence[str]) -> bool:
    """True if the source is being deleted, and these conditions are still True."""
    status = source.get("status") or {}
    return "deletionTimestamp" in source["metadata"] and all(is_reported_true(status, type_) for type_ in conditions)


async def _context_of(ctx: StepContext, kind: OrderKind, source: Meta) -> StepContext:
    """Returns a read-only context that finds the source's children."""
    ref = ctx.inputs.ref.model_copy(update={"kind": kind.name, "name": source.name})
    order = ObservedOrder(uid=source.uid, plane_key=ctx.inputs.order.plane_key, deleted=source.deletion_timestamp)
    # If a target cluster was renamed, the children of the two orders can be labeled with different cluster names.
    claim = await ctx.management.get(LEASE, order.plane_namespace, own_claim(ref, order)) if ref.cluster else None
    if claim and (labelled_ref := kind.labelled_order(claim["metadata"].get("labels") or {})):
        ref = ref.under(labelled_ref.cluster)
    return replace(ctx, kind=kind, inputs=StepInput(ref=ref, order=order, plane=ctx.inputs.plane), guard=None)


async def _has_children(source: StepContext, reference: Reference, deadline: float) -> bool:
    """True if the source has, or may have, children that still use the deleted order at the deadline."""
    if reference.child is None:
        # The reference declares no kind of child to look for, so assume that the referring order has children.
        return True
    if gates.check_cluster_name(source.inputs.ref) or gates.check_order_name(source.inputs.ref):
        # An order whose name or cluster name is too long for a label has never had children.
        return False
    # List the children instead of trusting the status, which omits those that K-ORC is still working on and those left
    # by an earlier order of the same name.
    kind = reference.child
    async with source.projection_over({}, optional_kinds=[kind]) as projection:
        await projection.list(source.inputs.order.plane_namespace, [kind])
        return await projection.wait_while(lambda observed: bool(observed.of_kind(kind)), deadline)


def _blocked_verdict(ctx: StepContext, reference: Reference, holders: Sequence[Meta]) -> Verdict:
    live = sorted(meta.name for meta in holders if not meta.deletion_timestamp)
    names = live or sorted(meta.name for meta in holders)
    if live:
        advice = " ".join(filter(None, ("Delete them first.", reference.explanation, _UNDO)))
    else:
        advice = "They are already being deleted, and this order will be deleted after them."
    message = (
        f"Deletion waits: {reference.source.kind}s in namespace {ctx.inputs.ref.namespace} refer to this order as their"
        f" {reference.noun}: {', '.join(map(repr, names))}. {advice}"
    )
    return not_ready(ctx.kind.condition_types[0], reference.blocked_reason, message, FROZEN_SECONDS)
