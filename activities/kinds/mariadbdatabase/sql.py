"""Builds the OpenBao roles that run SQL: they issue and revoke users, and create and drop schemas."""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, ClassVar, Self

from activities.api.planes.openbao import ReadOnlyScript, Role
from activities.api.text.times import parse_duration_seconds
from activities.mariadb.database_engine import compound_statement, fail_if_any, primary_connection_name, statement_role

# -- identifiers -------------------------------------------------------------------------------------------------------
# The only two values that go into SQL as text. The worker's SQL runs as root, so neither type can hold a quote.

_SYSTEM_SCHEMAS = frozenset({"mysql", "information_schema", "performance_schema", "sys"})


class _Validated(str):
    """A string that has passed its class's check. The constructor raises ValueError for any other."""

    __slots__ = ()
    pattern: ClassVar[re.Pattern[str]]

    def __new__(cls, text: str) -> Self:
        if not cls.accepts(text):
            raise ValueError(f"{text[:80]!r} is not a valid {cls.__name__}")
        return super().__new__(cls, text)

    @classmethod
    def accepts(cls, text: str) -> bool:
        return cls.pattern.fullmatch(text) is not None

    @classmethod
    def parse(cls, text: str | None) -> Self | None:
        """Returns None if the text is missing or invalid."""
        return cls(text) if text and cls.accepts(text) else None


class SchemaName(_Validated):
    """The name of a schema that an order can have."""

    __slots__ = ()
    pattern = re.compile("[A-Za-z0-9_]{1,64}")

    @classmethod
    def accepts(cls, text: str) -> bool:
        return super().accepts(text) and not is_system_schema(text)


class SchemaKey(_Validated):
    """The comment that marks a schema as belonging to a claim. It is also the value of a label."""

    __slots__ = ()
    pattern = re.compile("[A-Za-z0-9._-]{1,63}")


def is_system_schema(name: str) -> bool:
    """True for the server's own schemas. Case is ignored, because MariaDB folds names on some systems."""
    return name.lower() in _SYSTEM_SCHEMAS


# -- users -------------------------------------------------------------------------------------------------------------
# Builds the OpenBao role that issues a schema's database users, and the SQL scripts that check and revoke them.
#
# A view, trigger, routine or event runs as its *definer*, the user that created it, and fails once that user is
# dropped. So when the lease of a definer expires or is revoked, the user is locked and keeps its grant. A locked user
# counts as revoked. So does a grant without an account, which is left when Galera is restored from a logical backup.
#
# Open connections outlive their user. They keep all privileges if the user is locked, and those on their current
# schema, by name, if it is dropped. So access is revoked only when the connections are closed too.

_HOUR = 3600
DEFAULT_TTL = 48 * _HOUR
MAX_TTL = 72 * _HOUR

_GRANT = re.compile(r"GRANT ALL PRIVILEGES ON `((?:[A-Za-z0-9]|\\?_)+)`")

_ISSUED = "v-%-order.%"
"""Matches the user names that OpenBao's default template generates for orders."""
_UNLOCKED = "SELECT User FROM mysql.global_priv WHERE JSON_CONTAINS(Priv, 'true', '$.account_locked') IS NOT TRUE"
_GRANT_TABLES = ("db", "tables_priv", "columns_priv", "procs_priv")

# MariaDB's error numbers
_NO_SUCH_CONNECTION = 1094
_KILL_DENIED = 1095
_NO_SUCH_GRANT = 1141
_PRIVILEGE_MISSING = 1227
_TABLE_SKIPPED = 1684


@dataclass(frozen=True)
class DatabaseUsers:
    """Identifies the database users of an order.

    schema          selects the users that OpenBao has issued for it. None if unknown, or if another order now owns it
    delivered_user  the delivered user, if known. It is listed separately because OpenBao may use a custom name template
    """

    schema: SchemaName | None
    delivered_user: bytes
    keystone_namespace: str

    @property
    def are_known(self) -> bool:
        return bool(self.schema or self.delivered_user)


# -- the role that issues credentials ----------------------------------------------------------------------------------


