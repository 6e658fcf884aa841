"""The product's layout in OpenBao: mounts, roles, database connections. Pure data, one table each.

The names are a contract: other programs and the product ask for exactly these.
"""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path
from typing import Any, NamedTuple
from urllib.parse import urlencode

from workflows.api.openbao import READ_ONLY
from workflows.api.tenant_store import TENANT
from workflows.delivery import database_engine

POLICIES = Path(__file__).parent / "policies"
# Placeholder in policies for the accessor that OpenBao generates for the kubernetes/management mount.
ACCESSOR = "KUBERNETES_MANAGEMENT_ACCESSOR"
MANAGEMENT = "kubernetes/management"
DATABASE = "database/mariadb"
HOUR = 3600
OPERATOR = "c5c3-operator"
"""The product's own role and policy."""
BACKUP_DELETION = "c5c3-backup-deletion"


@dataclass(frozen=True)
class Mount:
    """A secrets engine: where, of which type, with which options, and for how many seconds its leases may live."""

    path: str
    type: str
    options: dict[str, str] | None = None
    lives: int = 0


@dataclass(frozen=True)
class Role:
    """Which ServiceAccount gets which policy, and for how long its token lives."""

    name: str
    account: str
    namespace: str
    policy: str
    ttl: int
    max_ttl: int

    def body(self) -> dict[str, Any]:
        """The request body for the kubernetes auth method."""
        return {
            "bound_service_account_names": [self.account],
            "bound_service_account_namespaces": [self.namespace],
            "token_policies": [self.policy],
            "token_ttl": self.ttl,
            "token_max_ttl": self.max_ttl,
        }


LONGEST = 72 * HOUR
"""Maximum lifetime of a database credential and of its issuing token, whose expiry revokes it."""

MOUNTS = (
    Mount("kv-v2", "kv", options={"version": "2"}),
    Mount("pki", "pki", lives=87600 * HOUR),
    Mount(DATABASE, "database", lives=LONGEST),
    Mount("barbican", "kv", options={"version": "2"}),
)
AUTHS = (
    ("kubernetes/management", "kubernetes"),
    ("kubernetes/control-plane", "kubernetes"),
    ("kubernetes/hypervisor", "kubernetes"),
    ("kubernetes/storage", "kubernetes"),
    ("approle", "approle"),
)


OURS = frozenset({OPERATOR, BACKUP_DELETION, "order-db-dynamic"})
"""The policies that only this product uses."""


