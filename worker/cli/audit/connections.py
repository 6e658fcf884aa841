"""Checks OpenBao's database connections."""

import asyncio
import re
import shlex
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from fnmatch import fnmatchcase
from pathlib import Path
from typing import Any, Self
from urllib.parse import parse_qsl

import hvac
from hvac.exceptions import Forbidden, VaultError
from requests import RequestException

from activities.api.kubernetes.address import Address
from activities.api.kubernetes.kinds import MARIADB, SECRET
from activities.api.planes.controlplane import ControlPlane
from activities.api.planes.openbao import ENGINE
from activities.clients.kube.cluster import Cluster
from activities.mariadb.database_engine import (
    DatabaseTenant,
    InvalidSetup,
    build_database_tenant,
    ca_secret_name,
    managed_database,
)
from worker.cli.audit.inventory import AuditFinding, ComparisonResult, Problem
from worker.cli.cluster.clients import describe_error
from worker.cli.output.errors import CommandError

# -- parsing -----------------------------------------------------------------------------------------------------------
# Parses a database connection that OpenBao has returned, and compares it with the expected one.
#
# A connection that someone has written manually can have a password in its URL, and OpenBao returns that URL unchanged.
# So the address is the only stored value that may appear in a message.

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


# -- checks ------------------------------------------------------------------------------------------------------------
# Checks that OpenBao's database connections are what `openbao setup-database-tenant` would write today.
#
# OpenBao does not record the options of that command, so they are derived from the stored addresses. An address with a
# name that mariadb-operator has assigned must be the current one. Any other address was given as an option, and the
# suggested command repeats it.
#
# The results are notes, and a connection that cannot be read is skipped, so this check never changes the exit code.

_UNKNOWN = "HOST:PORT"
"""The placeholder for a server's address. The setup rejects it before it writes anything."""
_LOGIN = (
    '--url "${BAO_ADDR:?}" --ca "${BAO_CACERT:?}" --cert "${BAO_CLIENT_CERT:?}" --key "${BAO_CLIENT_KEY:?}"'
    " --token-file -"
)
_DEFAULT_KUBECONFIG = '"${KUBECONFIG:-$HOME/.kube/config}"'

Stored = Mapping[str, Connection]
"""The connections that OpenBao has, by their names."""


def access_options(kubeconfig: Path | None, context: str | None, openbao_namespace: str | None) -> str:
    """Returns the options with which the setup reaches the same cluster and OpenBao as this audit."""
    options = ["--kubeconfig", shlex.quote(str(kubeconfig)) if kubeconfig else _DEFAULT_KUBECONFIG]
    if context:
        options += ["--context", shlex.quote(context)]
    if openbao_namespace:
        options += ["--namespace", shlex.quote(openbao_namespace)]
    return " ".join([*options, _LOGIN])


async def audit_connections(
    client: hvac.Client, management: Cluster, planes: Sequence[ControlPlane], access: str
) -> ComparisonResult:
    """Returns one note for each plane with outdated connections. `access` is the result of `access_options`."""
    result = ComparisonResult()
    for plane in planes:
        if not plane.issues_credentials:
            continue
        try:
            default = await _without_options(management, plane)
            stored = await asyncio.to_thread(_read_connections, client, list(default.connections("")))
        except Exception as error:
            reason = str(error) if isinstance(error, InvalidSetup) else describe_error(error)
            result.skipped.append(f"ControlPlane {plane.key}: OpenBao's database connections were skipped: {reason}")
            continue
        expected = _with_stored_addresses(default, stored, managed_database(plane).cluster_ref.name)
        if outdated := _describe_differences(stored, expected):
            text = f"ControlPlane {plane.key}: in OpenBao, {'; '.join(outdated)}"
            remedy = f"{_instructions(stored, expected)}: {_command(plane, default, expected, access)}"
            result.notes.append(AuditFinding(problem=Problem.OUTDATED, text=text, remedy=remedy, is_note=True))
    return result


async def _without_options(management: Cluster, plane: ControlPlane) -> DatabaseTenant:
    """Returns what the setup would write without any address option. The root password is not read."""
    if plane.keystone_cluster:
        raise CommandError(f"the MariaDB is on the target cluster {plane.keystone_cluster}")
    database = managed_database(plane)
    namespace = plane.keystone_namespace
    mariadb = await management.get(MARIADB, namespace, database.cluster_ref.name)
    if mariadb is None:
        raise CommandError(f"MariaDB {namespace}/{database.cluster_ref.name} does not exist")
    ca_name = ca_secret_name(database)
    ca_secret = await management.get(SECRET, namespace, ca_name) if ca_name else None
    return build_database_tenant(plane, mariadb.get("spec") or {}, ca_secret)


