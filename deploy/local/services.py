"""Maps Service names to local addresses, because the local stack has no cluster DNS.

Delivered Secrets contain Service names. Tests and users map them here before connecting.
"""

from __future__ import annotations

from urllib.parse import urlsplit

from deploy.local.part import Stack
from deploy.local.parts import keystone, openbao, planes


def table(stack: Stack) -> dict[str, str]:
    """Service name and port -> local base URL, or host:port for protocols without URLs."""
    managed = planes.managed(stack)
    return {
        f"{managed.name}-keystone.{managed.namespace}.svc:5000": keystone.auth_url(stack).removesuffix("/v3"),
        f"{planes.MARIADB}.{managed.namespace}.svc:3306": f"127.0.0.1:{stack.ports['mariadb']}",
        f"{openbao.SERVICE_NAME}:8200": openbao.url(stack),
    }


def reachable(stack: Stack, where: str) -> str:
    """Maps a Service's URL or host:port to its local address. Other values are returned unchanged.

    For Keystone the scheme changes too, because it uses TLS here and plain HTTP behind its Service.
    """
    parts = urlsplit(where if "://" in where else f"//{where}")
    if (found := table(stack).get(parts.netloc)) is None:
        return where
    return found + where.partition(parts.netloc)[2]
