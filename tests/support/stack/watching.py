"""Records every version of some objects as a watch sees them, so that a state of a few milliseconds is not missed."""

import asyncio
from collections.abc import AsyncIterator, Iterable
from contextlib import asynccontextmanager

from activities.api.kubernetes.kinds import Kind
from activities.clients.errors import ClusterError
from activities.clients.kube.cluster import Cluster, Object
from activities.clients.kube.clusters import connect_management
from deploy.local import kube
from deploy.local.part import Stack


@asynccontextmanager
async def connected(stack: Stack, cluster: str) -> AsyncIterator[Cluster]:
    """A client with the administrator's rights."""
    client = await connect_management(kube.kubeconfig(stack, cluster))
    try:
        yield client
    finally:
        await client.close()


@asynccontextmanager
async def recording(
    cluster: Cluster, kinds: Iterable[Kind], namespace: str | None = None
) -> AsyncIterator[list[Object]]:
    """Yields a list that receives the watch events from now on. A failed watch fails the block.

    If the server can no longer continue a watch, the objects are recorded as they are then.
    """
    events: list[Object] = []

    async def record(kind: Kind, since: str) -> None:
        while True:
            try:
                async for event in cluster.watch(kind, namespace, since, seconds=50):
                    since = event["object"]["metadata"]["resourceVersion"]
                    if event["type"] != "BOOKMARK":
                        events.append(event)
            except ClusterError as error:
                # The API server rebuilds its cache of a kind whose definition has changed.
                if error.status not in (410, 429):
                    raise
                listed = await cluster.list(kind, namespace)
                since = listed["metadata"]["resourceVersion"]
                events.extend({"type": "MODIFIED", "object": {**each, "kind": kind.kind}} for each in listed["items"])

    versions = {kind: (await cluster.list(kind, namespace))["metadata"]["resourceVersion"] for kind in kinds}
    tasks = [asyncio.create_task(record(kind, since)) for kind, since in versions.items()]
    try:
        yield events
    finally:
        for task in tasks:
            task.cancel()
        results = await asyncio.gather(*tasks, return_exceptions=True)
    for result in results:
        if isinstance(result, Exception):
            raise result
