"""Obeys an API server's `Retry-After`: no request or watch of the client begins before that time.

A short pause is waited out. During a longer pause requests fail without being sent, so that they occupy no slot of the
worker, and the error carries the remaining time. A pause that is caused by the server's cache of one kind applies only
to that kind, because one broken definition must not stop the others.
"""

from __future__ import annotations

import asyncio
import random
import time
from email.utils import mktime_tz, parsedate_tz

from activities.clients.errors import ClusterError, Overloaded
from workflows.api.kinds import Kind

PATIENCE_SECONDS = 4.0
"""How long one request waits for pauses in all."""

_LONGEST_SECONDS = 300.0
_CACHE_NOT_READY = "storage is (re)initializing"


class RetryAfterPauses:
    """The pauses that one API server has requested."""

    def __init__(self) -> None:
        self._until: dict[Kind | None, float] = {}
        self._messages: dict[Kind | None, str] = {}

    def record(self, kind: Kind, error: ClusterError, retry_after: str) -> bool:
        """Starts the pause that the header `Retry-After` requests, in seconds or as a date. False if there is none."""
        seconds = _parse_retry_after(retry_after)
        if not (seconds > 0 and error.transient):
            return False
        concerns_whole_server = error.status in (429, 503) and _CACHE_NOT_READY not in str(error)
        scope = None if concerns_whole_server else kind
        self._until[scope] = max(self._until.get(scope, 0.0), time.monotonic() + min(seconds, _LONGEST_SECONDS))
        self._messages[scope] = error.message
        return True

    async def wait(self, kind: Kind, context: str, started_at: float) -> None:
        """Waits until the server's pauses for this kind are over.

        Raises `Overloaded` instead if they end more than `PATIENCE_SECONDS` after `started_at`, the request's start.
        """
        while True:
            now = time.monotonic()
            until = max(self._until.get(None, 0.0), self._until.get(kind, 0.0))
            if until <= now:
                return
            # Add jitter, so that the waiting requests are not all sent at the same moment.
            seconds = (until - now) * random.uniform(1, 1.1)
            if until > started_at + PATIENCE_SECONDS:
                raise Overloaded(context, seconds, self._messages[kind] if until == self._until.get(kind) else "")
            await asyncio.sleep(seconds)


def _parse_retry_after(value: str) -> float:
    try:
        date = parsedate_tz(value)
        return mktime_tz(date) - time.time() if date else float(value)
    except (ValueError, OverflowError):
        return 0.0
