"""Schema names and their OpenBao roles. One role issues credentials; the others run checks on the server.

The placeholders in the statements are OpenBao's. The only user input in them is the schema's name, which has been
validated as an identifier.

Only the MariaDB has the list of existing schemas, and it is reached through OpenBao. Reading a role's credential runs
the role's statements and returns any server error. A schema is claimed that way: it is created with the order's key as
its comment, and a schema with another comment makes the statements fail with `TAKEN`. These roles create no user. The
test is an assignment, because OpenBao never ends a failing `SELECT` and a `DO` hides the error.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any

from workflows.delivery.database_engine import Role, connection, statement_role
from workflows.reconcile.times import seconds

_IDENTIFIER = re.compile("[A-Za-z0-9_]{1,64}")
_RESERVED = frozenset({"mysql", "information_schema", "performance_schema", "sys"})
_HOUR = 3600
DEFAULT_TTL = 48 * _HOUR
MAX_TTL = 72 * _HOUR


HELD = 1205
"""MariaDB's error "Lock wait timeout exceeded". A drop raises it if a session has an open transaction in the schema."""

CHARACTER_SET = "utf8mb4"
COLLATION = "utf8mb4_unicode_520_ci"
"""The collation of the schemas that mariadb-operator creates. No server has it by default."""

_ISSUED = "v-%-order.%"
"""Matches the user names that OpenBao's default template gives to the roles of orders."""


def is_identifier(schema: str) -> bool:
    return _IDENTIFIER.fullmatch(schema) is not None


def is_reserved(schema: str) -> bool:
    """True for the server's own schemas. Case is ignored, because MariaDB folds names on some systems."""
    return schema.lower() in _RESERVED


def grant(schema: str) -> str:
    """Returns the statement that grants all on the schema. `_` is escaped, because it would match any character."""
    escaped = schema.replace("_", "\\_")
    return f"GRANT ALL PRIVILEGES ON `{escaped}`.* TO '{{{{name}}}}'@'%';"


def role(schema: str, keystone_namespace: str) -> Role:
    """Returns the role that issues credentials, on the connection that the plane's database was onboarded with."""
    return {
        "db_name": connection(keystone_namespace),
        "creation_statements": ["CREATE USER '{{name}}'@'%' IDENTIFIED BY '{{password}}';", grant(schema)],
        "revocation_statements": ["DROP USER IF EXISTS '{{name}}'@'%';"],
        "default_ttl": DEFAULT_TTL,
        "max_ttl": MAX_TTL,
    }


def claiming(schema: str, key: str, keystone_namespace: str, *, is_new: bool = False) -> Role:
    """Returns the role that creates the schema with this key. It fails with `TAKEN` if the schema is foreign.

    is_new  it also fails if users of an earlier schema are left, because MariaDB keeps grants by the schema's name
    """
    create = f"CREATE DATABASE IF NOT EXISTS `{schema}` CHARACTER SET {CHARACTER_SET} COMMENT '{key}'"
    check = _fail_if_foreign(schema, key)
    checks = [check]
    if is_new:
        exists = f"EXISTS(SELECT 1 FROM information_schema.SCHEMATA WHERE SCHEMA_NAME='{schema}')"
        checks.append(_fail_if_any(f"{select_issued(schema)} AND NOT {exists}"))
    # The last check finds a foreign schema that has appeared since the first.
    return statement_role(keystone_namespace, *checks, create, check)


def dropping(schema: str, key: str, keystone_namespace: str, *, with_data: bool) -> Role:
    """Returns the role that drops the schema with this key.

    It fails with `TAKEN` if the schema is foreign, or has tables and `with_data` is False.
    """
    checks = [_fail_if_foreign(schema, key)]
    if not with_data:
        checks.append(_fail_if_any(_select_tables(schema)))
    return statement_role(keystone_namespace, *checks, _drop(schema))


def owning(schema: str, key: str, keystone_namespace: str) -> Role:
    """Returns the role that fails with `TAKEN` if the schema is foreign. It changes nothing on the server."""
    return statement_role(keystone_namespace, _fail_if_foreign(schema, key))


