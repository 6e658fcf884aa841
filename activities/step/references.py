"""References between orders: the orders that one refers to, and the orders that hold its deletion."""

from __future__ import annotations

import re
from collections.abc import Mapping
from contextlib import suppress

from activities.clients.errors import ClusterError, NotServed, error_context
from activities.clients.kube.cluster import Object
from activities.step.context import StepContext
from workflows.api.kinds import Kind
from workflows.declaration.kind import Registry
from workflows.declaration.references import Reference, name_at
from workflows.reconcile.concurrency import side_by_side
from workflows.reconcile.verdict import FROZEN_SECONDS, Verdict, not_ready

_NAME = re.compile("[a-z0-9][a-z0-9.-]*")


async def targets(ctx: StepContext) -> dict[str, list[Object]]:
    """Reads the orders that this order refers to, as in `{"user": [body], "project": []}`.

    The keys are the `noun`s of the kind's references. A list is empty if its order does not exist.
    """
    references = ctx.kind.references
    results = await side_by_side(*(_targets(ctx, reference) for reference in references))
    return {reference.noun: orders for reference, orders in zip(references, results, strict=True)}


async def holds(ctx: StepContext, registry: Registry) -> tuple[Verdict, ...]:
    """Returns a False verdict if other orders still refer to this deleted order, and nothing if it may be removed."""
    ref = ctx.inputs.ref
    kinds_on_cluster = registry.definitions(on_target=bool(ref.cluster))
    for reference in registry.references:
        if not reference.hold or reference.target != ctx.kind.resource or reference.source not in kinds_on_cluster:
            continue
        if names := await _holders(ctx, reference):
            message = (
                f"Deletion waits: {reference.source.kind}s in namespace {ref.namespace} name this order as their"
                f" {reference.noun}: {', '.join(map(repr, names))}. Delete them first. {reference.why}"
            )
            return (not_ready(ctx.kind.condition_types[0], reference.hold, message.strip(), FROZEN_SECONDS),)
    return ()


async def _holders(ctx: StepContext, reference: Reference) -> list[str]:
    """Returns the sorted names of the orders that hold this order's deletion through this reference."""
    name = ctx.inputs.ref.name
    order = ctx.inputs.order
    key = dict(zip(reference.fields, reference.target_key(name, order.spec), strict=True))
    sources = await referring(ctx, reference.source, key)
    names = sorted(source["metadata"]["name"] for source in sources if source["metadata"]["uid"] != order.uid)
    if not names or reference.only is None:
        return names
    # Another target with the same values may serve the sources as well.
    is_needed = reference.only(name, await referring(ctx, reference.target, key))
    return names if is_needed else []


async def referring(ctx: StepContext, kind: Kind, names: Mapping[str, str]) -> list[Object]:
    """Lists the orders of a kind in this order's namespace whose references match, as in `{"userRef": "nova"}`."""
    namespace = ctx.inputs.ref.namespace
    fields = {f"spec.{field}.name": name for field, name in names.items()}
    with suppress(NotServed), error_context(f'listing {kind.kind}s in "{namespace}"'):
        try:
            listed = await ctx.home.list(kind, namespace, fields=fields)
        except ClusterError as error:
            if error.status != 400:  # Kubernetes before 1.31, or a definition without selectable fields
                raise
            listed = await ctx.home.list(kind, namespace)
        return [
            order
            for order in listed["items"]
            if all(name_at(order.get("spec") or {}, field) == name for field, name in names.items())
        ]
    return []


async def _targets(ctx: StepContext, reference: Reference) -> list[Object]:
    kind = reference.target
    namespace = ctx.inputs.ref.namespace
    key = reference.source_key(ctx.inputs.order.spec)
    if reference.target_fields:
        return await referring(ctx, kind, dict(zip(reference.target_fields, key, strict=True)))
    with suppress(NotServed), error_context(f"reading referenced {kind.kind} {namespace}/{key[0]}"):
        # A reference is free text, and must not change the request's path.
        if not _NAME.fullmatch(key[0]):
            return []
        if target := await ctx.home.get(kind, namespace, key[0]):
            return [target]
    return []
