"""Sends the requests to one API server: time limits, renewed logins, requested pauses, and a cluster that is down."""

from __future__ import annotations

import asyncio
import json
import logging
import time
from collections.abc import AsyncGenerator, Awaitable, Callable, Mapping
from dataclasses import dataclass
from typing import Any

import aiohttp
from opentelemetry import trace

from activities.clients import slots
from activities.clients.errors import ClusterError, Outage
from activities.clients.kube import responses
from activities.clients.kube.overload import Pauses
from activities.clients.kube.transport import Transport
from workflows.api.kinds import Kind

REQUEST_SECONDS = 10.0
_CONCURRENT_REQUESTS = 200  # watches do not count
RENEWED_SECONDS = 10.0
"""Minimum interval between two reloads of rejected credentials."""
SILENCES = 3
"""A target cluster counts as down after this many consecutive requests without a response."""
SILENT_SECONDS = 10.0
"""Interval between trial requests to a cluster that is down."""
SILENT = "Silent"
"""Error reason of a watch that received nothing for too long."""
_NO_ANSWER = (TimeoutError, aiohttp.ClientError, OSError)

_log = logging.getLogger(__name__)


@dataclass(frozen=True)
class Request:
    """One request. `doing` introduces its errors."""

    method: str
    kind: Kind
    path: str
    doing: str
    headers: Mapping[str, str]
    body: object = None


@dataclass
class _Silence:
    """The requests in a row that got no response, the time of the first, and when the next trial is due."""

    count: int = 0
    since: float = 0.0
    trial_at: float = 0.0


class Connection:
    """The connection to one API server.

    where    the cluster in messages
    renew    builds a transport with reloaded credentials, because files and plugins may have newer ones
    refused  a message if the last response rejected our credentials, otherwise empty
    """

    def __init__(self, name: str, transport: Transport, renew: Callable[[], Awaitable[Transport]] | None) -> None:
        self.where = f" on cluster {name}" if name else ""
        self.refused = ""
        self.transport = transport
        self._name = name
        self._former: list[Transport] = []
        self._renew = renew
        self._renewed_at = float("-inf")
        self._silence = _Silence()
        self._pauses = Pauses()
        self._room = asyncio.Semaphore(_CONCURRENT_REQUESTS)

    async def close(self) -> None:
        for transport in (*self._former, self.transport):
            await transport.close()

    async def call(self, request: Request, span: trace.Span) -> dict[str, Any]:
        """The response's object. Raises `ClusterError`."""
        doing = request.doing
        self._refuse_while_silent(doing)
        busy = ClusterError(doing, 0, "NoAnswer", "the cluster is slow, and other orders already wait for it")
        try:
            # Pauses count towards the time limit, which bounds how late a write can reach the server.
            async with slots.using(self._name, busy), asyncio.timeout(REQUEST_SECONDS):
                status, data = await self._exchange(request)
        except (*_NO_ANSWER, ValueError) as error:
            if not self._silence.count:
                self._silence.since = time.monotonic()
            self._silence.count += 1
            raise ClusterError(doing, 0, type(error).__name__, self.transport.explain(error)) from None
        self._silence = _Silence()
        span.set_attribute("http.response.status_code", status)
        self.refused = f"the API server{self.where} does not accept our login" if status == 401 else ""
        if status >= 400:
            raise responses.refusal(doing, status, data)
        if (result := responses.parsed(data)) is None:
            raise responses.unreadable(doing, status)
        return result

    async def stream(self, request: Request, silence: float) -> AsyncGenerator[dict[str, Any]]:
        """The events of a watch. Raises `ClusterError`, also after `silence` seconds without data."""
        kind, doing = request.kind, request.doing
        await self._pauses.wait(kind, doing, time.monotonic())
        try:
            async with await self._send(request, silence) as response:
                if response.status == 401:
                    await self._renew_login()
                if response.status >= 400:
                    refusal = responses.refusal(doing, response.status, await response.read())
                    self._pauses.record(kind, refusal, response.headers.get("Retry-After", ""))
                    raise refusal
                async for line in responses.lines(response.content):
                    event = json.loads(line)
                    if event["type"] == "ERROR":
                        status = event["object"]
                        code, reason = int(status.get("code") or 500), status.get("reason") or ""
                        refusal = ClusterError(doing, code, reason, status.get("message") or "")
                        self._pauses.record(kind, refusal, str((status.get("details") or {}).get("retryAfterSeconds")))
                        raise refusal
                    yield event
        except aiohttp.SocketTimeoutError:
            raise ClusterError(doing, 0, SILENT, f"nothing was received for {silence:g} s") from None
        except _NO_ANSWER as error:
            raise ClusterError(doing, 0, type(error).__name__, self.transport.explain(error)) from None

    async def _exchange(self, request: Request) -> tuple[int, bytes]:
        """Status and body. The request is repeated if it had no effect, after a new login or a short pause."""
        began = time.monotonic()
        while True:
            async with self._room:
                await self._pauses.wait(request.kind, request.doing, began)
                async with await self._send(request) as response:
                    status, data = response.status, await response.read()
            if status == 401:
                repeat = await asyncio.shield(self._renew_login())  # a login plugin may take longer than the request
            elif (pause := response.headers.get("Retry-After")) is not None:
                paused = self._pauses.record(request.kind, responses.refusal("", status, data), pause)
                repeat = paused and status == 429
            else:
                repeat = False
            if not repeat:
                return status, data

    async def _send(self, request: Request, silence: float | None = None) -> aiohttp.ClientResponse:
        limit = aiohttp.ClientTimeout(total=None, sock_connect=5, sock_read=silence)
        return await self.transport.send(request.method, request.path, request.headers, request.body, limit)

    async def _renew_login(self) -> bool:
        """Reloads the credentials and returns True if it did. Open requests continue on the previous transport."""
        if self._renew is None or time.monotonic() < self._renewed_at + RENEWED_SECONDS:
            return False
        self._renewed_at = time.monotonic()
        try:
            renewed = await self._renew()
        except Exception as error:
            _log.warning("the login%s was refused and cannot be renewed: %s", self.where, error)
            return False
        self._former.append(self.transport)
        self.transport = renewed
        if len(self._former) > 2:  # watches on the closed transport reconnect
            await self._former.pop(0).close()
        return True

    def _refuse_while_silent(self, doing: str) -> None:
        """Fails at once while a target cluster is down, except for one trial request every `SILENT_SECONDS`.

        Otherwise the steps that wait for the cluster would occupy all slots of the worker.
        """
        if not self._name or self._silence.count < SILENCES:
            return
        now = time.monotonic()
        if now < self._silence.trial_at:
            error = Outage if now - self._silence.since > SILENT_SECONDS else ClusterError
            raise error(doing, 0, "NoAnswer", "the cluster has not answered lately; it is asked every few seconds")
        self._silence.trial_at = now + SILENT_SECONDS
