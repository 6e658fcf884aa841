"""A proxy that keeps web pages out of the built-in Temporal UI, which has no authentication.

The UI accepts any `Host` header, so a page could reach it by DNS rebinding, and it has no option to prevent that. So
it listens at an address that no browser connects to, and this proxy serves it on the documented port.
"""

import asyncio
import ipaddress
import secrets
import socket
import sys
from collections.abc import Mapping
from contextlib import suppress
from functools import partial

import aiohttp
from aiohttp import hdrs, web
from yarl import URL

from worker.runtime.startup import CannotStart

_BLOCKED_PORTS = range(6665, 6670)
"""Browsers never connect to these ports: https://fetch.spec.whatwg.org/#port-blocking"""
_LOOPBACK = ipaddress.IPv4Network("127.0.0.0/8")
_REJECTED = "The Temporal UI is available only at localhost or an IP address, and not to other websites.\n"


def private_address() -> tuple[str, int]:
    """Returns a free address for the UI itself. Raises CannotStart."""
    # Linux has a whole loopback network, so several `run` processes need not compete for the few ports.
    host = str(_LOOPBACK[1 + (secrets.randbelow(_LOOPBACK.num_addresses - 2) if sys.platform == "linux" else 0)])
    for port in _BLOCKED_PORTS:
        with suppress(OSError), socket.create_server((host, port)):
            return host, port
    raise CannotStart(
        f"the Temporal UI needs one of the ports {_BLOCKED_PORTS[0]} to {_BLOCKED_PORTS[-1]}, but all are in use:"
        " free one, or pass --no-ui"
    )


async def serve(address: tuple[str, int], ui: tuple[str, int]) -> asyncio.Server:
    """Starts the proxy at `address`, for the UI at the address `ui`."""
    server = web.Server(partial(_forward, ui), access_log=None, handler_cancellation=True)
    return await asyncio.get_running_loop().create_server(server, *address)


def is_allowed(host: str, origin: str | None) -> bool:
    """True if these `Host` and `Origin` headers cannot come from another website."""
    if origin not in (None, f"http://{host}"):
        return False
    try:
        name = URL(f"http://{host}").host or ""
        # DNS rebinding needs a name, so any IP address is safe.
        return name == "localhost" or bool(ipaddress.ip_address(name))
    except ValueError:
        return False


async def _forward(ui: tuple[str, int], request: web.BaseRequest) -> web.Response:
    if not is_allowed(request.headers.get(hdrs.HOST, ""), request.headers.get(hdrs.ORIGIN)):
        return web.Response(status=403, text=_REJECTED)
    path, query = request.rel_url.raw_path, request.rel_url.raw_query_string
    try:
        async with aiohttp.request(
            request.method,
            URL.build(scheme="http", host=ui[0], port=ui[1], path=path, query_string=query, encoded=True),
            headers=_end_to_end(request.headers),
            skip_auto_headers=(hdrs.ACCEPT_ENCODING,),
            data=request.content if request.body_exists else None,
            allow_redirects=False,
            auto_decompress=False,
        ) as response:
            return web.Response(
                status=response.status, headers=_end_to_end(response.headers), body=await response.read()
            )
    except aiohttp.ClientError, TimeoutError:
        return web.Response(status=502, text="The Temporal UI is not responding.\n")


def _end_to_end(headers: Mapping[str, str]) -> list[tuple[str, str]]:
    return [header for header in headers.items() if header[0].lower() not in ("connection", "transfer-encoding")]
