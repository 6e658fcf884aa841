"""Sends the requests to one API server: time limits, renewed logins, requested pauses, and a cluster that is down."""

from __future__ import annotations

import asyncio
import json
import time
from collections.abc import AsyncGenerator, Mapping
from dataclasses import dataclass
from typing import Any

import aiohttp
from opentelemetry import trace

from activities.clients import slots
from activities.clients.errors import ClusterError, ClusterOutage
from activities.clients.kube import responses
from activities.clients.kube.overload import RetryAfterPauses
from activities.clients.kube.renewal import Renew, RenewalCause, TransportRenewer
from activities.clients.kube.transport import Transport
from workflows.api.kinds import Kind

REQUEST_SECONDS = 10.0
# Watches do not count toward this limit.
_CONCURRENT_REQUESTS = 200
_RENEWALS = 2
"""Renewals for one request. After a rotation of the cluster's CA it may need the new CA and then a new login."""
SILENCES = 3
"""A cluster counts as down after this many consecutive requests without a response."""
SILENT_SECONDS = 10.0
"""Interval between trial requests to a cluster that is down."""
SILENT = "Silent"
"""Error reason of a watch that received nothing for too long."""
_NO_ANSWER = (TimeoutError, aiohttp.ClientError, OSError)


@dataclass(frozen=True)
class Request:
    """One request. `context` introduces its errors."""

    method: str
    kind: Kind
    path: str
    context: str
    headers: Mapping[str, str]
    body: object = None


@dataclass
class _UnansweredRequests:
    """The requests in a row that got no response, the time of the first, and when the next trial is due."""

    count: int = 0
    since: float = 0.0
    trial_at: float = 0.0


