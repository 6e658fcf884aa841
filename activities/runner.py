"""Turns the declarations of a registry into activities: one for each step, removal and rotation.

An activity runs with a write guard. The read-only checks run the same code without one, and report whether it wants to
write.
"""

from __future__ import annotations

import time
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, replace
from typing import Any

from temporalio import activity

from activities import declared, removal
from activities.clusters import Clusters
from activities.context import Functions, Job
from activities.errors import at_boundary
from activities.guard import Pen
from activities.instrument import instrument
from activities.openbao import OpenBao
from workflows.reconcile.kind import OrderKind, Registry, Step
from workflows.reconcile.sequence import run_steps
from workflows.reconcile.steps import Nudge, Removal, Task
from workflows.reconcile.verdict import Decision, Outcome


@dataclass(frozen=True)
class Looked:
    """The result of a read-only check. `due` is True if a step would write now."""

    outcome: Outcome
    due: bool


class StepRunner:
    """Runs the steps of every kind in a registry. `activities` has them by activity type."""

    def __init__(self, clusters: Clusters, openbao: OpenBao, registry: Registry, functions: Functions) -> None:
        self.registry = registry
        self._clusters = clusters
        self._openbao = openbao
        self._functions = functions
        self.activities: dict[str, Callable[..., Any]] = {}
        for kind in registry:
            self._define(kind)

    async def look(self, task: Task) -> Looked:
        """Checks an order without writing."""
        job, due = await self._job(task), False

        async def execute(step: Step, task: Task) -> Outcome:
            nonlocal due
            decision = await self._decide(step, replace(job, task=task))
            due = due or bool(decision.do)
            return decision.outcome

        outcome = await run_steps(job.kind, task, execute)
        return Looked(outcome, due)

    async def look_removal(self, task: Task) -> Removal:
        """Checks a deleted order without writing."""
        return await removal.remove(await self._job(task), self.registry, self._functions)

    def _define(self, kind: OrderKind) -> None:
        async def remove(task: Task) -> Removal:
            with at_boundary():
                if task.order.paused:
                    return Removal(left=(task.order.paused,))
                return await removal.remove(await self._writing(task, deleting=True), self.registry, self._functions)

        async def rotate(nudge: Nudge) -> None:
            with at_boundary():
                await self._functions[kind.rotation](await self._writing(nudge.task), nudge.generation)

        defined: dict[str, Callable[..., Any]] = {step.name: self._step(step) for step in kind.steps}
        defined[kind.removal] = remove
        if kind.rotation:
            defined[kind.rotation] = rotate
        for name, function in defined.items():
            if name in self.activities:
                raise ValueError(f"{kind.name} declares the activity type {name!r}, which another kind has")
            self.activities[name] = activity.defn(name=name)(function)

    def _step(self, step: Step) -> Callable[[Task], Awaitable[Outcome]]:
        if step.decide is None and step.name not in self._functions:
            raise ValueError(f"step {step.name!r} needs `decide`, or a function in activities/registry.py")

        async def run(task: Task) -> Outcome:
            with at_boundary(), instrument(step.condition):
                return (await self._decide(step, await self._writing(task))).outcome

        return run

    def _decide(self, step: Step, job: Job) -> Awaitable[Decision]:
        return declared.run(job, step.reads, step.decide) if step.decide else self._functions[step.name](job)

    async def _job(self, task: Task) -> Job:
        home = await self._clusters.get(task.ref.cluster)
        return Job(self.registry[task.ref.kind], task, self._clusters, home, self._openbao)

    async def _writing(self, task: Task, *, deleting: bool = False) -> Job:
        """The context with a write guard, unless the order is paused. The deadline counts from this call.

        The guard reads the plane again before the first write. The first attempt of a removal skips that read, because
        `examine` has just made it.
        """
        begun = time.monotonic()
        job = await self._job(task)
        if task.order.paused:
            return job
        rereads = task.plane is not None and not (deleting and activity.info().attempt == 1)
        key = task.order.plane_key
        pen = Pen(
            job.home,
            job.kind.resource,
            task.ref,
            task.order.uid,
            deleting=deleting,
            gone=task.gone,
            begun=begun,
            planes=job.management,
            plane=key if rereads else "",
            consent=(lambda plane: job.kind.consent(task.ref, key, plane)) if rereads and not deleting else None,
        )
        return replace(job, pen=pen)