def role(schema: SchemaName, keystone_namespace: str, connection_limit: int = 0) -> Role:
    """Returns the OpenBao role that issues database users with all privileges on the schema."""
    create = "CREATE USER '{{name}}'@'%' IDENTIFIED BY '{{password}}'"
    if connection_limit:
        create += f" WITH MAX_USER_CONNECTIONS {connection_limit}"
    grant = f"GRANT ALL PRIVILEGES ON `{_escape_for_grant(schema)}`.* TO '{{{{name}}}}'@'%'"
    return {
        "db_name": primary_connection_name(keystone_namespace),
        "creation_statements": [f"{create};", f"{grant};"],
        "revocation_statements": revoke_user_sql(schema),
        "default_ttl": DEFAULT_TTL,
        "max_ttl": MAX_TTL,
    }


def revoke_user_sql(schema: SchemaName) -> list[str]:
    """Returns the SQL that revokes a user. It locks first, so the user cannot log in even if the rest fails."""
    return [
        "ALTER USER IF EXISTS '{{name}}'@'%' ACCOUNT LOCK;",
        compound_statement(_drop_unless_definer(schema, "'{{name}}'")),
    ]


def granted_schema(stored_role: Role) -> SchemaName | None:
    """Returns the schema to which an OpenBao role grants access, or None if its GRANT was edited manually."""
    grant = _GRANT.search(" ".join(stored_role.get("creation_statements") or ()))
    return SchemaName.parse(grant[1].replace("\\", "")) if grant else None


def is_same_role(stored_role: Mapping[str, Any], desired: Role) -> bool:
    """True if the role in OpenBao matches `desired`. Statements are compared exactly, and TTLs in seconds."""
    for field, value in desired.items():
        stored_value = stored_role.get(field)
        if field.endswith("_ttl"):
            stored_value = parse_duration_seconds(stored_value)
        if stored_value != value:
            return False
    return True


def _escape_for_grant(schema: SchemaName) -> str:
    # Escape `_`, because it matches any character in a GRANT.
    return schema.replace("_", "\\_")


# -- checks ------------------------------------------------------------------------------------------------------------


def check_user_script(username: bytes, keystone_namespace: str) -> ReadOnlyScript:
    """Returns a script that fails with `TAKEN` if the user is missing, locked or without a grant."""
    unusable = f"SELECT 1 FROM DUAL WHERE NOT EXISTS({_select_login(username)})"
    return ReadOnlyScript(statement_role(keystone_namespace, fail_if_any(unusable)))


def check_revoked_script(users: DatabaseUsers) -> Role:
    """Returns a script that fails with `TAKEN` if one of the users can still log in. It changes nothing."""
    queries = []
    if users.schema:
        queries.append(select_logins(users.schema))
    if users.delivered_user:
        queries.append(_select_login(users.delivered_user))
    return statement_role(users.keystone_namespace, *map(fail_if_any, queries))


def select_logins(schema: SchemaName) -> str:
    """Returns the query for the schema's issued users that can log in. Messages quote it, so it has no backslash."""
    return f"{_select_issued(schema)} AND User IN ({_UNLOCKED})"


def describe_lock(schema: SchemaName | None, delivered_user: bytes = b"") -> str:
    """Returns instructions for manually locking the users that OpenBao cannot revoke, because they have no lease."""
    users = []
    if delivered_user:
        users.append(f"the user {delivered_user.decode(errors='replace')} if it exists")
    if schema:
        users.append(f"each user that this query lists: {select_logins(schema)}")
    return f"Ask the database administrator to run ALTER USER … ACCOUNT LOCK for {', and for '.join(users)}"


def _select_login(username: bytes) -> str:
    return f"SELECT User FROM mysql.db WHERE User=X'{username.hex()}' AND User IN ({_UNLOCKED})"


def _select_locked(schema: SchemaName) -> str:
    return f"{_select_issued(schema)} AND User NOT IN ({_UNLOCKED})"


def _select_issued(schema: SchemaName) -> str:
    return (
        f"SELECT User FROM mysql.db WHERE REPLACE(Db, CHAR(92), '')={_stored_name_sql(schema)}"
        f" AND User LIKE '{_ISSUED}'"
    )


