"""The activity `evict_pods`, on the fake API server."""

import asyncio
from datetime import UTC, datetime

import pytest

from activities.api.kinds import LEASE, POD, POD_CONTROLLERS
from activities.clients.errors import ClusterError
from activities.workloads.steps import PodEvictor
from tests.support import pods
from tests.support.stories.rotation import rotate
from tests.support.stories.tenants import story_test
from tests.support.world import run

STATEFUL_SET = POD_CONTROLLERS[2]


async def rotated_with_two_pods(story):
    """Returns a function that runs the activity, and the list of the pods that it evicts."""
    ref, evicted = story.part("one", "user"), []
    owner = await story.admin.create(STATEFUL_SET, pods.controller("StatefulSet", "web", ref.namespace))
    for name in "ab":
        await story.admin.create(POD, pods.pod(name, owner, f"{ref.name}-credentials"))
        await story.admin.patch(POD, ref.namespace, name, {"status": pods.running(datetime.now(UTC))}, sub="status")
    await story.turns(1, 10)
    await rotate(story, ref, 1)
    await story.turns(8, 1)

    async def evict(namespace, name, uid):
        await asyncio.sleep(1)
        evicted.append(name)
        await story.admin.delete(POD, namespace, name, uid)

    async def evict_pods():
        return await run(PodEvictor(story.world.steps).evict_pods, await story.world.inputs(ref))

    story.admin.evict = evict
    return evict_pods, evicted


@story_test
async def test_concurrent_activities_evict_one_pod_and_none_in_the_first_five_minutes(story):
    evict_pods, evicted = await rotated_with_two_pods(story)
    assert ((await evict_pods()).verdict, evicted) == (None, [])
    await asyncio.sleep(300)
    results = await asyncio.gather(evict_pods(), evict_pods())
    assert ([each.verdict.reason for each in results], evicted) == (["Evicting"] * 2, ["a"])
    assert (await story.admin.list(LEASE, "c5c3-system"))["items"] == []


@pytest.mark.parametrize(("status", "reason"), [(403, None), (503, "PodsNotChecked")])
@story_test
async def test_missing_permission_is_silent_and_any_other_failure_is_reported(story, status, reason):
    evict_pods, _ = await rotated_with_two_pods(story)
    await asyncio.sleep(300)
    request = story.admin._request

    async def failing(method, kind, *arguments, **options):
        if kind == POD:
            raise ClusterError("listing pods", status, "", "")
        return await request(method, kind, *arguments, **options)

    story.admin._request = failing
    result = await evict_pods()
    assert (result.verdict and result.verdict.reason, bool(result.again_at)) == (reason, bool(reason))
