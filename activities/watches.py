"""Watches shared by all steps that wait for the same kind in the same namespace.

A watch needs its own connection. Opening it costs as much as three requests, while a step waits a second or less.
"""

from __future__ import annotations

import asyncio
import logging
from collections import deque
from collections.abc import AsyncGenerator, Callable
from contextvars import Context
from typing import TYPE_CHECKING, Any, Protocol

from activities.errors import ClusterError

if TYPE_CHECKING:
    from workflows.api.kinds import Kind

Event = dict[str, Any]
"""A watch event: `{type, object}`."""

KEPT_SECONDS = 5.0
"""How long an unused watch stays open for the next subscriber."""

_LASTS_SECONDS = 600
_SILENT_SECONDS = 5.0
"""A watch is reopened after this much silence, because its connection may be dead and steps wait little longer."""
_PAUSE_SECONDS = 0.2
_REMEMBERED = 128

_log = logging.getLogger(__name__)


class Watch(Protocol):
    """The signature of `Cluster.watch`."""

    def __call__(
        self, kind: Kind, namespace: str | None, resource_version: str, *, seconds: int, silence: float
    ) -> AsyncGenerator[Event]: ...


class Watches:
    """The shared watches on one cluster."""

    def __init__(self, watch: Watch) -> None:
        self._watch = watch
        self._open: dict[_Shared, asyncio.Task[None]] = {}

    def subscribe(
        self, kind: Kind, namespace: str, since: str, listener: Callable[[Event], None]
    ) -> Callable[[], None]:
        """Calls the listener with every event after version `since`. Returns a function that unsubscribes."""
        place, version = (kind, namespace), int(since)
        shared = next((each for each in self._open if each.place == place and each.since <= version), None)
        if shared is None:
            shared = _Shared(place, version)
            # The watch outlives its first subscriber, so it must not inherit that step's trace or log context.
            self._open[shared] = asyncio.get_running_loop().create_task(self._follow(shared), context=Context())
        shared.add(version, listener)

        def leave() -> None:
            shared.listeners.pop(listener, None)
            if not shared.listeners:
                asyncio.get_running_loop().call_later(KEPT_SECONDS, self._close_if_unused, shared)

        return leave

    async def close(self) -> None:
        for task in self._open.values():
            task.cancel()
        await asyncio.gather(*self._open.values(), return_exceptions=True)

    async def _follow(self, shared: _Shared) -> None:
        """Resumes an ended watch at its last version, or with all existing objects if that version is too old."""
        at, version = shared.since, str(shared.since)
        try:
            while True:
                try:
                    events = self._watch(*shared.place, version, seconds=_LASTS_SECONDS, silence=_SILENT_SECONDS)
                    async for event in events:
                        at = max(at, int(event["object"]["metadata"]["resourceVersion"]))
                        if event["type"] != "BOOKMARK":
                            shared.publish(event)
                    version = str(at)
                except ClusterError as error:
                    _log.debug("restarting a shared watch: %s", error)
                    version = "" if error.status == 410 else str(at)
                await asyncio.sleep(_PAUSE_SECONDS)
        finally:
            self._open.pop(shared, None)

    def _close_if_unused(self, shared: _Shared) -> None:
        if not shared.listeners and (task := self._open.pop(shared, None)):
            task.cancel()


class _Shared:
    """One open watch, with its listeners and a buffer of recent events for late subscribers.

    since  the buffer has all events after this version
    """

    def __init__(self, place: tuple[Kind, str], since: int) -> None:
        self.place = place
        self.since = since
        self.listeners: dict[Callable[[Event], None], int] = {}
        self._recent: deque[Event] = deque()

    def add(self, since: int, listener: Callable[[Event], None]) -> None:
        self.listeners[listener] = since
        for event in self._recent:
            _deliver(event, listener, since)

    def publish(self, event: Event) -> None:
        self._recent.append(event)
        if len(self._recent) > _REMEMBERED:
            self.since = max(self.since, _version(self._recent.popleft()))
        for listener, since in list(self.listeners.items()):
            _deliver(event, listener, since)


def _deliver(event: Event, listener: Callable[[Event], None], since: int) -> None:
    if _version(event) > since:
        try:
            listener(event)
        except Exception as error:
            _log.warning("a watch event could not be handled: %s", error)


def _version(event: Event) -> int:
    return int(event["object"]["metadata"]["resourceVersion"])
