"""A revoke request's run, started as the watcher starts it, over a scripted activity."""

import asyncio
from datetime import UTC, datetime

from temporalio import activity
from temporalio.client import Client, WorkflowHistory

from activities.api.revoke.request import RevokeRequest
from activities.revoke import contract
from tests.support.sandbox import sandbox
from watcher.queue.signals import TemporalSignaller
from worker import assembly
from worker.settings import WorkerSettings
from workflows.lockout.workflow import LockoutRun

_QUEUE = "revoke"


async def revoke_run(client: Client) -> WorkflowHistory:
    """The first pass asks for another. The second is done, but a signal arrives while it runs."""
    since = datetime(2026, 1, 1, tzinfo=UTC)
    revoke_request = RevokeRequest(plane_namespace="openstack", namespace="team-a", since=since, requested=since)
    signaller = TemporalSignaller(client, _QUEUE)
    passes = 0

    @activity.defn(name=contract.ACTIVITY)
    async def enforce(lease: contract.LeaseRef) -> contract.NextPass:
        nonlocal passes
        assert lease.name == revoke_request.name
        passes += 1
        if passes == 2:
            await signaller.signal_revoke(revoke_request)
        return contract.NextPass(seconds=0.01 if passes == 1 else None)

    worker = assembly.build(client, WorkerSettings(task_queue=_QUEUE), [LockoutRun], [enforce], sandbox())
    async with worker, asyncio.timeout(60):
        await signaller.signal_revoke(revoke_request)
        handle = client.get_workflow_handle(f"Lockout:openstack/{revoke_request.name}")
        await handle.result()
        return await handle.fetch_history()
