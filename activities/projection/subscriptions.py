"""Keeps a step's cache current while the step waits for a controller.

Events come from the watches that all steps share. Each subscription starts at the version of a list or of a write. The
events of Secrets have no data, so a followed Secret is read again after each of them.
"""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Awaitable, Callable
from functools import partial

from activities.clients import slots
from activities.clients.errors import ClusterError
from activities.clients.kube.watches import Event
from activities.projection.reader import Reader, WatchScope
from workflows.api.kinds import LEASE, SECRET
from workflows.reconcile.concurrency import run_concurrently
from workflows.reconcile.observed import ObjectKey
from workflows.reconcile.ownership import OwnershipMarks

_log = logging.getLogger(__name__)


class Subscriptions:
    """Subscribes one step to the events of its children, and records them in its cache."""

    def __init__(self, reader: Reader, marks: OwnershipMarks, plane_namespace: str) -> None:
        self._reader = reader
        self._cache = reader.cache
        self._marks = marks
        self._plane_namespace = plane_namespace
        self._by_name: set[ObjectKey] = set()
        self._secrets: set[ObjectKey] = set()
        self._changed_secrets: set[ObjectKey] = set()
        self._open: dict[WatchScope | ObjectKey, Callable[[], None]] = {}

    def close(self) -> None:
        for unsubscribe in self._open.values():
            unsubscribe()

    @property
    def backend(self) -> str:
        """Returns the name under which `slots` counts this step's waits: the watched API groups and the plane.

        The name has the plane's namespace, so that an outage of one plane's servers does not limit other planes.
        """
        watched = sorted({scope.kind.group for scope in self._open if scope.kind.group})
        return f"{', '.join(watched) or 'Secrets'} for {self._plane_namespace}"

    def follow(self, key: ObjectKey) -> None:
        """Subscribes to objects that were just listed. A named object need not carry the order's labels."""
        self._by_name.add(key)
        self._subscribe(self._reader.scope_of(key))

    def follow_secret(self, key: ObjectKey) -> None:
        self._secrets.add(key)

    async def change(self, until: float, *, from_other_order: bool = False) -> bool:
        """Waits for an event of the order's children. False on a timeout, or if `slots` does not allow the wait."""
        if until <= time.monotonic():
            return False
        own = (key for key, child in self._cache.children.items() if self._marks.owns(child.metadata))
        # Do not watch the order's Secrets and Leases. No controller writes them, and the worker
        # lacks permission to watch Leases.
        scopes = {self._reader.scope_of(key) for key in own if key.kind not in (SECRET, LEASE)}
        subscribing = [self._subscribe_to_children(scope) for scope in scopes if scope not in self._open]
        subscribing += [self._subscribe_to_secret(key) for key in self._secrets if key not in self._open]
        await _best_effort_read(run_concurrently(*subscribing), until - time.monotonic())
        wait = slots.wait_for_other_order if from_other_order else partial(slots.wait_for, self.backend)
        if not await wait(self._cache.changed, until - time.monotonic()):
            return False
        while self._changed_secrets:
            await _best_effort_read(self._reader.get(self._changed_secrets.pop()), max(until - time.monotonic(), 1))
        return True

    async def _subscribe_to_children(self, scope: WatchScope) -> None:
        if scope not in self._reader.since:
            # These children were only read by name, so list them to get a resource version for starting the watch.
            keys = [key for key in self._cache.children if self._reader.scope_of(key) == scope]
            await run_concurrently(*map(self._reader.list, keys))
        self._subscribe(scope)

    def _subscribe(self, scope: WatchScope) -> None:
        since = self._reader.since.get(scope)
        if since and scope not in self._open:
            listener = partial(self._on_event, scope)
            self._open[scope] = scope.cluster.watches.subscribe(scope.kind, scope.namespace, since, listener)

    def _on_event(self, scope: WatchScope, event: Event) -> None:
        meta = event["object"]["metadata"]
        key = ObjectKey(scope.kind, scope.namespace, meta["name"])
        known = self._cache.children.get(key)
        labelled = self._marks.labels.items() <= (meta.get("labels") or {}).items()
        was_ours = known is not None and self._marks.owns(known.metadata)
        if not (labelled or was_ours or key in self._by_name):
            return
        if self._reader.scope_of(key) != scope:
            # Ignore the event, because the order's child of this name is on a different cluster.
            return
        if event["type"] == "DELETED":
            self._cache.record_deleted(key, meta["uid"])
        else:
            self._cache.record(key.kind, event["object"], partial=key.kind == SECRET)

    async def _subscribe_to_secret(self, key: ObjectKey) -> None:
        def on_event(event: Event) -> None:
            if event["object"]["metadata"]["name"] == key.name and self._cache.is_newer(key, event["object"]):
                self._changed_secrets.add(key)
                self._cache.changed.set()

        cluster = self._reader.cluster_of(key)
        since = self._reader.secrets_since.get(key)
        if not since:
            listed = await cluster.list(SECRET, key.namespace, name=key.name, metadata_only=True)
            since = listed["metadata"]["resourceVersion"]
            for item in listed["items"]:
                on_event({"object": item})
        self._open[key] = cluster.watches.subscribe(SECRET, key.namespace, since, on_event)


async def _best_effort_read(read: Awaitable[object], seconds: float) -> None:
    """Awaits a read for at most `seconds`, and ignores its failure.

    The read only helps the step to wait for a controller. Without it, a later reconciliation continues the work.
    """
    try:
        async with asyncio.timeout(seconds):
            await read
    except (ClusterError, TimeoutError) as error:
        _log.debug("could not read a Kubernetes object while waiting for it to change: %s", error)
