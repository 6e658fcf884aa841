"""Shares the read of an object between activities that need it at about the same time.

An activity names a moment, and receives the response to a request that was sent after that moment. Its own request
could have returned the same state. Callers must not modify the result.
"""

from __future__ import annotations

import asyncio
import time

from temporalio import activity

from activities.clients.kube.cluster import Cluster, Object
from workflows.api.kinds import Kind

KEPT_SECONDS = 5.0

_sent: dict[tuple[Cluster, Kind, str | None, str], tuple[float, asyncio.Task[Object | None]]] = {}


async def after(moment: float, cluster: Cluster, kind: Kind, namespace: str | None, name: str) -> Object | None:
    """The object's state at some time after `moment`, a value of `time.monotonic()`."""
    key, now = (cluster, kind, namespace, name), time.monotonic()
    if key in _sent and _sent[key][0] > max(moment, now - KEPT_SECONDS):
        return await asyncio.shield(_sent[key][1])
    request = asyncio.create_task(cluster.get(kind, namespace, name))
    _sent[key] = now, request

    def forget() -> None:
        if _sent.get(key) == (now, request):
            del _sent[key]

    request.add_done_callback(lambda _: forget() if request.cancelled() or request.exception() else None)
    asyncio.get_running_loop().call_later(KEPT_SECONDS, forget)
    return await asyncio.shield(request)


async def since_scheduled(cluster: Cluster, kind: Kind, namespace: str | None, name: str) -> Object | None:
    """The object's state at some time after this activity was scheduled.

    Only for objects that the watcher watches: a later change signals the order, which is then reconciled again.
    """
    queued = 0.0
    if activity.in_activity():
        info = activity.info()  # both times are the server's
        queued = (info.started_time - info.current_attempt_scheduled_time).total_seconds()
    return await after(time.monotonic() - queued, cluster, kind, namespace, name)