def _stored_name_sql(schema: SchemaName) -> str:
    """Returns an expression for the schema's name in the server's tables. Some servers store it in lower case."""
    if schema == schema.lower():
        return f"'{schema}'"
    return f"IF(@@lower_case_table_names=0, '{schema}', '{schema.lower()}')"


# -- connections, and locked users -------------------------------------------------------------------------------------


def lock_script(schema: SchemaName, keystone_namespace: str) -> Role:
    """Returns a script that locks the schema's issued users, including those for which OpenBao has no lease.

    It skips a user with privileges outside the schema. Someone else has granted those, and may depend on that user.
    """
    elsewhere = [
        f"SELECT User FROM mysql.{table} WHERE REPLACE(Db, CHAR(92), '')<>{_stored_name_sql(schema)}"
        for table in _GRANT_TABLES
    ]
    elsewhere.append("SELECT User FROM mysql.global_priv WHERE JSON_VALUE(Priv, '$.access')<>0")
    elsewhere.append("SELECT User FROM mysql.roles_mapping")
    is_confined = " AND ".join(f"User NOT IN ({query})" for query in elsewhere)
    lock = compound_statement(f"""
        FOR u IN (SELECT User, Host FROM mysql.global_priv WHERE User IN ({select_logins(schema)}) AND {is_confined}) DO
            EXECUTE IMMEDIATE CONCAT('ALTER USER IF EXISTS ', QUOTE(u.User), '@', QUOTE(u.Host), ' ACCOUNT LOCK');
        END FOR;
    """)
    return statement_role(keystone_namespace, lock)


def disconnect_script(users: DatabaseUsers, *, drop_locked: bool = False) -> Role:
    """Returns a script that closes the users' connections. It fails with `TAKEN` if the server denies that.

    drop_locked  it then drops the schema's locked users that are not definers
    """
    # Query INNODB_TRX first, because it raises an error without the PROCESS privilege, whereas the process list
    # silently omits other users.
    work = [
        "SET @c5c3 = (SELECT COUNT(*) FROM information_schema.INNODB_TRX);",
        _kill_connections_sql(users.schema, users.delivered_user),
    ]
    if drop_locked and users.schema:
        work.append(_drop_locked_users_sql(users.schema))
    return statement_role(users.keystone_namespace, _fail_if_denied(" ".join(work)))


def disconnect_leftovers_script(schema: SchemaName, keystone_namespace: str) -> Role:
    """Returns a script that closes the connections to a dropped schema. It does nothing if a schema has the name."""
    return statement_role(
        keystone_namespace, _fail_if_denied(_unless_schema_exists(schema, _kill_connections_sql(schema)))
    )


def stop_events(schema: SchemaName) -> str:
    """Returns SQL that stops a schema's scheduled events before a drop. It ignores a denied KILL.

    The definers first lose their privilege, because the next event could start while the running ones are stopped.
    """
    return compound_statement(f"""
        DECLARE CONTINUE HANDLER FOR {_NO_SUCH_GRANT}, {_NO_SUCH_CONNECTION}, {_KILL_DENIED} DO 0;
        FOR u IN ({_select_locked(schema)}) DO
            EXECUTE IMMEDIATE CONCAT('REVOKE EVENT ON `{_escape_for_grant(schema)}`.* FROM ', QUOTE(u.User));
        END FOR;
        {_kill_connections_sql(schema)}
    """)


def clean_up_dropped_schema_sql(schema: SchemaName) -> str:
    """Returns the statement that removes the connections and locked users that a dropped schema has left.

    It does nothing if a schema has the name. It fails with `TAKEN` if the server denies permission to close a
    connection.
    """
    return _fail_if_denied(
        _unless_schema_exists(schema, f"{_kill_connections_sql(schema)} {_drop_locked_users_sql(schema)}")
    )


def _unless_schema_exists(schema: SchemaName, work: str) -> str:
    exists = f"EXISTS(SELECT 1 FROM information_schema.SCHEMATA WHERE SCHEMA_NAME='{schema}')"
    return f"IF NOT {exists} THEN {work} END IF;"


