"""Reads the responses of an API server, and turns its refusals into errors."""

from __future__ import annotations

import asyncio
import json
from collections.abc import AsyncGenerator
from typing import Any

import aiohttp

from activities.clients.errors import ClusterError, Conflict, NotServed


async def lines(content: aiohttp.StreamReader) -> AsyncGenerator[bytes]:
    """Yields lines of any length. An event can exceed the 4 MiB limit of aiohttp's own iteration."""
    buffer = bytearray()
    async for chunk in content.iter_any():
        buffer += chunk
        while (end := buffer.find(b"\n")) >= 0:
            line = bytes(buffer[:end])
            del buffer[: end + 1]
            if line.strip():
                yield line
        # Yield to the event loop, so that a burst of events does not starve other tasks.
        await asyncio.sleep(0)


def parse_json_object(data: bytes) -> dict[str, Any] | None:
    try:
        document = json.loads(data)
    except ValueError:
        return None
    return document if isinstance(document, dict) else None


def unreadable_response_error(context: str, status: int) -> ClusterError:
    return ClusterError(context, status, "Unreadable", "the response is not from a Kubernetes API server")


def error_from_response(context: str, status: int, data: bytes) -> ClusterError:
    """Converts an error response. Only the message of a Kubernetes Status is quoted, never another body."""
    body = parse_json_object(data)
    if body is None or body.get("kind") != "Status":
        if status == 404:
            return NotServed(
                context, status, "NotServed", "the API server does not serve this kind; is its CRD installed?"
            )
        if status == 429:
            return ClusterError(context, status, "TooManyRequests", "")
        return unreadable_response_error(context, status)
    reason = body.get("reason") or ""
    message = body.get("message") or ""
    details = body.get("details") or {}
    # The 404 for a missing object names that object. Without a name, the whole kind is missing.
    if status == 404 and not details.get("name"):
        return NotServed(context, status, "NotServed", message)
    if any(cause.get("field") == "metadata.uid" for cause in details.get("causes") or []):
        # If the object was re-created, the server rejects the apply as a change of uid, possibly among other causes.
        return Conflict(context, 409, "Conflict", "the object was replaced by another with the same name")
    if status == 409:
        return Conflict(context, status, reason, message)
    return ClusterError(context, status, reason, message)
