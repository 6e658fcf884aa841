"""The client for one Kubernetes API server.

Objects are plain dicts, because generated models reject unknown fields. Kinds come from a static table instead of
discovery, and every request has a time limit. A 404 means "absent" only if the response names the object. Any other 404
is an error.
"""

from __future__ import annotations

import asyncio
import json
import logging
import re
import sys
import time
from collections.abc import AsyncGenerator, Awaitable, Callable, Collection, Mapping
from contextlib import AbstractContextManager, nullcontext
from typing import Any
from urllib.parse import urlencode

import aiohttp
from opentelemetry import trace

from activities.clients import slots
from activities.clients.errors import ClusterError, Conflict, NotServed, Outage
from activities.clients.kube.overload import Pauses
from activities.clients.kube.transport import Transport
from activities.clients.kube.watches import Watches
from workflows.api.kinds import Kind
from workflows.reconcile import naming

Object = dict[str, Any]

FIELD_MANAGER = naming.FIELD_MANAGER
"""The field manager of every apply. It is the reference operator's, so that orders can move between the two."""

REQUEST_SECONDS = 10.0
_CONCURRENT_REQUESTS = 200  # watches do not count
_APPLY = "application/apply-patch+yaml"

RENEWED_SECONDS = 10.0
"""Minimum interval between two reloads of rejected credentials."""

SILENCES = 3
"""A target cluster counts as down after this many consecutive requests without a response."""

SILENT_SECONDS = 10.0
"""Interval between trial requests to a cluster that is down."""

SILENT = "Silent"
"""Error reason of a watch that received nothing for too long."""

# Any user can store an object nested 10,000 levels deep. It must not break the lists and watches of its kind.
sys.setrecursionlimit(max(sys.getrecursionlimit(), 25_000))

_NAME = re.compile("[a-z0-9]([-a-z0-9.]*[a-z0-9])?")
"""Names of all kinds that are read here: DNS subdomains."""

_WHOLE = "application/json"
_METADATA = "application/json;as={};g=meta.k8s.io;v=v1"

_log = logging.getLogger(__name__)
_tracer = trace.get_tracer("c5c3.cluster")


