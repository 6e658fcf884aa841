"""OpenBao's database engine, and its connections to the MariaDB of a ControlPlane."""

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple
from urllib.parse import urlencode

from activities.api.kubernetes.address import Address
from activities.api.kubernetes.kinds import CERTIFICATE, SECRET
from activities.api.kubernetes.secret import decode_secret_data
from activities.api.planes.controlplane import ControlPlane
from activities.api.planes.openbao import CLIENT, CLIENT_KEYS, READ_ONLY, Role
from activities.api.planes.plane_spec import Database, DatabaseTls
from activities.api.steps.decision import Observed
from activities.mariadb import servers as mariadb

# -- access ------------------------------------------------------------------------------------------------------------
# A plane's access to OpenBao's database engine: its client certificate, and its connection to the MariaDB.
#
# A served plane checks them, and its MariaDBDatabases use them.

_MAX_COMMON_NAME = 64
"""X.509's limit; cert-manager refuses a longer one."""
_MINUTE = 60


def certificate(plane_namespace: str) -> dict[str, Any]:
    """Returns the Certificate for OpenBao. It has no owner, because the plane and all its orders share it."""
    name = f"{CLIENT}.{plane_namespace}.svc"
    spec = {
        "secretName": CLIENT,
        "duration": "8760h",
        "renewBefore": "720h",
        "usages": ["client auth"],
        "commonName": name if len(name) <= _MAX_COMMON_NAME else CLIENT,
        "issuerRef": {"name": "openbao-ca-issuer", "kind": "ClusterIssuer"},
    }
    return {"kind": CERTIFICATE, "metadata": {"name": CLIENT, "namespace": plane_namespace}, "spec": spec}


def client_secret(plane_namespace: str) -> dict[str, Any]:
    """Identifies the Secret into which cert-manager writes the client certificate. The product only reads it."""
    return {"kind": SECRET, "metadata": {"name": CLIENT, "namespace": plane_namespace}}


def missing_client_keys(plane_namespace: str, observed: Observed) -> list[str]:
    """Returns the keys that the client certificate's Secret lacks. The list is empty once it has been issued."""
    secret = observed.get(client_secret(plane_namespace))
    values = secret.data if secret else {}
    return [key for key in CLIENT_KEYS if not values.get(key)]


def primary_connection_name(keystone_namespace: str) -> str:
    """Returns the name of OpenBao's connection to the plane's MariaDB, which the onboarding has created."""
    return f"keystone-{keystone_namespace}"


def server_connection_name(keystone_namespace: str, number: int) -> str:
    """Returns the name of the connection to one server of a replicated MariaDB. No namespace has a dot in its name."""
    return f"{primary_connection_name(keystone_namespace)}.{number}"


def role_for_server(role: Role, number: int) -> Role:
    """Returns the same role for one server. Its statements must not write, because the server may be a replica."""
    return {**role, "db_name": server_connection_name(keystone_namespace_of(role), number)}


def keystone_namespace_of(role: Role) -> str:
    """Returns the namespace after which the role's connection is named."""
    return str(role["db_name"]).removeprefix(primary_connection_name(""))


def statement_role(keystone_namespace: str, *statements: str) -> Role:
    """Returns a role that only runs these SQL statements. OpenBao runs them when the role's credential is read."""
    return {
        "db_name": primary_connection_name(keystone_namespace),
        "creation_statements": list(statements),
        # This role creates no user, so OpenBao's default revocation statements would fail.
        "revocation_statements": ["DO 0"],
        "default_ttl": _MINUTE,
        "max_ttl": _MINUTE,
    }


def compound_statement(body: str) -> str:
    """Returns a compound statement for a role. It is the text of a JSON list, because OpenBao splits others at `;`."""
    return json.dumps([f"BEGIN NOT ATOMIC {' '.join(body.split())} END"])


def fail_if_any(query: str) -> str:
    """Returns a statement that fails with `TAKEN` (a subquery with two rows) if the query finds anything.

    It is an assignment, because OpenBao never ends a failing `SELECT` and a `DO` hides the error.
    """
    return f"SET @c5c3 = IF(EXISTS({query}), (SELECT 1 UNION ALL SELECT 2), 0)"


# -- connections -------------------------------------------------------------------------------------------------------
# Builds OpenBao's connections to the MariaDB of a ControlPlane.
#
# `openbao setup-database-tenant` writes these connections, and the audit compares the stored ones with them.


class InvalidSetup(Exception):
    """No connection can be built from the ControlPlane, its MariaDB and the options. The message has the fix."""


@dataclass(frozen=True)
class Encryption:
    """How a connection to a database is encrypted.

    ca_pem    PEM of the authority that the server's certificate is checked against; empty if it is not checked
    server    the name that the certificate has to be for
    required  a server without TLS is refused
    """

    ca_pem: str = ""
    server: str = ""
    required: bool = True

    @property
    def parameters(self) -> dict[str, str]:
        """The parameters of the connection URL. With an authority, OpenBao turns TLS on itself."""
        if self.ca_pem:
            return {}
        return {"tls": "skip-verify" if self.required else "preferred"}