def roles(operator_account: str = "c5c3-operator", operator_namespace: str = "c5c3-system") -> tuple[Role, ...]:
    """The roles on kubernetes/management. A database lease dies with the token that issued it, hence 72 h there."""
    if "*" in operator_account + operator_namespace:
        raise ValueError("the operator's role is bound to one ServiceAccount in one namespace, never to *")
    services = ("keystone", "glance", "placement", "barbican", "order")
    return (
        Role("eso-management", "external-secrets", "external-secrets", "eso-management", HOUR, 4 * HOUR),
        Role(TENANT, "eso-tenant-auth", "*", TENANT, HOUR, 4 * HOUR),
        *(Role(f"{s}-db", f"{s}-db-creds", "*", f"{s}-db-dynamic", LONGEST, LONGEST) for s in services),
        Role(OPERATOR, operator_account, operator_namespace, OPERATOR, HOUR // 4, HOUR // 4),
    )


def policy_texts(accessor: str) -> dict[str, str]:
    """Every policy by its name, for the mount that has this accessor."""
    if not accessor:
        raise ValueError("the accessor of kubernetes/management is not known: run setup-auth first")
    return {file.stem: file.read_text().replace(ACCESSOR, accessor) for file in sorted(POLICIES.glob("*.hcl"))}


@dataclass(frozen=True)
class Encryption:
    """How a connection to a database is encrypted.

    authority  PEM of the authority that the server's certificate is checked against; empty if it is not checked
    server     the name that the certificate has to be for
    needed     a server without TLS is refused
    """

    authority: str = ""
    server: str = ""
    needed: bool = True

    @property
    def parameters(self) -> dict[str, str]:
        """The parameters of the connection URL. With an authority, OpenBao turns TLS on itself."""
        if self.authority:
            return {}
        return {"tls": "skip-verify" if self.needed else "preferred"}


PREFERRED = Encryption(needed=False)
"""Works with a server that lacks, offers or requires TLS."""

_ONLY_THE_PRIMARY = {"autocommit": f"IF(CONCAT(@@read_only) IN ('0','OFF'), 'ON', '{READ_ONLY}')"}
"""Makes a read-only server refuse the session, because root may write even there.

The driver sets the variable when it connects, and a value other than ON or OFF is an error that quotes the value.
`read_only` is a number before MariaDB 12, and a word since.
"""

_SHORT_WAITS = {"timeout": "5s", "readTimeout": "5s"}
"""OpenBao runs one request at a time on a connection, so a server that has hung must not keep it for long."""
_PRIMARYS_WAITS = {**_SHORT_WAITS, "readTimeout": "30s"}
"""Longer than a step waits, because the primary also drops schemas."""


class ServerAddress(NamedTuple):
    """Locates one server of a replicated MariaDB. `host` is its name in its certificate."""

    address: str
    host: str = ""


@dataclass(frozen=True)
class Tenant:
    """The database of one plane: where Keystone's MariaDB is, and what may be issued on its connection.

    address  of the Service that leads to the primary
    servers  those of a replicated MariaDB, in the order of its pods
    """

    plane_namespace: str
    keystone_namespace: str
    address: str
    schema: str = "keystone"
    encryption: Encryption | None = PREFERRED
    servers: tuple[ServerAddress, ...] = ()

    @property
    def name(self) -> str:
        """The name of the connection and of Keystone's role on it."""
        return database_engine.connection(self.keystone_namespace)

    def connection(self, password: str) -> dict[str, Any]:
        """The connection to the primary, restricted to Keystone's role and this plane's orders."""
        body = self._connection(self.address, _ONLY_THE_PRIMARY | _PRIMARYS_WAITS, password)
        body["allowed_roles"].insert(0, self.name)
        return body

    def server_connections(self, password: str) -> dict[str, dict[str, Any]]:
        """The connection to each server, by its name. Orders use it to close their users' connections there."""
        connections = {}
        for number, server in enumerate(self.servers):
            body = self._connection(server.address, _SHORT_WAITS, password)
            if body["tls_ca"]:
                body["tls_server_name"] = server.host
            connections[database_engine.server_connection(self.keystone_namespace, number)] = body
        return connections

    def _connection(self, address: str, parameters: dict[str, str], password: str) -> dict[str, Any]:
        """All fields are written, because OpenBao keeps the old value of an omitted field."""
        encryption = self.encryption
        if encryption:
            parameters = encryption.parameters | parameters
        return {
            "plugin_name": "mysql-database-plugin",
            "connection_url": f"{{{{username}}}}:{{{{password}}}}@tcp({address})/?{urlencode(parameters)}",
            "max_idle_connections": -1,  # an open session would stay on the former primary after a switchover
            "tls_ca": encryption.authority if encryption else "",
            "tls_server_name": encryption.server if encryption else "",
            "username": "root",
            "password": password,
            "verify_connection": False,
            "allowed_roles": [f"order.{self.plane_namespace}.*"],
        }

    def role(self) -> dict[str, Any]:
        """Keystone's role. `_` is escaped because it is a wildcard in grants."""
        grant = f"GRANT ALL PRIVILEGES ON `{self.schema.replace('_', chr(92) + '_')}`.* TO '{{{{name}}}}'@'%';"
        return {
            "db_name": self.name,
            "creation_statements": ["CREATE USER '{{name}}'@'%' IDENTIFIED BY '{{password}}';", grant],
            "revocation_statements": ["DROP USER IF EXISTS '{{name}}'@'%';"],
            "default_ttl": 48 * HOUR,
            "max_ttl": LONGEST,
        }
