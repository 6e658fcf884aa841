"""Builds the SQL scripts that create, check and drop a schema.

The worker has no connection to MariaDB, so it runs SQL through OpenBao. A *script* is an OpenBao database role whose
creation statements contain that SQL and create no user. Reading a credential from the OpenBao role runs the statements,
and returns any server error. A check in a script fails by raising the SQL error `TAKEN`, for which `Session.run`
returns False.

An order marks its schema by storing a *key* as the schema's comment. A schema with another comment is *foreign*.

The only variable text in the statements is a `SchemaName` or a `SchemaKey`.
"""

from __future__ import annotations

from workflows.api.openbao import ReadOnlyScript
from workflows.delivery.database_engine import Role, fail_if_any, statement_role
from workflows.mariadbdatabase import users
from workflows.mariadbdatabase.identifiers import SchemaKey, SchemaName

HELD = 1205
"""MariaDB's error "Lock wait timeout exceeded". A drop raises it if a session has an open transaction in the schema."""

CHARACTER_SET = "utf8mb4"
COLLATION = "utf8mb4_unicode_520_ci"
"""The collation of the schemas that mariadb-operator creates. No server has it by default."""


def create_script(schema: SchemaName, key: SchemaKey, keystone_namespace: str, *, is_new: bool = False) -> Role:
    """Returns a script that creates the schema with `key` as its comment, and fails if the schema is foreign.

    is_new  first remove the connections and locked users of an earlier schema, because MariaDB keeps their privileges
            by schema name. The script fails if one remains, or if a user of that schema can still log in
    """
    create = f"CREATE DATABASE IF NOT EXISTS `{schema}` CHARACTER SET {CHARACTER_SET} COMMENT '{key}'"
    check = _fail_if_foreign(schema, key)
    before = [check]
    if is_new:
        exists = f"EXISTS(SELECT 1 FROM information_schema.SCHEMATA WHERE SCHEMA_NAME='{schema}')"
        before.append(fail_if_any(f"{users.select_logins(schema)} AND NOT {exists}"))
        before.append(users.clean_up_dropped_schema_sql(schema))
    # Check again after the CREATE, in case someone else created the schema after the first check.
    return statement_role(keystone_namespace, *before, create, check)


def drop_script(schema: SchemaName, key: SchemaKey, keystone_namespace: str, *, with_data: bool) -> Role:
    """Returns a script that drops the schema if its comment is `key`.

    It fails with `TAKEN` if the schema is foreign, or has tables and `with_data` is False.
    """
    checks = [_fail_if_foreign(schema, key)]
    if not with_data:
        checks.append(fail_if_any(_select_tables(schema)))
    # A scheduled event may have started since the revocation, and its transaction would block the DROP.
    return statement_role(keystone_namespace, *checks, users.stop_events(schema), _drop_statement(schema))


def check_not_foreign_script(schema: SchemaName, key: SchemaKey, keystone_namespace: str) -> ReadOnlyScript:
    """Returns a read-only script that fails if the schema is foreign. A missing schema passes."""
    return ReadOnlyScript(statement_role(keystone_namespace, _fail_if_foreign(schema, key)))


def check_owned_script(schema: SchemaName, key: SchemaKey, keystone_namespace: str) -> ReadOnlyScript:
    """Returns a read-only script that fails if the schema is foreign or missing."""
    marked = f"SELECT 1 FROM information_schema.SCHEMATA WHERE SCHEMA_NAME='{schema}' AND SCHEMA_COMMENT='{key}'"
    return ReadOnlyScript(
        statement_role(keystone_namespace, fail_if_any(f"SELECT 1 FROM DUAL WHERE NOT EXISTS({marked})"))
    )


def check_exists_script(schema: SchemaName, keystone_namespace: str) -> ReadOnlyScript:
    """Returns a read-only script that fails if the schema is missing. A foreign schema passes."""
    named = f"SELECT 1 FROM information_schema.SCHEMATA WHERE SCHEMA_NAME='{schema}'"
    return ReadOnlyScript(
        statement_role(keystone_namespace, fail_if_any(f"SELECT 1 FROM DUAL WHERE NOT EXISTS({named})"))
    )


def drop_recreated_script(schema: SchemaName, keystone_namespace: str) -> Role:
    """Returns a script that drops the schema if mariadb-operator has recreated it and it is still empty.

    The operator recreates a manually dropped schema after some time, with `COLLATION` and without a comment.
    """
    check = fail_if_any(f"{_select_tables(schema)} UNION ALL {_select_if_made_by_hand(schema)}")
    return statement_role(keystone_namespace, check, _drop_statement(schema))


def check_recreated_script(schema: SchemaName, keystone_namespace: str) -> ReadOnlyScript:
    """Returns a read-only script that fails if the schema exists and mariadb-operator did not create it."""
    return ReadOnlyScript(statement_role(keystone_namespace, fail_if_any(_select_if_made_by_hand(schema))))


def cleanup_script(schema: SchemaName, keystone_namespace: str) -> Role:
    """Returns a script that cleans up after a dropped schema: it closes its connections and drops its locked users.

    Otherwise they would have access to the next schema of that name. The script does nothing if the schema exists.
    """
    return statement_role(keystone_namespace, users.clean_up_dropped_schema_sql(schema))


def set_owner_statement(schema: SchemaName, key: SchemaKey) -> str:
    """Returns the SQL statement with which an administrator assigns the schema to the order that has this key."""
    return f"ALTER DATABASE `{schema}` COMMENT '{key}'"


def _fail_if_foreign(schema: SchemaName, key: SchemaKey) -> str:
    of_others = f"SCHEMA_NAME='{schema}' AND SCHEMA_COMMENT<>'{key}'"
    return fail_if_any(f"SELECT 1 FROM information_schema.SCHEMATA WHERE {of_others}")


def _drop_statement(schema: SchemaName) -> str:
    """Returns the DROP. It waits only a second for a lock, because OpenBao issues no credential meanwhile.

    A prepared XA transaction holds only the locks of InnoDB, which has a time limit of its own.
    """
    return f"SET STATEMENT lock_wait_timeout=1, innodb_lock_wait_timeout=1 FOR DROP DATABASE IF EXISTS `{schema}`"


def _select_tables(schema: SchemaName) -> str:
    return f"SELECT 1 FROM information_schema.TABLES WHERE TABLE_SCHEMA='{schema}'"


def _select_if_made_by_hand(schema: SchemaName) -> str:
    """Returns a query that finds the schema if its comment or collation is not what mariadb-operator gives it."""
    differs = f"SCHEMA_NAME='{schema}' AND (SCHEMA_COMMENT<>'' OR DEFAULT_COLLATION_NAME<>'{COLLATION}')"
    return f"SELECT 1 FROM information_schema.SCHEMATA WHERE {differs}"
