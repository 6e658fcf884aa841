"""Puts a story's orders on target clusters, whose administrator can write any spec, status and metadata."""

import asyncio
from contextlib import suppress

from temporalio.exceptions import ApplicationError

from activities.api.kubernetes.kinds import CONTROL_PLANE
from activities.api.orders.identity import OrderRef
from tests.support.registry import REGISTRY
from tests.support.runner import Runner
from tests.support.steps.admission import Registered
from tests.support.stories.databases import Databases

NAMESPACE = "team-b"


def register(story, **targets):
    """Replaces the registered target clusters, oldest first. The worker restarts, so it has nothing cached."""
    clusters = Registered(**targets)
    clusters.management = story.admin
    story.world.clusters = clusters
    story.world.use(Runner(clusters, getattr(story, "engine", None)))
    story.world.restart_runs()
    return clusters


async def assign(story, cluster="edge-1", **more):
    spec = (await story.admin.get(CONTROL_PLANE, story.plane, "cp"))["spec"]
    entry = {"namespace": NAMESPACE, "targetClusterRef": {"name": cluster}, **more}
    await story.edit_plane(namespaceAssignments=[*spec["namespaceAssignments"], entry])
    if isinstance(story, Databases):
        await story.edit_plane(infrastructure={"publishedDatabaseEndpoint": "db.example.org:3306"})


async def on_target(story, *, assigned=True, **more):
    """Registers the cluster edge-1, and returns the reference for an order on it."""
    register(story, **{"edge-1": story.world.target})
    if assigned:
        await assign(story, **more)
    return OrderRef(kind=story.kind.kind, cluster="edge-1", namespace=NAMESPACE, name="mine")


async def write(story, ref, body, sub=None):
    """Patches an order past the rules of its CRD."""
    await story.world.home(ref.cluster).patch(REGISTRY.resources[ref.kind], ref.namespace, ref.name, body, sub=sub)


def set_uid(server, ref, uid):
    """Changes an order's UID, as an administrator can in etcd."""
    server.objects[REGISTRY.resources[ref.kind].plural, ref.namespace, ref.name]["metadata"]["uid"] = uid


async def turns(story, *refs, count=12):
    """Lets the controllers and these orders act. Like the product, a Ready order rests until something changes."""
    seen = {}
    for _ in range(count):
        await story.others_act()
        for ref in refs:
            live = await story.world.find(ref)
            versions = story.admin.version, story.world.home(ref.cluster).version
            if live is None or (seen.get(ref) == versions and story.is_resting(ref, live)):
                continue
            seen[ref] = versions
            deleted = "deletionTimestamp" in live["metadata"]
            await (story.world.torn_down(ref) if deleted else story.world.reconcile(ref))
        story.admin.collect()
        await asyncio.sleep(1)


async def passes(story, ref, count):
    """Like `turns`, but a failed activity only ends its reconciliation."""
    for _ in range(count):
        with suppress(ApplicationError):
            await turns(story, ref, count=1)


async def forged_deletion(story, ref, status, **spec):
    """Creates an order with our finalizer and this status, and deletes it before it was ever reconciled."""
    await story.order(ref, **spec)
    await write(story, ref, {"metadata": {"finalizers": [REGISTRY[ref.kind].finalizer]}})
    await write(story, ref, {"status": status}, "status")
    await story.world.delete(ref)
    await passes(story, ref, 4)
