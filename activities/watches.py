"""Watches that steps share, whoever waits for a kind in a namespace.

A watch takes a connection of its own: to open one costs as much as three requests, and a step waits a second or less.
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
"""What a watch tells: `{type, object}`."""

KEPT_SECONDS = 5.0
"""How long a watch stays open for the next one to wait there."""

_LASTS_SECONDS = 600
_SILENT_SECONDS = 5.0
"""After which a watch is opened anew: its connection may be dead, and steps wait hardly longer."""
_PAUSE_SECONDS = 0.2
_REMEMBERED = 128

_log = logging.getLogger(__name__)


class Watch(Protocol):
    """How a cluster is watched."""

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
        """Tells the listener what a watch from the version `since` would, until what this answers is called."""
        place, version = (kind, namespace), int(since)
        shared = next((each for each in self._open if each.place == place and each.since <= version), None)
        if shared is None:
            shared = _Shared(place, version)
            # It outlives the step that asks first, so it is none of its trace or its log.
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
        """Whatever ends a watch, the next one begins where it was; with all that is there, when that is too old."""
        at, version = shared.since, str(shared.since)
        try:
            while True:
                try:
                    told = self._watch(*shared.place, version, seconds=_LASTS_SECONDS, silence=_SILENT_SECONDS)
                    async for event in told:
                        at = max(at, int(event["object"]["metadata"]["resourceVersion"]))
                        if event["type"] != "BOOKMARK":
                            shared.publish(event)
                    version = str(at)
                except ClusterError as error:
                    _log.debug("a shared watch begins anew: %s", error)
                    version = "" if error.status == 410 else str(at)
                await asyncio.sleep(_PAUSE_SECONDS)
        finally:
            self._open.pop(shared, None)

    def _close_if_unused(self, shared: _Shared) -> None:
        if not shared.listeners and (task := self._open.pop(shared, None)):
            task.cancel()


class _Shared:
    """One open watch: who listens, and what it told lately, for one who comes a moment after his object's first news.

    since  the version after which nothing that it told is forgotten
    """

    def __init__(self, place: tuple[Kind, str], since: int) -> None:
        self.place = place
        self.since = since
        self.listeners: dict[Callable[[Event], None], int] = {}
        self._told: deque[Event] = deque()

    def add(self, since: int, listener: Callable[[Event], None]) -> None:
        self.listeners[listener] = since
        for event in self._told:
            _hand(event, listener, since)

    def publish(self, event: Event) -> None:
        self._told.append(event)
        if len(self._told) > _REMEMBERED:
            self.since = max(self.since, _version(self._told.popleft()))
        for listener, since in list(self.listeners.items()):
            _hand(event, listener, since)


def _hand(event: Event, listener: Callable[[Event], None], since: int) -> None:
    if _version(event) > since:
        try:
            listener(event)
        except Exception as error:
            _log.warning("what a watch told could not be taken: %s", error)


def _version(event: Event) -> int:
    return int(event["object"]["metadata"]["resourceVersion"])
