"""A fake MariaDB, and a fake mariadb-operator that manages its schemas."""

import re
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field

from activities.api.kubernetes.kinds import DATABASE
from activities.clients.kube.cluster import Cluster, Object
from tests.support.fakes.conditions import set_ready

_FINALIZER = "database.k8s.mariadb.com/finalizer"
_CHECKED_AGAIN = 10 * 3600
_LOCK_TIMEOUT = "Error 1205 (HY000): Lock wait timeout exceeded; try restarting transaction"
_SEVERAL_ROWS = "Error 1242 (21000): Subquery returns more than 1 row"


class Away(Exception):
    """The server does not answer."""


class SqlError(Exception):
    """The server refuses a statement."""


@dataclass
class Schema:
    """A schema, and the order or person it was made for.

    others    earlier owners of the name; MariaDB grants by name, so their privileges outlive a schema
    held      a session has an open transaction on one of its tables
    definers  the users that its views, triggers, routines and events run as
    """

    maker: str
    comment: str = ""
    tables: int = 0
    others: tuple[str, ...] = ()
    collation: str = ""
    held: bool = False
    definers: set[str] = field(default_factory=set)


@dataclass(frozen=True)
class Connection:
    """`schema` is the current one, or empty."""

    user: str
    schema: str
    order: str


