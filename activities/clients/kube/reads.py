"""Shares the read of an object between activities that need it at about the same time.

An activity names a moment, and receives the response to a request that was sent after that moment. Its own request
could have returned the same state. Callers must not modify the result.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Coroutine
from typing import Any

from activities.clients.kube import documents
from workflows.api.kinds import Kind

KEPT_SECONDS = 5.0
KEPT_BYTES = 32 * documents.MIB

_Found = dict[str, Any] | None


class SharedReads:
    """Remembers the recent reads of one cluster. `get` reads an object from that cluster."""

    def __init__(self, get: Callable[[Kind, str | None, str], Coroutine[Any, Any, _Found]]) -> None:
        self._get = get
        self._kept_bytes = 0
        self._sent: dict[tuple[Kind, str | None, str], tuple[float, asyncio.Task[_Found]]] = {}

    async def after(self, moment: float, kind: Kind, namespace: str | None, name: str) -> _Found:
        """Returns the object as it was at some time after `moment`, a value of `time.monotonic()`."""
        key = (kind, namespace, name)
        now = time.monotonic()
        if key in self._sent:
            sent_at, request = self._sent[key]
            if sent_at > max(moment, now - KEPT_SECONDS):
                return await asyncio.shield(request)
        request = asyncio.create_task(self._get(kind, namespace, name))
        self._sent[key] = now, request
        size = 0

        def forget() -> None:
            timer.cancel()
            self._kept_bytes -= size
            if self._sent.get(key) == (now, request):
                del self._sent[key]

        def keep_if_possible(_: object) -> None:
            nonlocal size
            if timer.cancelled():
                return
            if request.cancelled() or request.exception():
                forget()
                return
            size = documents.size_of(request.result())
            self._kept_bytes += size
            if self._kept_bytes > KEPT_BYTES:
                forget()

        request.add_done_callback(keep_if_possible)
        timer = asyncio.get_running_loop().call_later(KEPT_SECONDS, forget)
        return await asyncio.shield(request)

    async def since_scheduled(self, kind: Kind, namespace: str | None, name: str) -> _Found:
        """Returns the object as it was at some time after this activity was scheduled.

        Only for objects that the watcher watches: a later change signals the order, which is then reconciled again.
        """
        # Import temporalio only here, because it is slow to import and the CLI does not need it.
        from temporalio import activity

        queued = 0.0
        if activity.in_activity():
            # Both timestamps come from the Temporal server, so clock skew does not affect their difference.
            info = activity.info()
            queued = (info.started_time - info.current_attempt_scheduled_time).total_seconds()
        return await self.after(time.monotonic() - queued, kind, namespace, name)
