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
    """The orders that this one refers to, by the `noun` of each reference."""
    found = await side_by_side(*(_targets(ctx, reference) for reference in ctx.kind.references))
    return {reference.noun: orders for reference, orders in zip(ctx.kind.references, found, strict=True)}


async def holds(ctx: StepContext, registry: Registry) -> tuple[Verdict, ...]:
    """The verdict for the first kind of order that still refers to this one."""
    ref, order = ctx.inputs.ref, ctx.inputs.order
    here = registry.definitions(on_target=bool(ref.cluster))
    for reference in registry.references:
        if not reference.hold or reference.target != ctx.kind.resource or reference.source not in here:
            continue
        key = dict(zip(reference.fields, reference.target_key(ref.name, order.spec), strict=True))
        others = (each["metadata"] for each in await referring(ctx, reference.source, key))
        names = sorted(meta["name"] for meta in others if meta["uid"] != order.uid)
        if names and reference.only and not reference.only(ref.name, await referring(ctx, reference.target, key)):
            continue
        if names:
            message = (
                f"Deletion waits: {reference.source.kind}s in namespace {ref.namespace} name this order as their"
                f" {reference.noun}: {', '.join(map(repr, names))}. Delete them first. {reference.why}"
            )
            return (not_ready(ctx.kind.condition_types[0], reference.hold, message.strip(), FROZEN_SECONDS),)
    return ()


async def referring(ctx: StepContext, kind: Kind, names: Mapping[str, str]) -> list[Object]:
    """The orders beside this one whose references have these names. A cluster that does not serve the kind has none."""
    namespace, fields = ctx.inputs.ref.namespace, {f"spec.{field}.name": name for field, name in names.items()}
    with suppress(NotServed), error_context(f'listing {kind.kind}s in "{namespace}"'):
        try:
            found = await ctx.home.list(kind, namespace, fields=fields)
        except ClusterError as error:
            if error.status != 400:  # Kubernetes before 1.31, or a definition without selectable fields
                raise
            found = await ctx.home.list(kind, namespace)
        return [
            each
            for each in found["items"]
            if all(name_at(each.get("spec") or {}, field) == name for field, name in names.items())
        ]
    return []


async def _targets(ctx: StepContext, reference: Reference) -> list[Object]:
    kind, namespace, key = reference.target, ctx.inputs.ref.namespace, reference.source_key(ctx.inputs.order.spec)
    if reference.target_fields:
        return await referring(ctx, kind, dict(zip(reference.target_fields, key, strict=True)))
    with suppress(NotServed), error_context(f"reading referenced {kind.kind} {namespace}/{key[0]}"):
        # A reference is free text, and must not change the request's path.
        if _NAME.fullmatch(key[0]) and (found := await ctx.home.get(kind, namespace, key[0])):
            return [found]
    return []
