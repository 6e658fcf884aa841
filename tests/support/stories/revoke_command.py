"""Runs `revoke` and its undo in a story."""

import asyncio
from types import SimpleNamespace
from unittest.mock import AsyncMock

from activities.api.kubernetes.kinds import LEASE
from activities.api.revoke.request import LABELS, RevokeRequest
from activities.revoke.contract import LeaseRef
from activities.revoke.steps import RevokeEnforcer, RevokePassRunner
from tests.support.registry import REGISTRY
from tests.support.world import run
from worker.cli.revoke import revoke


async def command(story, namespace="team-a", **options):
    """Runs `revoke`, by default without waiting. Returns the exit code."""
    reach = SimpleNamespace(registry=REGISTRY, clusters=AsyncMock(return_value=story.world.clusters))
    given = {"cluster": "", "plane": None, "undo": False, "disable_projects": False, "yes": True, "output": "text"}
    return await revoke.run(reach, namespace=namespace, **({"timeout": 0} | given | options))


async def followed(story, **options):
    """Runs `revoke` while the worker carries it out. Returns the exit code."""
    waiting = asyncio.create_task(command(story, timeout=600, **options))
    await asyncio.sleep(1)
    await settle(story)
    return await waiting


async def recorded(story):
    leases = (await story.admin.list(LEASE, story.plane, labels=LABELS))["items"]
    return RevokeRequest.from_lease(leases[0]) if leases else None


async def one_pass(story):
    lease = LeaseRef(namespace=story.plane, name=(await recorded(story)).name)
    await run(RevokeEnforcer(story.world.clusters, REGISTRY, RevokePassRunner(story.world.steps)).enforce, lease)
    return await recorded(story)


async def settle(story):
    """Passes take turns with the orders and the controllers."""
    for _ in range(60):
        revoke_request = await one_pass(story)
        await story.turns(1, 4)
        if revoke_request.is_settled:
            return revoke_request.report
    raise AssertionError(revoke_request.report)


async def revoked(story):
    await command(story)
    report = await settle(story)
    assert all(each.done for each in report.accesses), report


async def undone(story):
    """The messages for what has not come back, by order."""
    await command(story, undo=True)
    return {each.order: each.message for each in (await settle(story)).accesses if not each.done}