class Cluster:
    """One API server.

    name     the target cluster's registered name, empty for the management cluster
    watches  the watches that steps share
    paging   limits concurrent page reads, so that a page does not time out while others are being read
    refused  a message if the last response rejected our credentials, otherwise empty
    """

    def __init__(self, name: str, api: Transport, renew: Callable[[], Awaitable[Transport]] | None = None) -> None:
        """`renew` builds a client with reloaded credentials, because files and plugins may have newer ones."""
        self.name = name
        self.refused = ""
        self._api = api
        self._former: list[Transport] = []
        self._renew = renew
        self._renewed_at = float("-inf")
        self._silences = 0
        self._silent_until = 0.0
        self._silent_since = 0.0
        self._pauses = Pauses()
        self._requests = asyncio.Semaphore(_CONCURRENT_REQUESTS)
        self.watches = Watches(self.watch)
        self.paging = asyncio.Semaphore(2)

    async def close(self) -> None:
        await self.watches.close()
        for api in (*self._former, self._api):
            await api.close()

    async def server_version(self) -> str:
        """The API server's version, such as `v1.37.2`."""
        try:
            answer = await self._request("GET", Kind("", "", "version", "version"), None, path="/version")
        except NotServed:
            raise _unreadable(f"reading the version{_at(self.name)}", 404) from None
        return str(answer.get("gitVersion", ""))

    async def get(self, kind: Kind, namespace: str | None, name: str) -> Object | None:
        """The object, or None if the server reports that it does not exist.

        An invalid name returns None without a request. An order can give its plane any name, and an invalid name could
        alter the request's path and reach another object.
        """
        if not _NAME.fullmatch(name):
            return None
        try:
            return await self._request("GET", kind, namespace, name)
        except ClusterError as error:
            if error.status == 404 and not isinstance(error, NotServed):
                return None
            raise

    async def list(
        self,
        kind: Kind,
        namespace: str | None = None,
        *,
        labels: Mapping[str, str | None] | None = None,
        name: str | None = None,
        fields: Mapping[str, str] | None = None,
        metadata_only: bool = False,
    ) -> Object:
        """The whole list object: `metadata.resourceVersion` and `items`."""
        items: list[Object] = []
        async for page in self.pages(
            kind, namespace, labels=labels, name=name, fields=fields, metadata_only=metadata_only
        ):
            items += page["items"]
        return {**page, "items": items}

    async def pages(
        self,
        kind: Kind,
        namespace: str | None = None,
        *,
        labels: Mapping[str, str | None] | None = None,
        name: str | None = None,
        fields: Mapping[str, str] | None = None,
        metadata_only: bool = False,
    ) -> AsyncGenerator[Object]:
        """Like `list`, in pages of 500 objects. The last page's `metadata` has no `continue`."""
        query = {"limit": "500", **({"labelSelector": selector(labels)} if labels else {})}
        if fields := {**(fields or {}), **({"metadata.name": name} if name else {})}:
            escaped = {path: re.sub(r"[\\,=]", r"\\\g<0>", value) for path, value in fields.items()}
            query["fieldSelector"] = selector(escaped)
        accept = _METADATA.format("PartialObjectMetadataList") if metadata_only else _WHOLE
        more: str | None = ""
        while more is not None:
            page = await self._request("GET", kind, namespace, query=query, accept=accept)
            if not isinstance(page.get("metadata"), dict):
                raise _unreadable(f"listing {kind.plural}{_at(self.name)}", 200)
            more = page["metadata"].get("continue") or None
            query = {**query, "continue": more or ""}
            yield {**page, "items": page.get("items") or []}
            del page  # free its memory before waiting for the next page

    async def apply(self, kind: Kind, body: Object, *, force: bool) -> Object:
        """Server-side apply as our field manager. Returns the live object, including its status."""
        meta = body["metadata"]
        full = {"apiVersion": kind.api_version, "kind": kind.kind, **body}
        query = {"fieldManager": FIELD_MANAGER, "force": "true" if force else "false"}
        return await self._request(
            "PATCH", kind, meta.get("namespace"), meta["name"], body=full, query=query,
            content_type=_APPLY,
        )  # fmt: skip

    async def create(self, kind: Kind, body: Object) -> Object:
        full = {"apiVersion": kind.api_version, "kind": kind.kind, **body}
        query = {"fieldManager": FIELD_MANAGER}
        return await self._request("POST", kind, body["metadata"].get("namespace"), body=full, query=query)

    async def update(self, kind: Kind, body: Object) -> Object:
        """Replaces the object as read, so `metadata.resourceVersion` makes a concurrent write fail ours."""
        meta = body["metadata"]
        query = {"fieldManager": FIELD_MANAGER}
        return await self._request("PUT", kind, meta.get("namespace"), meta["name"], body=body, query=query)

    async def patch(
        self, kind: Kind, namespace: str, name: str, body: Object, *, sub: str | None = None, dry_run: bool = False
    ) -> Object:
        """JSON merge patch, of the object or of its subresource `sub`; a resourceVersion in it is honoured."""
        query = {"fieldManager": FIELD_MANAGER, **({"dryRun": "All"} if dry_run else {})}
        return await self._request(
            "PATCH", kind, namespace, name, sub=sub, body=body, query=query,
            content_type="application/merge-patch+json",
        )  # fmt: skip

    async def delete(
        self, kind: Kind, namespace: str, name: str, uid: str, resource_version: str = ""
    ) -> Object | None:
        """Deletes the object with this uid. Returns the object that has the name afterwards, if any.

        resource_version  if given, an object that has changed since this version is not deleted
        """
        only = {"uid": uid, **({"resourceVersion": resource_version} if resource_version else {})}
        try:
            answer = await self._request("DELETE", kind, namespace, name, body={"preconditions": only})
        except Conflict:
            _log.debug("not deleted, it changed since it was read: %s %s/%s", kind.kind, namespace, name)
            # A list, because we have no right to get some kinds.
            found = await self.list(kind, namespace, name=name)
            return next(iter(found["items"]), None)
        except ClusterError as error:
            if error.status != 404 or isinstance(error, NotServed):
                raise
            return None
        # An object without finalizers is gone at once. The response is then a Status or the object's last state.
        return answer if (answer.get("metadata") or {}).get("finalizers") else None

    async def delete_all(
        self, kind: Kind, namespace: str, labels: Mapping[str, str], keep: Collection[str] = ()
    ) -> None:
        """Deletes every object with these labels in one request, except the names in `keep`."""
        query = {"labelSelector": selector(labels)}
        query |= {"fieldSelector": ",".join(f"metadata.name!={name}" for name in keep)} if keep else {}
        await self._request("DELETE", kind, namespace, query=query)

    async def watch(
        self,
        kind: Kind,
        namespace: str | None,
        resource_version: str,
        *,
        labels: Mapping[str, str] | None = None,
        name: str | None = None,
        seconds: int,
        silence: float = 70.0,
        metadata_only: bool = False,
    ) -> AsyncGenerator[Object]:
        """Yields events `{type, object}` after a version, until the server ends the watch after about `seconds`.

        Without a version, the existing objects come first. Bookmarks are yielded too.
        Raises `ClusterError` with status 0 after `silence` seconds without data, and with the Status' code on an
        `ERROR` event (410 if the version is too old).
        """
        query = {"watch": "true", "allowWatchBookmarks": "true", "timeoutSeconds": str(seconds)}
        if resource_version:
            query["resourceVersion"] = resource_version
        if labels:
            query["labelSelector"] = selector(labels)
        if name:
            query["fieldSelector"] = f"metadata.name={name}"
        doing = f"watching {kind.plural}{_at(self.name)}"
        accept = _METADATA.format("PartialObjectMetadata") if metadata_only else _WHOLE
        limit = aiohttp.ClientTimeout(total=None, sock_connect=5, sock_read=silence)
        await self._pauses.wait(kind, doing, time.monotonic())
        try:
            async with await self._send("GET", kind.path(namespace), query, None, None, limit, accept) as response:
                if response.status == 401:
                    await self._renew_login()
                if response.status >= 400:
                    refusal = _refusal(doing, response.status, await response.read())
                    self._pauses.record(kind, refusal, response.headers.get("Retry-After", ""))
                    raise refusal
                async for line in _lines(response.content):
                    event = json.loads(line)
                    if event["type"] == "ERROR":
                        status = event["object"]
                        code, reason = int(status.get("code") or 500), status.get("reason") or ""
                        refusal = ClusterError(doing, code, reason, status.get("message") or "")
                        self._pauses.record(kind, refusal, str((status.get("details") or {}).get("retryAfterSeconds")))
                        raise refusal
                    yield event
        except aiohttp.SocketTimeoutError:
            raise ClusterError(doing, 0, SILENT, f"nothing was heard for {silence:g} s") from None
        except (TimeoutError, aiohttp.ClientError, OSError) as error:
            raise ClusterError(doing, 0, type(error).__name__, self._api.explain(error)) from None

    async def _request(
        self,
        method: str,
        kind: Kind,
        namespace: str | None,
        name: str | None = None,
        *,
        sub: str | None = None,
        body: Object | None = None,
        query: Mapping[str, str] | None = None,
        content_type: str | None = None,
        accept: str = _WHOLE,
        path: str = "",
    ) -> Object:
        made = ((body or {}).get("metadata") or {}).get("name") if method == "POST" else None
        target = "/".join(part for part in (namespace, name or made, sub) if part)
        doing = f"{_VERBS[method]} {kind.kind} {target}".rstrip() + _at(self.name)
        attributes = {"k8s.cluster": self.name or "management", "k8s.kind": kind.kind, "k8s.object": target}
        with _span(f"{method} {kind.plural}", attributes) as span:
            self._refuse_while_silent(doing)
            limit = aiohttp.ClientTimeout(total=None, sock_connect=5)
            busy = ClusterError(doing, 0, "NoAnswer", "the cluster is slow, and other orders already wait for it")
            try:
                path = path or kind.path(namespace, name, sub)
                # Pauses count towards the time limit, which bounds how late a write can reach the server.
                async with slots.using(self.name, busy), asyncio.timeout(REQUEST_SECONDS):
                    began, repeat = time.monotonic(), True
                    while repeat:
                        async with self._requests:
                            await self._pauses.wait(kind, doing, began)
                            response = await self._send(method, path, query or {}, body, content_type, limit, accept)
                            async with response:
                                data = await response.read()
                        repeat = await self._may_repeat(kind, response, data)
            except (TimeoutError, aiohttp.ClientError, OSError, ValueError) as error:
                self._silent_since = self._silent_since if self._silences else time.monotonic()
                self._silences += 1
                raise ClusterError(doing, 0, type(error).__name__, self._api.explain(error)) from None
            self._silences, self._silent_until = 0, 0.0
            span.set_attribute("http.response.status_code", response.status)
            self.refused = f"the API server{_at(self.name)} does not accept our login" if response.status == 401 else ""
            if response.status >= 400:
                raise _refusal(doing, response.status, data)
            if (result := _object(data)) is None:
                raise _unreadable(doing, response.status)
            return result

    async def _may_repeat(self, kind: Kind, response: aiohttp.ClientResponse, data: bytes) -> bool:
        """Renews the login or starts a pause. True if the request had no effect and may succeed after that."""
        if response.status == 401:
            return await asyncio.shield(self._renew_login())  # a login plugin may take longer than the request
        pause = response.headers.get("Retry-After")
        paused = pause is not None and self._pauses.record(kind, _refusal("", response.status, data), pause)
        return paused and response.status == 429

    async def _renew_login(self) -> bool:
        """Reloads the credentials and returns True if it did. Open requests continue on the previous client."""
        if self._renew is None or time.monotonic() < self._renewed_at + RENEWED_SECONDS:
            return False
        self._renewed_at = time.monotonic()
        try:
            api = await self._renew()
        except Exception as error:
            _log.warning("the login%s was refused and cannot be renewed: %s", _at(self.name), error)
            return False
        self._former.append(self._api)
        self._api = api
        if len(self._former) > 2:  # watches on the closed client reconnect
            await self._former.pop(0).close()
        return True

    def _refuse_while_silent(self, doing: str) -> None:
        """Fails at once while a target cluster is down, except for one trial request every `SILENT_SECONDS`.

        Otherwise the steps that wait for the cluster would occupy all slots of the worker.
        """
        if not self.name or self._silences < SILENCES:
            return
        now = time.monotonic()
        if now < self._silent_until:
            error = Outage if now - self._silent_since > SILENT_SECONDS else ClusterError
            raise error(doing, 0, "NoAnswer", "the cluster has not answered lately; it is asked every few seconds")
        self._silent_until = now + SILENT_SECONDS

    async def _send(
        self,
        method: str,
        path: str,
        query: Mapping[str, str],
        body: Object | None,
        content_type: str | None,
        limit: aiohttp.ClientTimeout,
        accept: str,
    ) -> aiohttp.ClientResponse:
        headers = {
            "Accept": accept,
            **({"Content-Type": content_type or "application/json"} if body is not None else {}),
        }
        payload = None if body is None else _yaml(body) if content_type == _APPLY else json.dumps(body).encode()
        return await self._api.send(method, path + ("?" + urlencode(query) if query else ""), headers, payload, limit)