def clearing(schema: str, keystone_namespace: str) -> Role:
    """Returns the role that drops the schema if mariadb-operator has recreated it and it is still empty.

    The operator recreates a manually dropped schema after some time, with `COLLATION` and without a comment.
    """
    check = _fail_if_any(f"{_select_tables(schema)} UNION ALL {_select_if_made_by_hand(schema)}")
    return statement_role(keystone_namespace, check, _drop(schema))


def recreated(schema: str, keystone_namespace: str) -> Role:
    """Returns the role that fails with `TAKEN` unless mariadb-operator has made the schema. It changes nothing."""
    return statement_role(keystone_namespace, _fail_if_any(_select_if_made_by_hand(schema)))


def checking(username: bytes, keystone_namespace: str) -> Role:
    """Returns the role that fails with `TAKEN` if the user has no grant. It changes nothing on the server."""
    grants = f"SELECT 1 FROM mysql.db WHERE User=X'{username.hex()}'"
    check = statement_role(keystone_namespace, _fail_if_any(f"SELECT 1 FROM DUAL WHERE NOT EXISTS({grants})"))
    return {**check, "revocation_statements": ["DO 0"]}


def without_users(schema: str, delivered: bytes, keystone_namespace: str) -> Role:
    """Returns the role that fails with `TAKEN` if an issued user has a grant on the schema. It changes nothing.

    schema     empty if it is unknown
    delivered  a user that counts whatever its name is, because OpenBao may have another template. It may be empty
    """
    queries = []
    if is_identifier(schema):
        queries.append(select_issued(schema))
    if delivered:
        queries.append(f"SELECT User FROM mysql.db WHERE User=X'{delivered.hex()}'")
    checks = map(_fail_if_any, queries)
    return {**statement_role(keystone_namespace, *checks), "revocation_statements": ["DO 0"]}


def select_issued(schema: str) -> str:
    """Returns the query for the issued users with a grant on the schema. Messages quote it, so it has no backslash."""
    return f"SELECT User FROM mysql.db WHERE REPLACE(Db, CHAR(92), '')='{schema}' AND User LIKE '{_ISSUED}'"


def describe_drop(schema: str, delivered: bytes = b"") -> str:
    """Returns the sentence that tells how to end the users for which OpenBao has no lease."""
    users = []
    if delivered:
        users.append(f"the user {delivered.decode(errors='replace')} if it exists")
    if schema:
        users.append(f"each user that this query lists: {select_issued(schema)}")
    return f"Ask the database's administrator to drop {', and '.join(users)}"


def _fail_if_foreign(schema: str, key: str) -> str:
    of_others = f"SCHEMA_NAME='{schema}' AND SCHEMA_COMMENT<>'{key}'"
    return _fail_if_any(f"SELECT 1 FROM information_schema.SCHEMATA WHERE {of_others}")


def _drop(schema: str) -> str:
    """Returns the DROP. It waits only a second for a lock, because OpenBao issues no credential meanwhile."""
    return f"SET STATEMENT lock_wait_timeout=1 FOR DROP DATABASE IF EXISTS `{schema}`"


def _select_tables(schema: str) -> str:
    return f"SELECT 1 FROM information_schema.TABLES WHERE TABLE_SCHEMA='{schema}'"


def _select_if_made_by_hand(schema: str) -> str:
    """Returns a query that finds the schema if its comment or collation is not what mariadb-operator gives it."""
    differs = f"SCHEMA_NAME='{schema}' AND (SCHEMA_COMMENT<>'' OR DEFAULT_COLLATION_NAME<>'{COLLATION}')"
    return f"SELECT 1 FROM information_schema.SCHEMATA WHERE {differs}"


def _fail_if_any(query: str) -> str:
    """Returns a statement that fails with `TAKEN` (a subquery with two rows) if the query finds anything."""
    return f"SET @c5c3 = IF(EXISTS({query}), (SELECT 1 UNION ALL SELECT 2), 0)"


def same_role(stored: Mapping[str, Any], wanted: Role) -> bool:
    """True if the stored role matches. Statements are compared exactly, and TTLs in seconds."""
    for field, value in wanted.items():
        stored_value = stored.get(field)
        if field.endswith("_ttl"):
            stored_value = seconds(stored_value)
        if stored_value != value:
            return False
    return True
