"""Runs a step that is declared as two pure functions, and reads declared children."""

from __future__ import annotations

from collections.abc import Callable, Collection, Hashable, Iterable

from activities import references
from activities.context import Job
from activities.projection import Projection
from workflows.reconcile.child import Body, Seen, the
from workflows.reconcile.concurrency import side_by_side
from workflows.reconcile.kind import Beside, Children
from workflows.reconcile.removal import judge_removal
from workflows.reconcile.steps import Task
from workflows.reconcile.verdict import Decision

Reads = Callable[[Task, Seen], Iterable[Body | Children]]


async def run(job: Job, reads: Reads, decide: Callable[[Task, Seen], Decision]) -> Decision:
    """Reads, then decides and writes until the decision wants nothing more."""
    task, keeps = job.task, job.kind.keeps
    async with await projection_of(job) as projection:
        projection.references = await references.targets(job)
        listed = [each.resource.kind for each in await read(job, projection, reads)]

        def with_sweep(seen: Seen) -> Decision:
            decision = decide(task, seen)
            if keeps is None:
                return decision
            undeclared = judge_removal(listed, job.marks, task.plane, seen, keeps(task, seen))
            return decision.model_copy(update={"do": (*decision.do, *undeclared.do)})

        return await projection.drive(with_sweep)


async def projection_of(job: Job, may_lack: Collection[str] = ()) -> Projection:
    """A projection that reaches each declared child on its own cluster."""
    ref, plane = job.task.ref, job.task.plane
    clusters = {Beside.ORDER: ref.cluster, Beside.KEYSTONE: plane.keystone_cluster if plane else ""}
    elsewhere = {
        f"{each.resource.kind}/{each.name(ref)}" if each.name else each.resource.kind: await job.clusters.get(cluster)
        for each in job.kind.children
        if (cluster := clusters.get(each.beside))
    }
    return job.projection(elsewhere, may_lack=may_lack)


async def read(job: Job, projection: Projection, reads: Reads) -> list[Children]:
    """Reads until `reads` names no new objects. Returns the `Children` among them."""
    done: dict[Hashable, Body | Children] = {}
    while True:
        seen = projection.seen
        wanted: dict[Hashable, Body | Children] = {
            _place(job.task, each) if isinstance(each, Children) else the(each): each
            for each in reads(job.task, seen)
            if not isinstance(each, Children) or each.possible(job.task, seen)
        }
        new = [each for place, each in wanted.items() if place not in done]
        if not new:
            return [each for each in done.values() if isinstance(each, Children)]
        await side_by_side(*(_read(job.task, projection, each) for each in new))
        done |= wanted


async def _read(task: Task, projection: Projection, wanted: Body | Children) -> None:
    if isinstance(wanted, Children):
        await projection.follow(*_place(task, wanted))
    else:
        await projection.get(wanted)


def _place(task: Task, children: Children) -> tuple[str, str, str]:
    """Kind, namespace and name. The name is empty for children that are found by their labels."""
    namespaces = {
        Beside.PLANE: task.order.plane_namespace,
        Beside.KEYSTONE: task.plane.keystone_namespace if task.plane else task.order.plane_namespace,
        Beside.ORDER: task.ref.namespace,
    }
    return children.resource.kind, namespaces[children.beside], children.name(task.ref) if children.name else ""
