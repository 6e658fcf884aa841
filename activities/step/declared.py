"""Runs a step that is declared as two pure functions, and reads declared children."""

from __future__ import annotations

from collections.abc import Callable, Collection, Hashable, Iterable

from activities.clients.kube.cluster import Object
from activities.projection.projection import Projection
from activities.step import references
from activities.step.context import StepContext
from workflows.declaration.kind import Beside, Children
from workflows.keystone.child import Body, Seen, the
from workflows.keystone.removal import decide_removal
from workflows.reconcile.concurrency import side_by_side
from workflows.reconcile.payloads import StepInput
from workflows.reconcile.verdict import WAIT_SECONDS, Decision

Reads = Callable[[StepInput, Seen], Iterable[Body | Children]]


async def run(ctx: StepContext, reads: Reads, decide: Callable[[StepInput, Seen], Decision]) -> Decision:
    """Reads, then decides and writes until the decision wants nothing more."""
    inputs, keeps = ctx.inputs, ctx.kind.keeps
    async with await projection_of(ctx) as projection:
        projection.references = await references.targets(ctx)
        listed = [each.resource.kind for each in await read(ctx, projection, reads)]

        def with_sweep(seen: Seen) -> Decision:
            decision = decide(inputs, seen)
            if keeps is None or not decision.verdict.status:  # a replacement has to work first
                return decision
            undeclared = decide_removal(listed, ctx.marks, inputs.plane, seen, keeps(inputs, seen))
            if not undeclared.left:
                return decision
            message = f"{decision.verdict.message} A child that is no longer declared remains: {undeclared.left[0]}"
            verdict = decision.verdict.model_copy(update={"message": message, "requeue_after": WAIT_SECONDS})
            do = (*decision.do, *undeclared.do)
            return decision.model_copy(update={"verdict": verdict, "do": do, "stays": undeclared.stays})

        return await projection.drive(with_sweep)


async def projection_of(
    ctx: StepContext, may_lack: Collection[str] = (), fill: Callable[[Object], Object] = lambda body: body
) -> Projection:
    """A projection that reaches each declared child on its own cluster."""
    ref, plane = ctx.inputs.ref, ctx.inputs.plane
    clusters = {Beside.ORDER: ref.cluster, Beside.KEYSTONE: plane.keystone_cluster if plane else ""}
    elsewhere = {
        f"{each.resource.kind}/{each.name(ref)}" if each.name else each.resource.kind: await ctx.clusters.get(cluster)
        for each in ctx.kind.children
        if (cluster := clusters.get(each.beside))
    }
    return ctx.projection(elsewhere, fill=fill, may_lack=may_lack)


async def read(ctx: StepContext, projection: Projection, reads: Reads) -> list[Children]:
    """Reads until `reads` names no new objects. Returns the `Children` among them."""
    done: dict[Hashable, Body | Children] = {}
    while True:
        seen = projection.seen
        wanted: dict[Hashable, Body | Children] = {
            _place(ctx.inputs, each) if isinstance(each, Children) else the(each): each
            for each in reads(ctx.inputs, seen)
            if not isinstance(each, Children) or each.possible(ctx.inputs, seen)
        }
        new = [each for place, each in wanted.items() if place not in done]
        if not new:
            return [each for each in done.values() if isinstance(each, Children)]
        await side_by_side(*(_read(ctx.inputs, projection, each) for each in new))
        done |= wanted


async def _read(inputs: StepInput, projection: Projection, wanted: Body | Children) -> None:
    if isinstance(wanted, Children):
        await projection.follow(*_place(inputs, wanted))
    else:
        await projection.get(wanted)


def _place(inputs: StepInput, children: Children) -> tuple[str, str, str]:
    """Kind, namespace and name. The name is empty for children that are found by their labels."""
    namespaces = {
        Beside.PLANE: inputs.order.plane_namespace,
        Beside.KEYSTONE: inputs.plane.keystone_namespace if inputs.plane else inputs.order.plane_namespace,
        Beside.ORDER: inputs.ref.namespace,
    }
    return children.resource.kind, namespaces[children.beside], children.name(inputs.ref) if children.name else ""
