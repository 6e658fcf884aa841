"""Runs the stages of a deleted order's removal.

References from other orders hold the whole removal. After that, each stage waits for the one before. If the
ControlPlane is gone, K-ORC has no credentials left, so each stage runs once and none holds the finalizer.
"""

from __future__ import annotations

import logging
from collections.abc import Awaitable
from datetime import timedelta

from activities import claims, declared, references, stores
from activities.context import Functions, Job
from activities.errors import holding_nothing
from workflows.reconcile import gates
from workflows.reconcile.kind import Call, Delete, Registry
from workflows.reconcile.removal import Removing, held_pushes, judge_pushed, judge_removal
from workflows.reconcile.steps import Removal

_log = logging.getLogger(__name__)


async def remove(job: Job, registry: Registry, functions: Functions) -> Removal:
    """Removes as much as possible now, and returns what remains. Without a write guard it only reads."""

    def run(stage: Delete | Call) -> Awaitable[Removing]:
        return _delete(job, stage) if isinstance(stage, Delete) else functions[stage.function](job)

    if held := await references.holds(job, registry):
        return Removal(held=held)
    if gates.cluster_name(job.task.ref) or gates.order_name(job.task.ref):
        return Removal()  # the name is too long for a label, so the order has no children
    for stage in job.kind.stages:
        if job.task.plane is not None:
            removing = await run(stage)
            if removing.left:
                return Removal(left=("a write is due",) if removing.do and job.pen is None else removing.left)
        elif job.pen is not None:
            with holding_nothing(job.log):
                await run(stage)
    return Removal()


async def release_claims(job: Job) -> Removing:
    """The stage that deletes the order's claims."""
    if job.pen is not None:
        await job.pen.lift()
        await claims.drop(job.management, job.task.order.plane_namespace, job.marks.labels)
    return Removing()


async def _delete(job: Job, stage: Delete) -> Removing:
    task, marks = job.task, job.marks
    kinds = [each.resource.kind for each in stage.children]
    async with await declared.projection_of(job, may_lack=() if task.plane else kinds) as projection:
        await declared.read(job, projection, lambda _task, _seen: stage.children)
        lost = await stores.lost(job.management, held_pushes(marks, projection.seen))
        removing = await projection.drive(
            lambda seen: judge_removal(kinds, marks, task.plane, seen, stage.spares, task.order.deleted, lost)
        )
        if task.plane is None:
            # This is the last chance to release a PushSecret whose store is gone.
            lost = await stores.lost(job.management, held_pushes(marks, projection.seen, timedelta()), last=True)
            await projection.drive(lambda seen: judge_pushed(marks, seen, lost))
            _log.error(
                "the ControlPlane is gone: %d children deleted, not waited for", len(removing.left), extra=job.log
            )
    return removing