def _span(name: str, attributes: Mapping[str, str]) -> AbstractContextManager[trace.Span]:
    """Starts a request's span, unless the current span is not recorded because no collector is configured."""
    parent = trace.get_current_span()
    if parent.get_span_context().is_valid and not parent.is_recording():
        return nullcontext(parent)
    return _tracer.start_as_current_span(name, attributes=attributes)


def _yaml(body: Object | None) -> bytes:
    """JSON that is also valid YAML. An apply is parsed as YAML, which lacks JSON's surrogate pairs for emoji."""
    text = json.dumps(body, ensure_ascii=False)
    return re.sub(r"[^\x00-\x7e]", lambda found: _escape(ord(found[0])), text).encode()


def _escape(code: int) -> str:
    return f"\\u{code:04x}" if code <= 0xFFFF else f"\\U{code:08x}"


def selector(labels: Mapping[str, str | None]) -> str:
    """A label selector. Each value must match exactly, even if it is empty. None matches any value."""
    return ",".join(key if value is None else f"{key}={value}" for key, value in labels.items())


async def _lines(content: aiohttp.StreamReader) -> AsyncGenerator[bytes]:
    """Yields lines of any length. An event can exceed the 4 MiB limit of aiohttp's own iteration."""
    held = bytearray()
    async for chunk in content.iter_any():
        held += chunk
        while (end := held.find(b"\n")) >= 0:
            line = bytes(held[:end])
            del held[: end + 1]
            if line.strip():
                yield line
        await asyncio.sleep(0)


