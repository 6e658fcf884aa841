"""The activity `evict_pods`, on the fake API server."""

import asyncio
from datetime import UTC, datetime, timedelta

import pytest

from activities.api.kubernetes.kinds import EVENT, LEASE, POD, POD_CONTROLLERS
from activities.clients.errors import ClusterError
from activities.workloads.replacements import Progress
from activities.workloads.steps import PodEvictor
from tests.support import pods
from tests.support.stories.tenants import story_test
from tests.support.world import run

REPLICA_SET = POD_CONTROLLERS[1]


class Namespace:
    """A user's credential is replaced now. Evicted pods disappear, and are not replaced."""

    def __init__(self, story):
        self.story, self.ref, self.evicted = story, story.part("one", "user"), []
        story.admin.evict = self._evict

    async def start(self, controller, *names, started=None, owner=None):
        admin, namespace = self.story.admin, self.ref.namespace
        body = pods.controller("ReplicaSet", controller, namespace, len(names))
        body["metadata"]["ownerReferences"] = [pods.reference(owner)] if owner else []
        stored = await admin.create(REPLICA_SET, body)
        for name in names:
            await admin.create(POD, pods.pod(name, stored, f"{self.ref.name}-credentials"))
            status = pods.running(started or datetime.now(UTC))
            await admin.patch(POD, namespace, name, {"status": status}, sub="status")
        await asyncio.sleep(10)
        now = datetime.now(UTC)
        self.progress = Progress(credential="2", delivered_at=now, stale_before=now, evict_at=now)

    async def _evict(self, namespace, name, uid):
        await asyncio.sleep(1)
        self.evicted.append(name)
        await self.story.admin.delete(POD, namespace, name, uid)

    async def check(self):
        inputs = (await self.story.world.inputs(self.ref)).with_status(self.progress.fields)
        result = await run(PodEvictor(self.story.world.steps).evict_pods, inputs)
        self.progress = result.progress
        return result


@story_test
async def test_concurrent_activities_evict_one_pod_with_an_event_and_none_before_its_time(story):
    it = Namespace(story)
    await it.start("web", "a", "b")
    it.progress = it.progress.changed(evict_at=datetime.now(UTC) + timedelta(seconds=30))
    assert ((await it.check()).verdict, it.evicted) == (None, [])
    await asyncio.sleep(30)
    await asyncio.gather(it.check(), it.check())
    assert ((await it.check()).verdict.reason, it.evicted) == ("Evicting", ["a"])
    assert (await story.admin.list(LEASE, "c5c3-system"))["items"] == []
    (event,) = (await story.admin.list(EVENT, it.ref.namespace))["items"]
    assert (event["involvedObject"]["name"], "KeystoneUser one-user" in event["message"]) == ("a", True)


@story_test
async def test_replica_set_that_cannot_replace_its_only_pod_stops_the_others_of_its_owner(story):
    it = Namespace(story)
    rollout = {"apiVersion": "argoproj.io/v1alpha1", "kind": "Rollout", "metadata": {"name": "web", "uid": "1"}}
    for name in "abc":
        await it.start(f"set-{name}", name, owner=rollout)
    for _ in range(3):
        await it.check()
    assert it.evicted == ["a"]


@story_test
async def test_unavailable_pod_of_another_replica_set_of_the_same_owner_is_waited_for(story):
    it = Namespace(story)
    rollout = {"apiVersion": "argoproj.io/v1alpha1", "kind": "Rollout", "metadata": {"name": "web", "uid": "1"}}
    await it.start("old", "a", owner=rollout)
    progress = it.progress
    await asyncio.sleep(10)
    await it.start("new", "b", owner=rollout)
    failing = {"status": pods.running(datetime.now(UTC), ready=False)}
    await story.admin.patch(POD, it.ref.namespace, "b", failing, sub="status")
    it.progress = progress
    assert ((await it.check()).verdict.reason, it.evicted) == ("Evicting", [])


@story_test
async def test_new_pod_on_a_node_with_a_slow_clock_is_not_evicted_again(story):
    it = Namespace(story)
    await it.start("other", "restarted", started=datetime.now(UTC) + timedelta(hours=1))
    progress = it.progress
    await asyncio.sleep(10)
    await it.start("web", "a", started=datetime.now(UTC) - timedelta(hours=1))
    it.progress = progress
    assert ((await it.check()).verdict.reason, it.progress.evict_at) == ("NoReplacedCredentials", None)


@story_test
async def test_first_credential_without_stale_pods_has_no_condition(story):
    it = Namespace(story)
    await it.start("web", "a")
    it.progress = it.progress.changed(stale_before=(await story.world.inputs(it.ref)).order.created)
    assert ((await it.check()).verdict, it.progress.evict_at) == (None, None)


@pytest.mark.parametrize(("status", "reason"), [(403, None), (503, "PodsNotChecked")])
@story_test
async def test_missing_permission_is_silent_and_any_other_failure_is_reported(story, status, reason):
    it = Namespace(story)
    await it.start("web", "a", "b")
    request = story.admin._request

    async def failing(method, kind, *arguments, **options):
        if kind == POD:
            raise ClusterError("listing pods", status, "", "")
        return await request(method, kind, *arguments, **options)

    story.admin._request = failing
    result = await it.check()
    assert (result.verdict and result.verdict.reason, bool(result.again_at)) == (reason, bool(reason))
    assert result.progress.evict_at is not None
