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
    held = bytearray()
    async for chunk in content.iter_any():
        held += chunk
        while (end := held.find(b"\n")) >= 0:
            line = bytes(held[:end])
            del held[: end + 1]
            if line.strip():
                yield line
        await asyncio.sleep(0)


def parsed(data: bytes) -> dict[str, Any] | None:
    try:
        found = json.loads(data)
    except ValueError:
        return None
    return found if isinstance(found, dict) else None


def unreadable(context: str, status: int) -> ClusterError:
    return ClusterError(context, status, "Unreadable", "the response is not that of a Kubernetes API server")


def refusal(context: str, status: int, data: bytes) -> ClusterError:
    """The server's refusal as an error; the only text taken from it is the Status' message."""
    body = parsed(data)
    if body is None or body.get("kind") != "Status":
        if status == 404:
            return NotServed(context, status, "NotServed", "the API server does not serve this kind; is its CRD there?")
        if status == 429:
            return ClusterError(context, status, "TooManyRequests", "")
        return unreadable(context, status)
    reason, message = body.get("reason") or "", body.get("message") or ""
    details = body.get("details") or {}
    if status == 404 and not details.get("name"):
        return NotServed(context, status, "NotServed", message)
    if any(cause.get("field") == "metadata.uid" for cause in details.get("causes") or []):
        # If the object was re-created, the server rejects the apply as a change of uid, possibly among other causes.
        return Conflict(context, 409, "Conflict", "another object has the name")
    return (Conflict if status == 409 else ClusterError)(context, status, reason, message)