def _fail_if_denied(work: str) -> str:
    """Wraps `work` in a block that continues after permission errors, and fails at the end if there were any."""
    return compound_statement(f"""
        DECLARE refused BOOL DEFAULT FALSE;
        DECLARE CONTINUE HANDLER FOR {_NO_SUCH_CONNECTION} DO 0;
        DECLARE CONTINUE HANDLER FOR {_KILL_DENIED}, {_PRIVILEGE_MISSING} SET refused = TRUE;
        {work}
        {fail_if_any("SELECT 1 FROM DUAL WHERE refused")};
    """)


def _kill_connections_sql(schema: SchemaName | None, delivered_user: bytes = b"") -> str:
    # Compare with BINARY, because the process list ignores case and two schema names may differ only in case.
    cases = []
    if schema:
        cases.append(f"BINARY p.USER IN ({_select_issued(schema)})")
        cases.append(f"(BINARY p.USER LIKE '{_ISSUED}' AND BINARY p.DB={_stored_name_sql(schema)})")
    if delivered_user:
        cases.append(f"BINARY p.USER=X'{delivered_user.hex()}'")
    # Never kill replication threads. A replica lists them under a tenant's user while they run that user's trigger.
    is_client = "p.COMMAND NOT LIKE 'Slave%'"
    return f"""
        FOR s IN (SELECT p.ID FROM information_schema.PROCESSLIST p WHERE {is_client} AND ({" OR ".join(cases)})) DO
            KILL CONNECTION s.ID;
        END FOR;
    """


def _drop_locked_users_sql(schema: SchemaName) -> str:
    return f"""
        FOR u IN ({_select_locked(schema)}) DO
            BEGIN {_drop_unless_definer(schema, "u.User")} END;
        END FOR;
    """


def _drop_unless_definer(schema: SchemaName, user: str) -> str:
    """Returns the body of a block that drops a user, unless it defines an object. `user` is an SQL expression.

    The search skips a table that is being created or altered. That table may have a trigger, so the user stays.
    Events are read from `mysql`, because `information_schema` rejects that while the scheduler is disabled.
    """
    definer = f"BINARY CONCAT({user}, '@%')"
    return f"""
        DECLARE stays BOOL DEFAULT FALSE;
        DECLARE CONTINUE HANDLER FOR {_TABLE_SKIPPED} SET stays = TRUE;
        IF {user} LIKE '{_ISSUED}' THEN
            SET stays =
                EXISTS(SELECT 1 FROM mysql.proc WHERE db={_stored_name_sql(schema)} AND definer={definer})
                OR EXISTS(SELECT 1 FROM mysql.event WHERE db={_stored_name_sql(schema)} AND definer={definer})
                OR EXISTS(SELECT 1 FROM information_schema.VIEWS WHERE TABLE_SCHEMA='{schema}' AND DEFINER={definer})
                OR EXISTS(SELECT 1 FROM information_schema.TRIGGERS
                    WHERE EVENT_OBJECT_SCHEMA='{schema}' AND DEFINER={definer});
        END IF;
        IF NOT stays THEN
            EXECUTE IMMEDIATE CONCAT('DROP USER IF EXISTS ', QUOTE({user}));
        END IF;
    """


# -- schemas -----------------------------------------------------------------------------------------------------------
# Builds the SQL scripts that create, check and drop a schema.
#
# The worker has no connection to MariaDB, so it runs SQL through OpenBao. A *script* is an OpenBao database role whose
# creation statements contain that SQL and create no user. Reading a credential from the OpenBao role runs the
# statements, and returns any server error. A check in a script fails by raising the SQL error `TAKEN`, for which
# `Session.run` returns False.
#
# An order marks its schema by storing a *key* as the schema's comment. A schema with another comment is *foreign*.
#
# The only variable text in the statements is a `SchemaName` or a `SchemaKey`.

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
        before.append(fail_if_any(f"{select_logins(schema)} AND NOT {exists}"))
        before.append(clean_up_dropped_schema_sql(schema))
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
    return statement_role(keystone_namespace, *checks, stop_events(schema), _drop_statement(schema))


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
    return statement_role(keystone_namespace, clean_up_dropped_schema_sql(schema))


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
