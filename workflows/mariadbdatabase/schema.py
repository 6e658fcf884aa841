"""Names of schemas, and OpenBao's roles for them: one that issues credentials, and two that ask the server whose it is.

The placeholders in the statements are OpenBao's; the only text of a person's in them is the schema's name, which is
an identifier by then.

Only the MariaDB itself knows which schemas exist, and OpenBao reaches it. The statements of a role run when its
credential is read, and an error of the server comes back in the answer. So a schema is claimed there: it is created
with the order's key as its comment, and a schema with another comment makes the statements fail with `TAKEN`. These
roles make no user. The test is an assignment because OpenBao never ends a `SELECT` that fails, and a `DO` hides the
error.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any

from workflows.reconcile.times import seconds

_IDENTIFIER = re.compile("[A-Za-z0-9_]{1,64}")
_RESERVED = frozenset({"mysql", "information_schema", "performance_schema", "sys"})
_MINUTE = 60
_HOUR = 60 * _MINUTE
DEFAULT_TTL = 48 * _HOUR
MAX_TTL = 72 * _HOUR

TAKEN = 1242
"""MariaDB's error "Subquery returns more than 1 row": the statements report by it that a schema is not the order's."""

CHARACTER_SET = "utf8mb4"
COLLATION = "utf8mb4_unicode_520_ci"
"""What mariadb-operator makes a schema with. No server has this collation by default."""

Role = dict[str, Any]


def is_identifier(schema: str) -> bool:
    return _IDENTIFIER.fullmatch(schema) is not None


def is_reserved(schema: str) -> bool:
    """Whether it is one of the server's own, in any case: on some systems MariaDB folds names itself."""
    return schema.lower() in _RESERVED


def grant(schema: str) -> str:
    """What the statement says of the schema: in a grant on a database an unescaped _ stands for any letter."""
    escaped = schema.replace("_", "\\_")
    return f"GRANT ALL PRIVILEGES ON `{escaped}`.* TO '{{{{name}}}}'@'%';"


def role(schema: str, keystone_namespace: str) -> Role:
    """The role as OpenBao takes it, for the connection that the plane's database was onboarded with."""
    return {
        "db_name": f"keystone-{keystone_namespace}",
        "creation_statements": ["CREATE USER '{{name}}'@'%' IDENTIFIED BY '{{password}}';", grant(schema)],
        "revocation_statements": ["DROP USER IF EXISTS '{{name}}'@'%';"],
        "default_ttl": DEFAULT_TTL,
        "max_ttl": MAX_TTL,
    }


def claiming(schema: str, key: str, keystone_namespace: str) -> Role:
    """The role that creates the schema for the order with this key. `TAKEN` if the schema is another one's."""
    made = f"CREATE DATABASE IF NOT EXISTS `{schema}` CHARACTER SET {CHARACTER_SET} COMMENT '{key}'"
    return _asking(keystone_namespace, _unless_keyed(schema, key), made, _unless_keyed(schema, key))


def dropping(schema: str, key: str, keystone_namespace: str, *, with_data: bool) -> Role:
    """The role that drops the schema of the order with this key. `TAKEN` if the schema is another one's, or if it has
    tables that are to stay."""
    tables = f"SELECT 1 FROM information_schema.TABLES WHERE TABLE_SCHEMA='{schema}'"
    empty = () if with_data else (_unless(tables),)
    return _asking(keystone_namespace, _unless_keyed(schema, key), *empty, f"DROP DATABASE IF EXISTS `{schema}`")


def clearing(schema: str, keystone_namespace: str) -> Role:
    """The role that drops the schema if mariadb-operator has made it anew and nobody has used it since. The operator
    does so some time after a schema was dropped by hand, without a comment, and with the collation that it was told."""
    tables = f"SELECT 1 FROM information_schema.TABLES WHERE TABLE_SCHEMA='{schema}'"
    by_hand = f"SCHEMA_NAME='{schema}' AND (SCHEMA_COMMENT<>'' OR DEFAULT_COLLATION_NAME<>'{COLLATION}')"
    others = f"SELECT 1 FROM information_schema.SCHEMATA WHERE {by_hand}"
    return _asking(keystone_namespace, _unless(f"{tables} UNION ALL {others}"), f"DROP DATABASE IF EXISTS `{schema}`")


def checking(username: bytes, keystone_namespace: str) -> Role:
    """The role that fails with `TAKEN` if the user has no grant. It changes nothing on the server."""
    grants = f"SELECT 1 FROM mysql.db WHERE User=X'{username.hex()}'"
    asking = _asking(keystone_namespace, _unless(f"SELECT 1 FROM DUAL WHERE NOT EXISTS({grants})"))
    return {**asking, "revocation_statements": ["DO 0"]}


def _asking(keystone_namespace: str, *statements: str) -> Role:
    return {
        "db_name": f"keystone-{keystone_namespace}",
        "creation_statements": list(statements),
        "revocation_statements": ["DROP USER IF EXISTS '{{name}}'@'%';"],
        "default_ttl": _MINUTE,
        "max_ttl": _MINUTE,
    }


def _unless_keyed(schema: str, key: str) -> str:
    of_others = f"SCHEMA_NAME='{schema}' AND SCHEMA_COMMENT<>'{key}'"
    return _unless(f"SELECT 1 FROM information_schema.SCHEMATA WHERE {of_others}")


def _unless(found: str) -> str:
    """Fails with `TAKEN` if the query finds anything."""
    return f"SET @c5c3 = IF(EXISTS({found}), (SELECT 1 UNION ALL SELECT 2), 0)"


def same_role(stored: Mapping[str, Any], wanted: Role) -> bool:
    """Whether the stored role says what is wanted: statements exactly, times as times whatever their unit."""
    for field, value in wanted.items():
        have = stored.get(field)
        if field.endswith("_ttl"):
            have = seconds(have)
        if have != value:
            return False
    return True