PREFERRED = Encryption(required=False)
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
class DatabaseTenant:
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
        return primary_connection_name(self.keystone_namespace)

    def connections(self, password: str) -> dict[str, dict[str, Any]]:
        """Returns all connections by their names: first the one to the primary, and then one for each server."""
        return {self.name: self.connection(password), **self.server_connections(password)}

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
            connections[server_connection_name(self.keystone_namespace, number)] = body
        return connections

    def _connection(self, address: str, parameters: dict[str, str], password: str) -> dict[str, Any]:
        """All fields are written, because OpenBao keeps the old value of an omitted field."""
        encryption = self.encryption
        if encryption:
            parameters = encryption.parameters | parameters
        return {
            "plugin_name": "mysql-database-plugin",
            "connection_url": f"{{{{username}}}}:{{{{password}}}}@tcp({address})/?{urlencode(parameters)}",
            # Keep no idle connections, because they would stay on the old primary after a switchover.
            "max_idle_connections": -1,
            "tls_ca": encryption.ca_pem if encryption else "",
            "tls_server_name": encryption.server if encryption else "",
            "username": "root",
            "password": password,
            "verify_connection": False,
            "allowed_roles": [f"order.{self.plane_namespace}.*"],
        }


def managed_database(plane: ControlPlane) -> Database:
    """Returns the settings of the plane's shared database. Raises InvalidSetup if they name no MariaDB."""
    database = plane.spec.infrastructure.database
    if database is None or not database.cluster_ref.name:
        raise InvalidSetup(
            f"ControlPlane {plane.key} has no spec.infrastructure.database.clusterRef: "
            "credentials are issued for managed databases only"
        )
    return database


def ca_secret_name(database: Database) -> str:
    """Returns the name of the Secret with the CA that verifies the MariaDB, or "" if it is not verified."""
    return database.tls.ca_bundle_secret_ref.name if database.tls.enabled else ""


def build_database_tenant(
    plane: ControlPlane,
    mariadb_spec: Mapping[str, Any],
    ca_secret: Mapping[str, Any] | None,
    address: str | None = None,
    server_addresses: Sequence[str] = (),
) -> DatabaseTenant:
    """Returns the plane's database as OpenBao connects to it. Raises InvalidSetup if the arguments do not fit.

    ca_secret         the Secret that `ca_secret_name` names, if any
    address           replaces the address of the MariaDB's Service
    server_addresses  replace the addresses of its pods
    """
    database = managed_database(plane)
    name = database.cluster_ref.name
    namespace = plane.keystone_namespace
    service = mariadb.service(name, namespace, mariadb_spec)
    return DatabaseTenant(
        plane_namespace=plane.namespace,
        keystone_namespace=namespace,
        address=address or str(service),
        schema=database.database or "keystone",
        encryption=_tls_settings(database.tls, ca_secret, namespace, service.host),
        servers=_server_addresses(name, namespace, mariadb_spec, server_addresses),
    )


def _tls_settings(
    tls: DatabaseTls, ca_secret: Mapping[str, Any] | None, namespace: str, server: str
) -> Encryption | None:
    """Returns the encryption that the plane's services use for the database."""
    name = tls.ca_bundle_secret_ref.name
    if not tls.mode:
        return PREFERRED
    if tls.mode == "disabled":
        return None
    if not name:
        if tls.mode.startswith("verify"):
            raise InvalidSetup(
                f"spec.infrastructure.database.tls of the ControlPlane has mode {tls.mode} but no caBundleSecretRef,"
                " so OpenBao cannot verify the database's certificate. Set caBundleSecretRef to the Secret that"
                " contains the CA certificate"
            )
        return Encryption(required=tls.mode != "prefer")
    data = decode_secret_data(ca_secret)
    if not data.get("ca.crt"):
        raise InvalidSetup(f"Secret {namespace}/{name} has no key ca.crt")
    return Encryption(data["ca.crt"].decode(), server)


def _server_addresses(
    name: str, namespace: str, spec: Mapping[str, Any], addresses: Sequence[str]
) -> tuple[ServerAddress, ...]:
    """The servers of the MariaDB with this spec. `addresses` replace the names of its pods."""
    hosts = [server.host(namespace) for server in mariadb.servers_of(name, spec)]
    if not addresses:
        port = mariadb.service(name, namespace, spec).port
        addresses = [f"{host}:{port}" for host in hosts]
    elif not hosts:
        raise InvalidSetup(f"MariaDB {namespace}/{name} has neither replication nor Galera: omit --server-address")
    for address in addresses:
        if Address.parse(address) is None:
            raise InvalidSetup(f"--server-address {address!r} is not HOST:PORT; repeat the option for each server")
    # Reject duplicate addresses, because one server would then confirm revocations on behalf of another.
    if not len(hosts) == len(addresses) == len(set(addresses)):
        raise InvalidSetup(
            f"MariaDB {namespace}/{name} has {len(hosts)} servers: specify --server-address {len(hosts)} times, with"
            " different addresses, in the order of the pods"
        )
    return tuple(map(ServerAddress, addresses, hosts, strict=True))
