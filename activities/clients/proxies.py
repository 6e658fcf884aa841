"""Chooses a server's proxy from HTTPS_PROXY, HTTP_PROXY and NO_PROXY, by the rules of kubectl and other Go programs.

A variable in capitals precedes its lower-case form. Loopback addresses and `localhost` never use a proxy. An entry of
NO_PROXY is `*`, a range, an address, a domain with its subdomains, or only the subdomains (`.svc`, `*.svc`). Addresses
and domains may have a port.
"""

import os
import re
from contextlib import suppress
from ipaddress import ip_address, ip_network

from yarl import URL


class BadProxy(ValueError):
    """An unusable proxy address. The message names its source, and omits user and password."""


def for_server(server: URL, schemes: tuple[str, ...] = ("http", "https")) -> URL | None:
    """The server's proxy, or None for a direct connection. `schemes` are the kinds of proxy that the caller can use."""
    name, value = _read_env_variable(f"{server.scheme}_proxy")
    direct = ["localhost", "127.0.0.0/8", "::1", *re.findall(r"[^\s,;]+", _read_env_variable("no_proxy")[1].lower())]
    if not value or any(
        _matches_no_proxy_entry(entry, (server.host or "").rstrip("."), server.port) for entry in direct
    ):
        return None
    return parse(name, value, schemes)


def parse(name: str, value: str, schemes: tuple[str, ...] = ("http", "https")) -> URL:
    """Parses the proxy address that the variable or field `name` holds. Without a scheme it is http://."""
    with suppress(ValueError):
        url = URL(value if "://" in value else f"http://{value}")
        if url.scheme in schemes and re.fullmatch(r"[\w.:-]+", url.host or "") and "@" not in str(url.relative()):
            return url
    shown = re.sub(r"^(\w+://)?.*@", r"\1…@", value, flags=re.DOTALL)
    forms = " or ".join(f"{scheme}://HOST:PORT" for scheme in schemes)
    raise BadProxy(f"{name} {shown!r} is not a supported proxy: use {forms}")


def _read_env_variable(name: str) -> tuple[str, str]:
    """Returns name and unquoted value of this environment variable. Its upper-case spelling takes precedence."""
    for spelling in (name.upper(), name):
        if value := os.environ.get(spelling, "").strip().strip("\"'"):
            return spelling, value
    return name, ""


def _matches_no_proxy_entry(entry: str, host: str, port: int | None) -> bool:
    """True if this entry of NO_PROXY matches the server."""
    if with_port := re.fullmatch(r"(\[.*\]|[^:]*):([0-9]+)", entry):
        return int(with_port[2]) == port and _matches_no_proxy_entry(with_port[1], host, port)
    with suppress(ValueError):
        return ip_address(host) in ip_network(entry.strip("[]"), strict=False)
    domain = entry.removeprefix("*").rstrip(".")
    return entry == "*" or host == domain or host.endswith("." + domain.removeprefix("."))