def _object(data: bytes) -> Object | None:
    try:
        found = json.loads(data)
    except ValueError:
        return None
    return found if isinstance(found, dict) else None


def _unreadable(doing: str, status: int) -> ClusterError:
    return ClusterError(doing, status, "Unreadable", "the response is not that of a Kubernetes API server")


def _refusal(doing: str, status: int, data: bytes) -> ClusterError:
    """The server's refusal as an error; the only text taken from it is the Status' message."""
    body = _object(data)
    if body is None or body.get("kind") != "Status":
        if status == 404:
            return NotServed(doing, status, "NotServed", "the API server does not serve this kind; is its CRD there?")
        return ClusterError(doing, status, "TooManyRequests", "") if status == 429 else _unreadable(doing, status)
    reason, message = body.get("reason") or "", body.get("message") or ""
    details = body.get("details") or {}
    if status == 404 and not details.get("name"):
        return NotServed(doing, status, "NotServed", message)
    if any(cause.get("field") == "metadata.uid" for cause in details.get("causes") or []):
        # If the object was re-created, the server rejects the apply as a change of uid, possibly among other causes.
        return Conflict(doing, 409, "Conflict", "another object has the name")
    return (Conflict if status == 409 else ClusterError)(doing, status, reason, message)


def _at(cluster: str) -> str:
    return f" on cluster {cluster}" if cluster else ""


_VERBS = {"GET": "reading", "POST": "creating", "PUT": "updating", "PATCH": "applying", "DELETE": "deleting"}
