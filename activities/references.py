"""References between orders: the orders that one refers to, and the orders that hold its deletion."""

from __future__ import annotations

from activities.cluster import Object
from activities.context import StepContext
from activities.errors import NotServed
from workflows.api.kinds import Kind
from workflows.reconcile.kind import Registry
from workflows.reconcile.verdict import FROZEN_SECONDS, Verdict, false


async def targets(ctx: StepContext) -> dict[str, list[Object]]:
    """The orders that this one refers to, by the `noun` of each reference."""
    found = {}
    for reference in ctx.kind.references:
        key = reference.source_key(ctx.inputs.order.spec)
        orders = await _orders(ctx, reference.target, key[0] if len(key) == 1 else None) if all(key) else []
        found[reference.noun] = [
            each for each in orders if reference.target_key(each["metadata"]["name"], each.get("spec") or {}) == key
        ]
    return found


async def holds(ctx: StepContext, registry: Registry) -> tuple[Verdict, ...]:
    """The verdict for the first kind of order that still refers to this one."""
    ref = ctx.inputs.ref
    here = registry.definitions(on_target=bool(ref.cluster))
    for reference in registry.references:
        if reference.target != ctx.kind.resource or reference.source not in here:
            continue
        key = reference.target_key(ref.name, ctx.inputs.order.spec)
        orders = [
            each for each in await _orders(ctx, reference.source) if each["metadata"]["uid"] != ctx.inputs.order.uid
        ]
        names = sorted(
            each["metadata"]["name"] for each in orders if reference.source_key(each.get("spec") or {}) == key
        )
        if names:
            message = (
                f"Deletion waits: {reference.source.kind}s in namespace {ref.namespace} name this order as their"
                f" {reference.noun}: {', '.join(map(repr, names))}. Delete them first."
            )
            return (false(ctx.kind.condition_types[0], reference.hold, message, FROZEN_SECONDS),)
    return ()


async def _orders(ctx: StepContext, kind: Kind, name: str | None = None) -> list[Object]:
    """The orders of a kind in this order's namespace. A cluster that does not serve the kind has none."""
    try:
        if name is None:
            return list((await ctx.home.list(kind, ctx.inputs.ref.namespace))["items"])
        found = await ctx.home.get(kind, ctx.inputs.ref.namespace, name)
    except NotServed:
        return []
    return [found] if found else []