@dataclass
class FakeMariaDB:
    """Schemas and users by name. Each user has a schema and an order.

    locked       the users that cannot log in. They are not among `users`
    connections  they outlast their user and their schema
    shared       the users with a grant on another schema too
    may_kill     OpenBao's user may close connections
    trespasses   schemas dropped by, or opened to, a party other than their owner
    """

    schemas: dict[str, Schema] = field(default_factory=dict)
    users: dict[str, tuple[str, str]] = field(default_factory=dict)
    locked: dict[str, tuple[str, str]] = field(default_factory=dict)
    connections: list[Connection] = field(default_factory=list)
    shared: set[str] = field(default_factory=set)
    may_kill: bool = True
    up: bool = True
    trespasses: list[str] = field(default_factory=list)

    @property
    def comments(self) -> dict[str, str]:
        return {name: schema.comment for name, schema in self.schemas.items()}

    def replica(self) -> FakeMariaDB:
        """Returns another server with the same data. It lags once a test gives it a copy of `users`."""
        return FakeMariaDB(self.schemas, self.users, self.locked, trespasses=self.trespasses)

    def connect(self, user: str, *, to_schema: bool = True) -> Connection:
        schema, order = self.users[user]
        self.connections.append(Connection(user, schema if to_schema else "", order))
        return self.connections[-1]

    def execute(self, statement: str, by: str) -> None:
        """Runs a statement. Only the statements of the product and of the operator are supported."""
        if not self.up:
            raise Away("dial tcp: connect: connection refused")
        for pattern, act in _STATEMENTS.items():
            if found := re.search(pattern, statement):
                act(self, by, *found.groups())
                return
        raise SqlError(f"Error 1064 (42000): You have an error in your SQL syntax: {statement}")

    def _create(self, by: str, name: str, collation: str | None, comment: str | None) -> None:
        self.schemas.setdefault(name, Schema(by, comment or "", collation=collation or ""))

    def _drop(self, by: str, timeout: str | None, name: str) -> None:
        if name in self.schemas and self.schemas[name].held:
            raise SqlError(_LOCK_TIMEOUT) if timeout else Away("context deadline exceeded")
        self._note("drops", name, by)
        self.schemas.pop(name, None)

    def _create_user(self, by: str, name: str) -> None:
        self.users[name] = ("", by)

    def _drop_user(self, by: str, name: str) -> None:
        self.users.pop(name, None)
        self.locked.pop(name, None)

    def lock(self, by: str, name: str) -> None:
        if name in self.users:
            self.locked[name] = self.users.pop(name)

    def _lock_issued(self, by: str, name: str, conditions: str) -> None:
        spares_shared = "FROM mysql.db WHERE REPLACE(Db, CHAR(92), '')<>" in conditions
        for user, (schema, order) in list(self.users.items()):
            if user.startswith("v-order") and schema == name and not (spares_shared and user in self.shared):
                if order != by:
                    self.trespasses.append(f"{by} locks a user of {order}")
                self.lock(by, user)

    def _drop_unless_definer(self, by: str, user: str, name: str) -> None:
        if name not in self.schemas or user not in self.schemas[name].definers:
            self._drop_user(by, user)

    def _kill(self, by: str, statement: str) -> None:
        """Runs a block that closes connections, and may drop locked users."""
        name = next(iter(re.findall(r"p\.DB=[^']*'(\w+)'", statement)), None)
        if "IF NOT EXISTS" in statement and name in self.schemas:
            return
        granted = {user for user, (schema, _) in (self.users | self.locked).items() if schema == name}
        delivered = [bytes.fromhex(user).decode() for user in re.findall(r"p\.USER=X'(\w+)'", statement)]
        found = [one for one in self.connections if one.user in (*granted, *delivered) or one.schema == name]
        if self.may_kill:
            self.connections = [one for one in self.connections if one not in found]
            for one in found:
                if one.order != by and one.user in self.users:
                    self.trespasses.append(f"{by} closes a connection of {one.order}")
        if "DROP USER" in statement:
            for user in granted & self.locked.keys():
                self._drop_unless_definer(by, user, name)
        if found and not self.may_kill and "refused" in statement:
            raise SqlError(_SEVERAL_ROWS)

    def _grant(self, by: str, name: str, user: str) -> None:
        name = name.replace("\\_", "_")
        if name in self.schemas and by not in self.schemas[name].others:
            self._note("opens", name, by)
        self.users[user] = (name, by)

    def _fail_if_not(self, by: str, name: str, comment: str) -> None:
        if name in self.schemas and self.schemas[name].comment != comment:
            raise SqlError(_SEVERAL_ROWS)

    def _fail_unless_present(self, by: str, name: str, comment: str) -> None:
        if self.comments.get(name) != comment:
            raise SqlError(_SEVERAL_ROWS)

    def _fail_if_missing(self, by: str, name: str) -> None:
        if name not in self.schemas:
            raise SqlError(_SEVERAL_ROWS)

    def _fail_if_full(self, by: str, name: str) -> None:
        if name in self.schemas and self.schemas[name].tables:
            raise SqlError(_SEVERAL_ROWS)

    def _fail_if_used(self, by: str, name: str, collation: str) -> None:
        self._fail_if_full(by, name)
        self._fail_if_by_hand(by, name, collation)

    def _fail_if_by_hand(self, by: str, name: str, collation: str) -> None:
        if name in self.schemas and (self.schemas[name].comment or self.schemas[name].collation != collation):
            raise SqlError(_SEVERAL_ROWS)

    def _fail_without_grant(self, by: str, user: str) -> None:
        if not self.users.get(bytes.fromhex(user).decode(), ("", ""))[0]:
            raise SqlError(_SEVERAL_ROWS)

    def _fail_with_grant(self, by: str, user: str) -> None:
        if self.users.get(bytes.fromhex(user).decode(), ("", ""))[0]:
            raise SqlError(_SEVERAL_ROWS)

    def _fail_with_users(self, by: str, name: str, unless_it_exists: str | None) -> None:
        if unless_it_exists and name in self.schemas:
            return
        if any(user.startswith("v-order") and schema == name for user, (schema, _) in self.users.items()):
            raise SqlError(_SEVERAL_ROWS)

    def _note(self, does: str, name: str, by: str) -> None:
        if name in self.schemas and self.schemas[name].maker != by:
            self.trespasses.append(f"{by} {does} schema {name!r}, made by {self.schemas[name].maker}")


