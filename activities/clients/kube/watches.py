"""Watches shared by all steps that wait for the same kind in the same namespace.

A watch needs its own connection. Opening it costs as much as three requests, while a step waits a second or less.
It starts at a version, so the API server sends only changes, however many objects exist. Secrets arrive as metadata.

The watches also remember what K-ORC last reported on each deleted object. In a batch, the step that has deleted one
often ends before that report, which no later request can return.
"""

import asyncio
import logging
from collections import deque
from collections.abc import AsyncGenerator, Callable
from contextlib import suppress
from contextvars import Context
from typing import Any, Protocol

from activities.api.kubernetes.kinds import KORC_GROUP, SECRET, Kind
from activities.clients.errors import ClusterError
from activities.clients.kube import bodies

Event = dict[str, Any]
"""A watch event: `{type, object}`."""

KEPT_SECONDS = 30.0
"""How long an unused watch stays open for the next subscriber."""

_MOST_UNUSED = 64
_LASTS_SECONDS = 600
_SILENT_SECONDS = 5.0
"""A watch in use is reopened after this much silence. Its connection may be dead, and steps wait little longer."""
_PAUSE_SECONDS = 0.2
_MOST_DEPARTED = 10_000
_REMEMBERED = 128
_REMEMBERED_BYTES = 2 * bodies.MIB

_log = logging.getLogger(__name__)


class StartWatch(Protocol):
    """The signature of `Cluster.watch`."""

    def __call__(
        self, kind: Kind, namespace: str | None, resource_version: str, *, seconds: int, metadata_only: bool
    ) -> AsyncGenerator[Event]: ...


class SharedWatches:
    """The shared watches on one cluster. `last_messages` has those of each deleted K-ORC object, by its UID."""

    def __init__(self, watch: StartWatch) -> None:
        self.last_messages: dict[str, str] = {}
        self._watch = watch
        self._open: dict[_SharedWatch, asyncio.Task[None]] = {}

    def subscribe(
        self, kind: Kind, namespace: str, since: str, listener: Callable[[Event], None]
    ) -> Callable[[], None]:
        """Calls the listener with every event after version `since`. Returns a function that unsubscribes."""
        place = (kind, namespace)
        version = int(since)
        shared_watch = next(
            (each for each in self._open if each.place == place and each.oldest_version <= version), None
        )
        if shared_watch is None:
            shared_watch = _SharedWatch(place, version, self._remember)
            # The watch outlives its first subscriber, so it must not inherit that step's trace or log context.
            self._open[shared_watch] = asyncio.get_running_loop().create_task(
                self._follow(shared_watch), context=Context()
            )
        shared_watch.add(version, listener)

        def leave() -> None:
            shared_watch.remove(listener)
            unused = [watch for watch in self._open if not watch.listeners]
            for oldest in unused[:-_MOST_UNUSED]:
                self._open.pop(oldest).cancel()

        return leave

    def position(self, kind: Kind, namespace: str) -> str:
        """Returns the latest resource version that an open watch of this kind and namespace has received, or empty.

        A subscription from that version shares the open watch, and needs no request.
        """
        return next((str(each.latest_version) for each in self._open if each.place == (kind, namespace)), "")

    def _remember(self, deleted: dict[str, Any]) -> None:
        conditions = (deleted.get("status") or {}).get("conditions") or ()
        for condition in (each for each in conditions if each["type"] == "Progressing"):
            self.last_messages[deleted["metadata"]["uid"]] = condition.get("message", "")[:100]
        if len(self.last_messages) > _MOST_DEPARTED:
            del self.last_messages[next(iter(self.last_messages))]

    async def close(self) -> None:
        for task in self._open.values():
            task.cancel()
        await asyncio.gather(*self._open.values(), return_exceptions=True)

    async def _follow(self, shared_watch: _SharedWatch) -> None:
        """Runs a shared watch, and restarts it whenever it ends, for as long as it has listeners.

        It resumes at its last version. If the server no longer has that version, it begins with all existing objects.
        """
        version = str(shared_watch.oldest_version)
        try:
            while True:
                try:
                    with suppress(TimeoutError):
                        await shared_watch.receive(self._watch, version)
                    version = str(shared_watch.latest_version)
                except ClusterError as error:
                    _log.debug("a shared watch failed: %s", error)
                    version = "" if error.status == 410 else str(shared_watch.latest_version)
                if not shared_watch.listeners:
                    return
                await asyncio.sleep(_PAUSE_SECONDS)
        finally:
            self._open.pop(shared_watch, None)


class _SharedWatch:
    """One open watch, with its listeners and a buffer of recent events for late subscribers.

    oldest_version  the buffer has all events after this version
    latest_version  the latest version received
    """

    def __init__(self, place: tuple[Kind, str], since: int, on_deletion: Callable[[dict[str, Any]], None]) -> None:
        self.place = place
        self._on_deletion = on_deletion
        self.oldest_version = self.latest_version = since
        self.listeners: dict[Callable[[Event], None], int] = {}
        self._recent: deque[tuple[int, Event, int]] = deque()
        self._recent_bytes = 0
        self._timeout: asyncio.Timeout | None = None

    def add(self, since: int, listener: Callable[[Event], None]) -> None:
        self.listeners[listener] = since
        if len(self.listeners) == 1:
            self._restart_timeout()
        for version, event, _ in self._recent:
            if version > since:
                _deliver(event, listener)

    def remove(self, listener: Callable[[Event], None]) -> None:
        self.listeners.pop(listener, None)
        if not self.listeners:
            self._restart_timeout()

    async def receive(self, watch: StartWatch, version: str) -> None:
        """Publishes the events of one request. Raises `TimeoutError` if the watch is silent or unused for too long."""
        events = watch(*self.place, version, seconds=_LASTS_SECONDS, metadata_only=self.place[0] == SECRET)
        try:
            async with asyncio.timeout(None) as self._timeout:
                self._restart_timeout()
                async for event in events:
                    at = int(event["object"]["metadata"]["resourceVersion"])
                    self.latest_version = max(self.latest_version, at)
                    if self.listeners:
                        self._restart_timeout()
                    if event["type"] != "BOOKMARK":
                        self._publish(at, event)
                    # Release the event's memory, because the next one may not come for minutes.
                    del event
        finally:
            self._timeout = None

    def _restart_timeout(self) -> None:
        if self._timeout is not None and not self._timeout.expired():
            seconds = _SILENT_SECONDS if self.listeners else KEPT_SECONDS
            self._timeout.reschedule(asyncio.get_running_loop().time() + seconds)

    def _publish(self, version: int, event: Event) -> None:
        if event["type"] == "DELETED" and self.place[0].group == KORC_GROUP:
            self._on_deletion(event["object"])
        size = bodies.size_of(event)
        self._recent.append((version, event, size))
        self._recent_bytes += size
        while len(self._recent) > _REMEMBERED or self._recent_bytes > _REMEMBERED_BYTES:
            oldest, _, size = self._recent.popleft()
            self._recent_bytes -= size
            self.oldest_version = max(self.oldest_version, oldest)
        for listener, since in list(self.listeners.items()):
            if version > since:
                _deliver(event, listener)


def _deliver(event: Event, listener: Callable[[Event], None]) -> None:
    try:
        listener(event)
    except Exception as error:
        _log.warning("a watch event could not be handled: %s", error)