class Connection:
    """The connection to one API server.

    cluster_description  the cluster in messages
    renew                reads the kubeconfig, the pod's files or the registration again
    interactive          a person may be answering a login plugin, so the time limit of a request starts again after a
                         renewal
    failure_reason       why requests fail: a rejected login, a failed handshake or a silent server. Empty after any
                         other response
    """

    def __init__(self, name: str, transport: Transport, renew: Renew | None, *, interactive: bool = False) -> None:
        self.cluster_description = f" on cluster {name}" if name else ""
        self.failure_reason = ""
        self._name = name
        self._interactive = interactive
        self._renewal = TransportRenewer(transport, renew, self.cluster_description)
        self._silence = _UnansweredRequests()
        self._pauses = RetryAfterPauses()
        self._room = asyncio.Semaphore(_CONCURRENT_REQUESTS)

    @property
    def transport(self) -> Transport:
        return self._renewal.transport

    async def close(self) -> None:
        await self._renewal.close()

    async def call(self, request: Request, span: trace.Span) -> dict[str, Any]:
        """Sends the request and returns the object in the response. Raises `ClusterError`."""
        context = request.context
        self._fail_fast_if_down(context)
        busy = ClusterError(context, 0, "NoAnswer", "the cluster is slow, and other orders are already waiting for it")
        try:
            # The timeout includes any Retry-After pauses, so that it limits how late a write can reach the server.
            async with slots.use_backend(self._name, busy), asyncio.timeout(REQUEST_SECONDS) as limit:
                status, data = await self._exchange(request, limit)
        except (*_NO_ANSWER, ValueError) as error:
            raise ClusterError(context, 0, type(error).__name__, self._record_unanswered(error)) from None
        self._silence = _UnansweredRequests()
        span.set_attribute("http.response.status_code", status)
        self.failure_reason = (
            f"the API server{self.cluster_description} rejected the credentials" if status == 401 else ""
        )
        if status >= 400:
            raise responses.error_from_response(context, status, data)
        if (result := responses.parse_json_object(data)) is None:
            raise responses.unreadable_response_error(context, status)
        return result

    async def stream(self, request: Request, idle_timeout: float) -> AsyncGenerator[dict[str, Any]]:
        """Yields the events of a watch. Raises `ClusterError`, also after `idle_timeout` seconds without data."""
        kind = request.kind
        context = request.context
        await self._pauses.wait(kind, context, time.monotonic())
        try:
            async with await self._send(request, idle_timeout=idle_timeout) as response:
                if response.status >= 400:
                    refusal = responses.error_from_response(context, response.status, await response.read())
                    self._pauses.record(kind, refusal, response.headers.get("Retry-After", ""))
                    raise refusal
                async for line in responses.lines(response.content):
                    event = json.loads(line)
                    if event["type"] == "ERROR":
                        raise self._watch_error(request, event["object"])
                    yield event
        except aiohttp.SocketTimeoutError:
            raise ClusterError(context, 0, SILENT, f"nothing was received for {idle_timeout:g} s") from None
        except _NO_ANSWER as error:
            raise ClusterError(context, 0, type(error).__name__, self.transport.explain(error)) from None

    def _watch_error(self, request: Request, status: Mapping[str, Any]) -> ClusterError:
        """Converts the Status that ends a watch, and starts the pause that it may request."""
        code = int(status.get("code") or 500)
        error = ClusterError(request.context, code, status.get("reason") or "", status.get("message") or "")
        self._pauses.record(request.kind, error, str((status.get("details") or {}).get("retryAfterSeconds")))
        return error

    async def _exchange(self, request: Request, limit: asyncio.Timeout) -> tuple[int, bytes]:
        """Returns status and body. Repeats the request if the server has refused it and requested a short pause."""
        started_at = time.monotonic()
        while True:
            async with self._room:
                await self._pauses.wait(request.kind, request.context, started_at)
                async with await self._send(request, limit=limit) as response:
                    status = response.status
                    data = await response.read()
            pause = response.headers.get("Retry-After")
            if pause is None:
                return status, data
            paused = self._pauses.record(request.kind, responses.error_from_response("", status, data), pause)
            if not (paused and status == 429):
                return status, data

    async def _send(
        self, request: Request, *, idle_timeout: float | None = None, limit: asyncio.Timeout | None = None
    ) -> aiohttp.ClientResponse:
        """Sends the request. After a failed TLS handshake or a 401, it renews the credentials and sends it again.

        Repeating is safe, because in both cases the server has not acted on the request.
        """
        if self.transport.has_expired:
            await self._renew(self.transport, RenewalCause.EXPIRED, limit)
        for _ in range(_RENEWALS):
            transport = self.transport
            try:
                response = await self._send_once(transport, request, idle_timeout)
            except aiohttp.ClientSSLError:
                if await self._renew(transport, RenewalCause.UNTRUSTED, limit):
                    continue
                raise
            if response.status != 401:
                return response
            # Read the body now to free the connection. aiohttp keeps the body, so the caller can still read it.
            await response.read()
            if not await self._renew(transport, RenewalCause.REJECTED, limit):
                return response
        return await self._send_once(self.transport, request, idle_timeout)

    async def _send_once(
        self, transport: Transport, request: Request, idle_timeout: float | None
    ) -> aiohttp.ClientResponse:
        limit = aiohttp.ClientTimeout(total=None, sock_connect=5, sock_read=idle_timeout)
        response = await transport.send(request.method, request.path, request.headers, request.body, limit)
        self._renewal.answered(transport, response.status)
        return response

    async def _renew(self, failed_transport: Transport, cause: RenewalCause, limit: asyncio.Timeout | None) -> bool:
        if limit is None or not self._interactive:
            return await self._renewal.replace(failed_transport, cause)
        limit.reschedule(None)
        replaced = await self._renewal.replace(failed_transport, cause)
        limit.reschedule(asyncio.get_running_loop().time() + REQUEST_SECONDS)
        return replaced

    def _record_unanswered(self, error: Exception) -> str:
        """Counts a request without a response, and returns the cause."""
        if not self._silence.count:
            self._silence.since = time.monotonic()
        self._silence.count += 1
        cause = self.transport.explain(error)
        if isinstance(error, TimeoutError) and self._renewal.is_running:
            cause += " while the credentials were being renewed"
        if self._silence.count >= SILENCES or isinstance(error, aiohttp.ClientSSLError):
            self.failure_reason = f"requests to the API server{self.cluster_description} fail: {cause}"
        return cause

    def _fail_fast_if_down(self, context: str) -> None:
        """Fails at once while a target cluster is down, except for one trial request every `SILENT_SECONDS`.

        Otherwise the steps that wait for the cluster would occupy all slots of the worker.
        """
        if not self._name or self._silence.count < SILENCES:
            return
        now = time.monotonic()
        if now < self._silence.trial_at:
            error = ClusterOutage if now - self._silence.since > SILENT_SECONDS else ClusterError
            raise error(
                context, 0, "NoAnswer", "the cluster did not respond to recent requests; retrying every few seconds"
            )
        self._silence.trial_at = now + SILENT_SECONDS
