"""A lockout's run, as the watcher starts it."""

from __future__ import annotations

import asyncio
from datetime import UTC, datetime

from temporalio import activity
from temporalio.testing import WorkflowEnvironment

from tests.support.sandbox import sandbox
from watcher.queue.signals import TemporalSignaller
from worker import assembly
from worker.settings import WorkerSettings
from workflows.api.lockout import Lockout
from workflows.lockout import contract
from workflows.lockout.workflow import LockoutRun


async def test_a_run_repeats_until_it_is_done_and_loses_no_signal(clock_env: WorkflowEnvironment) -> None:
    now = datetime.now(UTC)
    lockout = Lockout(plane_namespace="openstack", namespace="team-a", since=now, requested=now)
    signaller = TemporalSignaller(clock_env.client, "lockouts")
    passes: list[str] = []

    @activity.defn(name=contract.ACTIVITY)
    async def enforce(lease: contract.LeaseRef) -> contract.Next:
        passes.append(lease.name)
        if len(passes) == 2:
            await signaller.signal_lockout(lockout)
        return contract.Next(seconds=0.01 if len(passes) == 1 else None)

    settings = WorkerSettings(task_queue="lockouts")
    async with assembly.build(clock_env.client, settings, [LockoutRun], [enforce], sandbox()), asyncio.timeout(60):
        for expected in (3, 4):
            await signaller.signal_lockout(lockout)
            await clock_env.client.get_workflow_handle(f"Lockout:openstack/{lockout.name}").result()
            assert passes == [lockout.name] * expected
