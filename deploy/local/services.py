"""Maps Service names to local addresses, because the local stack has no cluster DNS.

Delivered Secrets contain Service names. Tests and users map them here before connecting.
"""

from urllib.parse import urlsplit

from deploy.local.part import Stack
from deploy.local.parts import keystone, openbao
from deploy.local.topology import of_plane, port_of_plane

# The plane with a Managed Keystone, and its MariaDB. The Services are named after them.
PLANE = "cp"
PLANE_NAMESPACE = "openstack"
MARIADB = "mariadb"


def mariadb_service(stack: Stack) -> str:
    name = f"{MARIADB}-primary" if of_plane(stack) else MARIADB
    return f"{name}.{PLANE_NAMESPACE}.svc:3306"


def table(stack: Stack) -> dict[str, str]:
    """Service name and port -> local base URL, or host:port for protocols without URLs."""
    return {
        f"{PLANE}-keystone.{PLANE_NAMESPACE}.svc:5000": keystone.auth_url(stack).removesuffix("/v3"),
        mariadb_service(stack): f"127.0.0.1:{port_of_plane(stack)}",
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
