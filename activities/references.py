"""References between orders: the orders that one refers to, and the orders that hold its deletion."""

from __future__ import annotations

from activities.cluster import Object
from activities.context import Job
from activities.errors import NotServed
from workflows.api.kinds import Kind
from workflows.reconcile.kind import Registry
from workflows.reconcile.verdict import FROZEN_SECONDS, Verdict, false


async def targets(job: Job) -> dict[str, list[Object]]:
    """The orders that this one refers to, by the `noun` of each reference."""
    found = {}
    for reference in job.kind.references:
        key = reference.source_key(job.task.order.spec)
        orders = await _orders(job, reference.target, key[0] if len(key) == 1 else None) if all(key) else []
        found[reference.noun] = [
            each for each in orders if reference.target_key(each["metadata"]["name"], each.get("spec") or {}) == key
        ]
    return found


async def holds(job: Job, registry: Registry) -> tuple[Verdict, ...]:
    """The verdict for the first kind of order that still refers to this one."""
    ref = job.task.ref
    for reference in registry.references:
        if reference.target != job.kind.resource:
            continue
        key = reference.target_key(ref.name, job.task.order.spec)
        orders = await _orders(job, reference.source)
        names = sorted(
            each["metadata"]["name"] for each in orders if reference.source_key(each.get("spec") or {}) == key
        )
        if names:
            message = (
                f"Deletion waits: {reference.source.kind}s in namespace {ref.namespace} name this order as their"
                f" {reference.noun}: {', '.join(map(repr, names))}. Delete them first."
            )
            return (false(job.kind.condition_types[0], reference.hold, message, FROZEN_SECONDS),)
    return ()


async def _orders(job: Job, kind: Kind, name: str | None = None) -> list[Object]:
    """The orders of a kind in this order's namespace. A cluster that does not serve the kind has none."""
    try:
        if name is None:
            return list((await job.home.list(kind, job.task.ref.namespace))["items"])
        found = await job.home.get(kind, job.task.ref.namespace, name)
    except NotServed:
        return []
    return [found] if found else []
