"""Writes the secret stores for a ControlPlane that c5c3-orders manages, which may have thousands of namespaces.

One list for each kind finds the namespaces that need a write. A step visits as many of them as its deadline allows, and
leaves the others to the next reconciliation.
"""

from __future__ import annotations

import random
from collections.abc import Sequence
from contextlib import aclosing
from dataclasses import dataclass, replace
from functools import partial

from activities.clients.errors import ClusterError
from activities.step.context import StepContext
from workflows.api.controlplane import ControlPlane, allowed_namespaces, with_namespace_lists
from workflows.api.kinds import CONTROL_PLANE
from workflows.api.tenant_store import MISSING_STORES
from workflows.children.removal import RemovalDecision
from workflows.children.state import decide_against_manifest, foreign_or_deleting, matches_manifest, writes_of
from workflows.reconcile.concurrency import run_concurrently
from workflows.reconcile.decision import Decision, Write, WriteOperation, write
from workflows.reconcile.observed import Body, ObjectKey, Observed, parse_child
from workflows.reconcile.verdict import REFRESH_SECONDS, WAIT_SECONDS

_AT_ONCE = 8
"""How many namespaces are written concurrently."""
_RESERVE_SECONDS = 5.0
"""The step starts on no further namespace this close to its deadline."""
_MOST_NAMED = 3
"""How many errors the message quotes."""


@dataclass(frozen=True)
class MissingStores:
    """Describes the stores that are still missing. Only the orders that need them become not Ready.

    writes  a write for each namespace that was not visited, so that a read-only check finds a reconciliation due
    """

    message: str = ""
    requeue_after: float | None = None
    writes: tuple[Write, ...] = ()

    def added_to(self, decision: Decision) -> Decision:
        """Returns the step's decision with these writes added, and with the earlier of both requeues."""
        delays = filter(None, (decision.verdict.requeue_after, self.requeue_after))
        verdict = decision.verdict.model_copy(update={"requeue_after": min(delays, default=None)})
        return replace(decision, verdict=verdict, writes=decision.writes + self.writes)


async def with_allowed_namespaces(ctx: StepContext) -> ControlPlane:
    """Reads the ControlPlane again for `allowedNamespaces`, which a step's input omits to keep histories small."""
    meta = ctx.plane.metadata
    raw = await ctx.management.reads.since_scheduled(CONTROL_PLANE, meta.namespace, meta.name)
    return with_namespace_lists(ctx.plane, (), allowed_namespaces(raw["spec"]) if raw else ())


async def write_stores(ctx: StepContext, desired: Sequence[Body]) -> MissingStores:
    """Writes the missing and the changed objects. A namespace that rejects them does not stop the others."""
    try:
        due = await _objects_to_write(ctx, desired)
    except ClusterError as error:
        if error.transient:
            raise
        return MissingStores(f"{MISSING_STORES} {error}.", REFRESH_SECONDS)

    pending_stores: dict[str, list[Body]] = {}
    for body in due:
        pending_stores.setdefault(body["metadata"]["namespace"], []).append(body)
    errors = {} if ctx.read_only else await _write_pending_stores(ctx, pending_stores)

    if not (pending_stores or errors):
        return MissingStores()
    requeue_after = WAIT_SECONDS if pending_stores else REFRESH_SECONDS
    writes = tuple(write(WriteOperation.APPLY, bodies[0]) for bodies in pending_stores.values())
    return MissingStores(_describe_missing_stores(len(pending_stores), errors), requeue_after, writes)


async def _objects_to_write(ctx: StepContext, desired: Sequence[Body]) -> list[Body]:
    """Returns the objects that are missing, or are the ControlPlane's own and differ from their manifest."""
    due = {ObjectKey.of(body): body for body in desired}
    marks = ctx.marks
    for kind, name in dict.fromkeys((key.kind, key.name) for key in due):
        async with aclosing(ctx.management.pages(kind, name=name)) as pages:
            async for page in pages:
                for raw in page["items"]:
                    key = ObjectKey(kind, raw["metadata"]["namespace"], name)
                    if key not in due:
                        continue
                    child = parse_child(kind, raw)
                    if foreign_or_deleting(child, marks) or matches_manifest(child, due[key]):
                        del due[key]
    return list(due.values())


async def _write_pending_stores(ctx: StepContext, pending_stores: dict[str, list[Body]]) -> dict[str, str]:
    """Writes the store of each namespace in `pending_stores`, until the step's deadline is near.

    It removes the namespaces that it has tried from `pending_stores`, and returns the errors by namespace.
    """
    errors = {}
    # Shuffle, because in a fixed order many failing namespaces could use up every step and starve the rest.
    queue = random.sample(list(pending_stores), len(pending_stores))
    # Put the ControlPlane's namespace last, so that it is popped first. All other namespaces depend on its store.
    queue.sort(key=lambda namespace: namespace == ctx.plane.namespace)

    async def work() -> None:
        while queue and ctx.seconds_left > _RESERVE_SECONDS:
            namespace = queue.pop()
            try:
                await _write_store(ctx, pending_stores.pop(namespace))
            except ClusterError as error:
                if error.transient:
                    raise
                errors[namespace] = str(error)

    await run_concurrently(*(work() for _ in range(_AT_ONCE)))
    return errors


async def _write_store(ctx: StepContext, bodies: Sequence[Body]) -> None:
    """Writes the objects of one namespace. It reads them first, because a foreign one may have appeared meanwhile."""
    async with await ctx.projection() as projection:
        await projection.get(*bodies)
        await projection.drive(partial(_decide_store, ctx, bodies))


def _decide_store(ctx: StepContext, bodies: Sequence[Body], observed: Observed) -> RemovalDecision:
    """Returns the writes that create or update a store's objects. Objects of another owner are left alone."""
    return RemovalDecision(writes=writes_of([decide_against_manifest(body, ctx.marks, observed) for body in bodies]))


def _describe_missing_stores(pending_count: int, errors: dict[str, str]) -> str:
    parts = [f"in namespace {namespace}: {errors[namespace]}" for namespace in sorted(errors)[:_MOST_NAMED]]
    if len(errors) > _MOST_NAMED:
        parts.append(f"{len(errors) - _MOST_NAMED} more could not be written")
    if pending_count:
        parts.append(f"{pending_count} still to be written")
    return f"{MISSING_STORES} {'; '.join(parts)}."
