"""A plane's access to OpenBao's database engine: its client certificate, and its connection to the MariaDB.

A served plane checks them, and its MariaDBDatabases use them.
"""

from __future__ import annotations

import json
from typing import Any

from workflows.api.kinds import CERTIFICATE, SECRET
from workflows.api.openbao import CLIENT, CLIENT_KEYS
from workflows.reconcile.observed import Observed

_MAX_COMMON_NAME = 64
"""X.509's limit; cert-manager refuses a longer one."""
_MINUTE = 60

Role = dict[str, Any]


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