def _read_connections(client: hvac.Client, names: Sequence[str]) -> Stored:
    """Reads the connections that exist.

    Raises CommandError if one is unreadable, because the command needs all of them.
    """
    stored = {}
    for name in names:
        path = f"{ENGINE}/config/{name}"
        try:
            response = client.read(path)
            if isinstance(response, dict):
                stored[name] = Connection.from_response(response["data"])
        except Forbidden:
            raise CommandError(
                f"the token is not allowed to read {path}. See the policy in docs/how-to/audit.md"
            ) from None
        except UnknownAddress:
            raise CommandError(f"the URL of {path} has no TCP address") from None
        except (VaultError, RequestException, OSError) as error:
            raise CommandError(f"{path} cannot be read ({type(error).__name__})") from None
    return stored


def _with_stored_addresses(default: DatabaseTenant, stored_connections: Stored, mariadb: str) -> DatabaseTenant:
    """Returns what the setup would write with the address options of its last run."""
    address = default.address
    if default.name in stored_connections:
        services = [f"{name}.{default.keystone_namespace}.svc" for name in (mariadb, f"{mariadb}-primary")]
        address = _updated_address(stored_connections[default.name].address, default.address, services)

    pairs = list(zip(default.server_connections(""), default.servers, strict=True))
    known = {
        name: _updated_address(stored_connections[name].address, server.address, [server.host])
        for name, server in pairs
        if name in stored_connections
    }
    # If OpenBao needs other addresses for this MariaDB, it probably cannot resolve the name of a new pod either.
    if known:
        resolves_pods = all(known[name] == server.address for name, server in pairs if name in known)
    else:
        resolves_pods = address == default.address
    servers = [
        server._replace(address=known.get(name, server.address if resolves_pods else _UNKNOWN))
        for name, server in pairs
    ]
    return replace(default, address=address, servers=tuple(servers))


def _updated_address(stored: str, current: str, cluster_names: Sequence[str]) -> str:
    """Returns the current address if the stored one has one of these names, and else the stored address.

    A cluster domain such as `.cluster.local` is kept, because OpenBao may need it to resolve the name.
    """
    old = Address.parse(stored)
    new = Address.parse(current)
    if old is None or new is None:
        return stored
    for name in cluster_names:
        if old.host == name or old.host.startswith(f"{name}."):
            return f"{new.host}{old.host.removeprefix(name)}:{new.port}"
    return stored


def _describe_differences(stored_connections: Stored, expected: DatabaseTenant) -> list[str]:
    """Returns a clause for each connection that is missing or outdated."""
    clauses = []
    for name, body in expected.connections("").items():
        if name not in stored_connections:
            clauses.append(f"the connection {name} is missing")
        elif found := list(differences(stored_connections[name], Connection.from_request(body))):
            clauses.append(f"the connection {name} {', '.join(found)}")
    return clauses


def _instructions(stored_connections: Stored, expected: DatabaseTenant) -> str:
    """Returns the sentences in front of the command."""
    sentences = []
    if expected.name not in stored_connections:
        sentences.append(f"Add --address if OpenBao cannot reach {expected.address}.")
    if any(server.address == _UNKNOWN for server in expected.servers):
        sentences.append(f"Replace each {_UNKNOWN} with the address of that server, in the order of the pods.")
    if any(connection.username != "root" for connection in stored_connections.values()):
        sentences.append(
            "The setup replaces your SQL user with root, so restore your user in each connection afterward."
        )
    return " ".join([*sentences, "With an administrator's token in BAO_TOKEN, run"])


def _command(plane: ControlPlane, default: DatabaseTenant, expected: DatabaseTenant, access: str) -> str:
    words = ["c5c3-orders", "openbao", "setup-database-tenant", plane.namespace, plane.metadata.name, "--minimal"]
    if expected.address != default.address:
        words += ["--address", expected.address]
    if expected.servers != default.servers:
        for server in expected.servers:
            words += ["--server-address", server.address]
    return f"printenv BAO_TOKEN | {shlex.join(words)} {access}"