_STATEMENTS: Mapping[str, Callable[..., None]] = {
    r"^SET .*SCHEMA_NAME='(\w+)' AND SCHEMA_COMMENT<>'([\w-]+)'": FakeMariaDB._fail_if_not,
    r"^SET .*SCHEMA_NAME='(\w+)' AND SCHEMA_COMMENT='([\w-]+)'": FakeMariaDB._fail_unless_present,
    r"^SET .*TABLE_SCHEMA='(\w+)'.*DEFAULT_COLLATION_NAME<>'(\w+)'": FakeMariaDB._fail_if_used,
    r"^SET .*SCHEMA_NAME='(\w+)'.*DEFAULT_COLLATION_NAME<>'(\w+)'": FakeMariaDB._fail_if_by_hand,
    r"^SET .*REPLACE\(Db.*?=[^']*'(\w+)'.* IS NOT TRUE\)( AND NOT EXISTS)?": FakeMariaDB._fail_with_users,
    r"^SET .*NOT EXISTS.* User=X'(\w+)'.*account_locked": FakeMariaDB._fail_without_grant,
    r"^SET .* User=X'(\w+)'.*account_locked": FakeMariaDB._fail_with_grant,
    r"^SET .*NOT EXISTS\(SELECT 1 FROM \S+SCHEMATA WHERE SCHEMA_NAME='(\w+)'\)": FakeMariaDB._fail_if_missing,
    r"^SET .*TABLE_SCHEMA='(\w+)'": FakeMariaDB._fail_if_full,
    r"^CREATE DATABASE IF NOT EXISTS `(\w+)`(?: COLLATE (\w+))?(?:.* COMMENT '([\w-]+)')?": FakeMariaDB._create,
    r"^(SET STATEMENT lock_wait_timeout=1.* FOR )?DROP DATABASE IF EXISTS `(\w+)`": FakeMariaDB._drop,
    r"^CREATE USER '([\w-]+)'": FakeMariaDB._create_user,
    r"^ALTER USER IF EXISTS '([\w-]+)'@'%' ACCOUNT LOCK": FakeMariaDB.lock,
    r"^\[\"BEGIN NOT ATOMIC FOR u .*?REPLACE\(Db.*?=[^']*'(\w+)'(.*) ACCOUNT LOCK": FakeMariaDB._lock_issued,
    r"^\[\"BEGIN NOT ATOMIC (.*KILL CONNECTION.*)": FakeMariaDB._kill,
    r"^\[\"BEGIN NOT ATOMIC .* IF '([\w-]+)' LIKE .*TABLE_SCHEMA='(\w+)'": FakeMariaDB._drop_unless_definer,
    r"^DROP USER IF EXISTS '([\w-]+)'": FakeMariaDB._drop_user,
    r"^GRANT ALL PRIVILEGES ON `([\w\\]+)`\.\* TO '([\w-]+)'": FakeMariaDB._grant,
}


def order_of(name: str) -> str:
    """The order of a role or child, as its name and hash."""
    found = re.search(r"([a-z0-9-]+-[0-9a-f]{8})-database", name)
    return found[1] if found else name


@dataclass
class FakeMariaDBOperator:
    """The controller of one namespace's Databases.

    healthy  all replicas are ready; otherwise the operator neither creates a schema nor releases a Database
    """

    cluster: Cluster
    namespace: str
    mariadb: FakeMariaDB
    healthy: bool = True
    _checked: dict[str, float] = field(default_factory=dict)

    async def turn(self) -> None:
        for live in (await self.cluster.list(DATABASE, self.namespace))["items"]:
            if self.mariadb.up and self.healthy:
                await self._database(live)

    async def _database(self, live: Object) -> None:
        meta, spec = live["metadata"], live["spec"]
        schema, by, finalizers = spec.get("name") or meta["name"], order_of(meta["name"]), meta.get("finalizers") or []
        if meta.get("deletionTimestamp"):
            if _FINALIZER in finalizers:
                if spec.get("cleanupPolicy", "Delete") == "Delete":
                    self.mariadb.execute(f"DROP DATABASE IF EXISTS `{schema}`", by)
                kept = [each for each in finalizers if each != _FINALIZER]
                await self.cluster.update(DATABASE, {**live, "metadata": {**meta, "finalizers": kept}})
            return
        seen = f"{meta['uid']}/{meta['generation']}"
        if time.monotonic() < self._checked.get(seen, 0):
            return
        self.mariadb.execute(f"CREATE DATABASE IF NOT EXISTS `{schema}` COLLATE {spec.get('collate', 'none')}", by)
        if _FINALIZER not in finalizers:
            meta = {**meta, "finalizers": [*finalizers, _FINALIZER]}
            await self.cluster.update(DATABASE, {**live, "metadata": meta})
        await set_ready(self.cluster, DATABASE, self.namespace, meta["name"])
        self._checked[seen] = time.monotonic() + _CHECKED_AGAIN
