"""Sends the requests to one API server."""

import asyncio
import enum
import logging
import random
import time
from collections.abc import AsyncGenerator, Awaitable, Callable, Mapping
from contextlib import AbstractAsyncContextManager, ExitStack, aclosing
from contextvars import Context
from dataclasses import dataclass
from email.utils import mktime_tz, parsedate_tz
from typing import Any

import aiohttp
from opentelemetry import trace

from activities.api.kubernetes.kinds import CONTROL_PLANE, POD, Kind
from activities.clients import slots
from activities.clients.errors import ClusterError, ClusterOutage, ImplausibleResponse, ListTooLarge, Overloaded
from activities.clients.kube import bodies
from activities.clients.kube.bodies import MIB, Bodies, Implausible, TooLarge
from activities.clients.kube.transport import (
    Transport,
    error_from_event,
    error_from_response,
    unreadable_response_error,
)

_log = logging.getLogger(__name__)


# -- overload ----------------------------------------------------------------------------------------------------------
# Obeys an API server's `Retry-After`: no request or watch of the client begins before that time.
#
# A short pause is waited out. During a longer pause requests fail without being sent, so that they occupy no slot of
# the worker, and the error carries the remaining time. A pause that is caused by the server's cache of one kind applies
# only to that kind, because one broken definition must not stop the others.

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
    except ValueError, OverflowError:
        return 0.0


# -- renewal -----------------------------------------------------------------------------------------------------------
# Replaces a connection's transport when its login has ended or the server's certificate is no longer trusted.
#
# The source (a kubeconfig, the pod's files, a registration) is read again. One renewal runs at a time, and every
# request that failed on the previous transport waits for it. A renewal that did not help is repeated only after a
# pause.

PAUSE_SECONDS = 1.0
"""Minimum interval between two renewals for one cause, unless the first has helped. A Lease outlasts several."""
PLUGIN_PAUSE_SECONDS = 10.0
"""The same, if a renewal runs a login plugin."""
_KEPT = 2
"""How many replaced transports stay open for their requests and watches."""

Renew = Callable[[], Awaitable[Transport]]
"""Reads the source again."""


class RenewalCause(enum.Enum):
    """Why a transport is replaced. The values are for the log."""

    REJECTED = "authentication failed"
    EXPIRED = "authentication has expired"
    UNTRUSTED = "the TLS handshake failed"


class TransportRenewer:
    """Holds the current transport to one API server, and replaces it by calling `renew`, if that is given."""

    def __init__(self, transport: Transport, renew: Renew | None, cluster_description: str) -> None:
        self.transport = transport
        self._renew = renew
        self._cluster_description = cluster_description
        self._previous: list[Transport] = []
        self._running: asyncio.Task[None] | None = None
        self._paused_until: dict[RenewalCause, float] = {}

    @property
    def is_running(self) -> bool:
        return self._running is not None and not self._running.done()

    async def replace(self, failed_transport: Transport, cause: RenewalCause) -> bool:
        """Returns True once a newer transport has replaced `failed_transport`, and False if that is not possible."""
        if self._renew is None:
            return False
        is_paused = time.monotonic() < self._paused_until.get(cause, 0.0)
        if failed_transport is self.transport and not self.is_running and not is_paused:
            # All requests share the renewal, so it must not inherit the trace or log context of the first one.
            self._running = asyncio.create_task(self._run(self._renew, cause), context=Context())
        if failed_transport is self.transport and self._running is not None:
            # Use `asyncio.wait`, so that a timeout of this request does not cancel the shared renewal.
            await asyncio.wait([self._running])
        return failed_transport is not self.transport

    def answered(self, transport: Transport, status: int) -> None:
        """Records a response. If it shows that the last renewal has helped, the next renewal needs no pause."""
        if transport is not self.transport:
            return
        self._paused_until.pop(RenewalCause.UNTRUSTED, None)
        if status != 401:
            self._paused_until.pop(RenewalCause.REJECTED, None)

    async def close(self) -> None:
        if self._running is not None and not self._running.done():
            self._running.cancel()
            await asyncio.wait([self._running])
        for transport in (*self._previous, self.transport):
            await transport.close()

    async def _run(self, renew: Renew, cause: RenewalCause) -> None:
        if cause is RenewalCause.REJECTED and self.transport.plugin_credentials:
            self.transport.plugin_credentials.discard()
        try:
            renewed = await renew()
        except Exception as error:
            _log.warning(
                "%s%s, and the credentials cannot be renewed: %s", cause.value, self._cluster_description, error
            )
            return
        finally:
            # Expired credentials always come from an exec plugin. Running a plugin is expensive, so
            # wait longer before the next renewal.
            runs_plugin = self.transport.has_expired
            self._paused_until[cause] = time.monotonic() + (PLUGIN_PAUSE_SECONDS if runs_plugin else PAUSE_SECONDS)
        if renewed.server != self.transport.server:
            # Keep the old transport, because a step must not read from one cluster and then write to another.
            _log.warning(
                "%s%s, and the kubeconfig now points to a different server, %s",
                cause.value,
                self._cluster_description,
                renewed.server,
            )
            return
        if renewed.has_same_settings(self.transport):
            # The settings are unchanged, so keep the old transport, whose open connections may still work.
            self.transport.plugin_credentials = renewed.plugin_credentials
            return
        self._previous.append(self.transport)
        self.transport = renewed
        if len(self._previous) > _KEPT:
            # Close the oldest transport. Any watches that still use it will reconnect.
            await self._previous.pop(0).close()


