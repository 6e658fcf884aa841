"""Parses a database connection that OpenBao has returned, and compares it with the expected one.

A connection that someone has written manually can have a password in its URL, and OpenBao returns that URL unchanged.
So the address is the only stored value that may appear in a message.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from fnmatch import fnmatchcase
from typing import Any, Self
from urllib.parse import parse_qsl

# The pattern before `@` is greedy, because the password in the URL may contain any character.
_URL = re.compile(r"(?:.*@)?tcp\((?P<address>[\w.:\[\]-]+)\)/[^?/]*(?:\?(?P<query>.*))?", re.DOTALL)


class UnknownAddress(Exception):
    """The connection's URL has no TCP address."""


@dataclass(frozen=True)
class Connection:
    """The settings of one connection, without its password.

    parameters    those of its URL
    certificates  those of its CA bundle, without whitespace
    """

    address: str
    parameters: Mapping[str, str]
    keeps_idle_sessions: bool
    certificates: frozenset[str]
    server_name: str
    username: str
    allowed_roles: tuple[str, ...]

    @classmethod
    def from_response(cls, data: Mapping[str, Any]) -> Self:
        """Parses the `data` of OpenBao's response. Raises UnknownAddress."""
        return cls.from_request({**data["connection_details"], "allowed_roles": data["allowed_roles"]})

    @classmethod
    def from_request(cls, body: Mapping[str, Any]) -> Self:
        """Parses the request body that writes a connection. Raises UnknownAddress."""
        url = _URL.fullmatch(body.get("connection_url") or "")
        if url is None:
            raise UnknownAddress
        bundle = "".join((body.get("tls_ca") or "").split())
        return cls(
            address=url["address"],
            parameters=dict(parse_qsl(url["query"] or "")),
            # Convert to int, because `bao write` stores the value as a string.
            keeps_idle_sessions=int(body.get("max_idle_connections") or 0) >= 0,
            certificates=frozenset(re.findall(r"-----BEGINCERTIFICATE-----([^-]+)", bundle)),
            server_name=body.get("tls_server_name") or "",
            username=body.get("username") or "",
            allowed_roles=tuple(body["allowed_roles"] or ()),
        )


def differences(stored: Connection, expected: Connection) -> Iterator[str]:
    """Yields each difference as words that follow the connection's name.

    Another SQL user, further roles and further parameters are no differences, because an administrator may add them.
    """

    def lacks(parameter: str) -> bool:
        return parameter in expected.parameters and stored.parameters.get(parameter) != expected.parameters[parameter]

    if stored.address != expected.address:
        yield f"connects to {stored.address} instead of {expected.address}"
    if lacks("autocommit"):
        yield "does not reject a read-only server"
    if stored.keeps_idle_sessions:
        yield "keeps idle sessions open"
    if lacks("timeout") or lacks("readTimeout"):
        yield "lacks the current timeouts"
    if difference := _tls_difference(stored, expected):
        yield difference
    for role in expected.allowed_roles:
        if not any(fnmatchcase(role, pattern) for pattern in stored.allowed_roles):
            yield f"does not allow the role {role}"


def _tls_difference(stored: Connection, expected: Connection) -> str:
    if expected.certificates:
        if not stored.certificates:
            return "does not verify the MariaDB's certificate"
        if stored.certificates != expected.certificates:
            return "does not have the MariaDB's current CA"
        if stored.server_name != expected.server_name:
            return f"does not verify the server name {expected.server_name}"
        return ""
    if stored.certificates:
        return "has a CA that the ControlPlane does not specify, so running the setup would disable verification"
    mode = expected.parameters.get("tls")
    if stored.parameters.get("tls") == mode:
        return ""
    return f"lacks tls={mode}" if mode else "has a TLS setting although the ControlPlane disables TLS"