# -- requests ----------------------------------------------------------------------------------------------------------
# Sends the requests to one API server: time limits, renewed logins, requested pauses, and a cluster that is down.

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
PAGE_BYTES = 32 * MIB
"""The limit on the memory of a page that could be requested with fewer objects."""
_UNPADDED_BYTES = bodies.KEPT_BYTES // 64
"""No text of this size needs `documents.shrink`."""
_NO_ANSWER = (TimeoutError, aiohttp.ClientError, OSError)


@dataclass(frozen=True)
class Request:
    """One request.

    context      introduces its errors
    for_one      the response is one object, whose padding may be left out
    for_several  the response may have several objects, so valid ones can exceed the size limits
    """

    method: str
    kind: Kind
    path: str
    context: str
    headers: Mapping[str, str]
    body: object = None
    for_one: bool = False
    for_several: bool = False


@dataclass
class _UnansweredRequests:
    """The requests in a row that got no response, the time of the first, and when the next trial is due."""

    count: int = 0
    since: float = 0.0
    trial_at: float = 0.0
    cause: str = "the cluster did not respond to recent requests"


class Connection:
    """The connection to one API server.

    cluster_description  the cluster in messages
    renew                reads the kubeconfig, the pod's files or the registration again
    interactive          a person may be answering a login plugin, so the time limit of a request starts again after a
                         renewal
    bodies               limits the memory and the CPU time of the server's responses
    failure_reason       why requests fail: a rejected login, a failed handshake, a silent server or an implausible
                         response. Empty after any other response
    """

    def __init__(self, name: str, transport: Transport, renew: Renew | None, *, interactive: bool = False) -> None:
        self.cluster_description = f" on cluster {name}" if name else ""
        self.failure_reason = ""
        self._name = name
        self._interactive = interactive
        self._renewal = TransportRenewer(transport, renew, self.cluster_description)
        self._silence = _UnansweredRequests()
        self._pauses = RetryAfterPauses()
        self.bodies = Bodies(is_paced=bool(name))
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
        try:
            # The timeout includes any Retry-After pauses, so that it limits how late a write can reach the server.
            async with self.slot(context), asyncio.timeout(REQUEST_SECONDS) as limit:
                status, result = await self._exchange(request, limit)
        except Implausible as error:
            raise self.record_implausible(context, str(error)) from None
        except (*_NO_ANSWER, ValueError) as error:
            raise ClusterError(context, 0, type(error).__name__, self._record_unanswered(error)) from None
        self._silence = _UnansweredRequests()
        span.set_attribute("http.response.status_code", status)
        self.failure_reason = (
            f"the API server{self.cluster_description} rejected the credentials" if status == 401 else ""
        )
        if status >= 400:
            raise error_from_response(context, status, result)
        if result is None:
            raise unreadable_response_error(context, status)
        return result

    async def stream(self, request: Request, seconds: float, idle_timeout: float) -> AsyncGenerator[dict[str, Any]]:
        """Yields the events of a watch that the server should end after `seconds`.

        Raises `ClusterError`, also after `idle_timeout` seconds without data.
        """
        kind = request.kind
        context = request.context
        await self._pauses.wait(kind, context, time.monotonic())
        try:
            async with await self._send(request, idle_timeout=idle_timeout) as response:
                if response.status >= 400:
                    async with asyncio.timeout(REQUEST_SECONDS):
                        refusal = error_from_response(context, response.status, await self._read(request, response))
                    self._pauses.record(kind, refusal, response.headers.get("Retry-After", ""))
                    raise refusal
                async with aclosing(self.bodies.lines(response.content, seconds + idle_timeout)) as lines:
                    async for line in lines:
                        event = self._parse_event(request, line)
                        del line
                        yield event
                        # Release the event's memory, because the next one may not come for minutes.
                        del event
        except Implausible as error:
            raise ImplausibleResponse(context, str(error)) from None
        except aiohttp.SocketTimeoutError:
            raise ClusterError(context, 0, SILENT, f"nothing was received for {idle_timeout:g} s") from None
        except _NO_ANSWER as error:
            raise ClusterError(context, 0, type(error).__name__, self.transport.explain(error)) from None

    def slot(self, context: str) -> AbstractAsyncContextManager[None]:
        """Occupies one of the worker's slots for a target cluster. Raises `ClusterError` if the cluster is slow."""
        busy = ClusterError(context, 0, "NoAnswer", "the cluster is slow, and other orders are already waiting for it")
        return slots.use_backend(self._name, busy)

    def record_implausible(self, context: str, cause: str) -> ImplausibleResponse:
        """Counts a response that no API server would send like a missing one, and returns its error."""
        error = ImplausibleResponse(context, cause)
        self._count_unanswered()
        self._silence.cause = f"the responses to recent requests were not from a Kubernetes API server: {cause}"
        if self._silence.count >= SILENCES:
            self.failure_reason = f"requests to the API server{self.cluster_description} fail: {error.message}"
        return error

    def _parse_event(self, request: Request, line: bytes) -> dict[str, Any]:
        """Returns an event `{type, object}`. Raises `Implausible`, or the `ClusterError` that ends the watch."""
        with self.bodies.processing():
            event = bodies.parse(line) or {}
            type_, body = event.get("type"), event.get("object")
            if type_ not in ("ADDED", "MODIFIED", "DELETED", "BOOKMARK", "ERROR") or not isinstance(body, dict):
                raise Implausible("a line of the watch is not an event")
            _drop_padding(request.kind, body, len(line))
        if type_ == "ERROR":
            error, pause = error_from_event(request.context, body)
            self._pauses.record(request.kind, error, pause)
            raise error
        return {"type": type_, "object": body}

    async def _exchange(self, request: Request, limit: asyncio.Timeout) -> tuple[int, dict[str, Any] | None]:
        """Returns status and body. Repeats the request if the server has refused it and requested a short pause."""
        started_at = time.monotonic()
        while True:
            async with self._room:
                await self._pauses.wait(request.kind, request.context, started_at)
                async with await self._send(request, limit=limit) as response:
                    status = response.status
                    body = await self._read(request, response)
            pause = response.headers.get("Retry-After")
            # A rejected eviction concerns one PodDisruptionBudget, so it must not pause the requests of other tenants.
            if pause is None or (request.kind == POD and request.method == "POST"):
                return status, body
            paused = self._pauses.record(request.kind, error_from_response("", status, body), pause)
            if not (paused and status == 429):
                return status, body

    async def _read(self, request: Request, response: aiohttp.ClientResponse) -> dict[str, Any] | None:
        """Returns the response's JSON object, or None if it has none. Raises `Implausible` or `ListTooLarge`."""
        is_refusal = response.status >= 400
        is_page = request.for_several and not is_refusal
        try:
            data = await self.bodies.read(response.content)
            with self.bodies.processing():
                body = bodies.parse(data, PAGE_BYTES if is_page else bodies.MOST_PARSED_BYTES)
                if is_refusal or request.for_one:
                    _drop_padding(request.kind, body, len(data))
                elif body and isinstance(items := body.get("items"), list) and len(items) == 1:
                    _drop_padding(request.kind, items[0], len(data))
        except TooLarge as error:
            if is_page:
                raise ListTooLarge(request.context, str(error)) from None
            raise
        return body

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
            with ExitStack() as unused:
                unused.callback(response.release)
                if not await self._renew(transport, RenewalCause.REJECTED, limit):
                    unused.pop_all()
                    return response
        return await self._send_once(self.transport, request, idle_timeout)

    async def _send_once(
        self, transport: Transport, request: Request, idle_timeout: float | None
    ) -> aiohttp.ClientResponse:
        limit = aiohttp.ClientTimeout(total=None, sock_connect=5, sock_read=idle_timeout)
        # A watch has no overall time limit, and `sock_read` starts again with every byte of its headers.
        async with asyncio.timeout(None if idle_timeout is None else idle_timeout + REQUEST_SECONDS):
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
        self._count_unanswered()
        cause = self.transport.explain(error)
        if isinstance(error, TimeoutError) and self._renewal.is_running:
            cause += " while the credentials were being renewed"
        if self._silence.count >= SILENCES or isinstance(error, aiohttp.ClientSSLError):
            self.failure_reason = f"requests to the API server{self.cluster_description} fail: {cause}"
        return cause

    def _count_unanswered(self) -> None:
        if not self._silence.count:
            self._silence.since = time.monotonic()
        self._silence.count += 1

    def _fail_fast_if_down(self, context: str) -> None:
        """Fails at once while a target cluster is down, except for one trial request every `SILENT_SECONDS`.

        Otherwise the steps that wait for the cluster would occupy all slots of the worker.
        """
        if not self._name or self._silence.count < SILENCES:
            return
        now = time.monotonic()
        if now < self._silence.trial_at:
            error = ClusterOutage if now - self._silence.since > SILENT_SECONDS else ClusterError
            raise error(context, 0, "NoAnswer", f"{self._silence.cause}; retrying every few seconds")
        self._silence.trial_at = now + SILENT_SECONDS


def _drop_padding(kind: Kind, body: object, text_bytes: int) -> None:
    # Only the platform team writes a ControlPlane, and its thousands of assignments are no padding.
    if text_bytes > _UNPADDED_BYTES and kind != CONTROL_PLANE:
        bodies.shrink(body)
