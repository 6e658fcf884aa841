"""A model of MariaDB, mariadb-operator, OpenBao's database engine and External Secrets.

The OpenBao model receives the requests of the product's real connection class.
"""

from __future__ import annotations

import json
import re
import time
from base64 import b64encode
from collections.abc import Callable, Mapping
from concurrent.futures import Executor, Future
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Any, cast

from activities.cluster import Cluster, Object
from activities.openbao import OpenBao
from activities.openbao_connection import Body, OpenBaoConnection
from workflows.api.kinds import DATABASE, EXTERNAL_SECRET, SECRET, VAULT_DYNAMIC_SECRET, Kind
from workflows.api.mariadbdatabase import Bao

_FINALIZER = "database.k8s.mariadb.com/finalizer"
_CHECKED_AGAIN = 10 * 3600


class Away(Exception):
    """The server does not answer."""


class SqlError(Exception):
    """The server refuses a statement."""


@dataclass
class Schema:
    """A schema, and the order or person it was made for.

    others  earlier owners of the name; MariaDB grants by name, so their privileges outlive a schema
    """

    maker: str
    comment: str = ""
    tables: int = 0
    others: tuple[str, ...] = ()


@dataclass
class MariaDB:
    """Schemas and users by name. Each user has a schema and an order.

    trespasses  schemas dropped by, or opened to, a party other than their owner
    """

    schemas: dict[str, Schema] = field(default_factory=dict)
    users: dict[str, tuple[str, str]] = field(default_factory=dict)
    up: bool = True
    trespasses: list[str] = field(default_factory=list)

    def execute(self, statement: str, by: str) -> None:
        """Runs a statement. Only the statements that occur in stories are supported."""
        if not self.up:
            raise Away("dial tcp: connect: connection refused")
        for pattern, act in _STATEMENTS.items():
            if found := re.search(pattern, statement):
                act(self, by, *found.groups())
                return
        raise SqlError(f"Error 1064 (42000): You have an error in your SQL syntax: {statement}")

    def _create(self, by: str, name: str, comment: str | None) -> None:
        self.schemas.setdefault(name, Schema(by, comment or ""))

    def _drop(self, by: str, name: str) -> None:
        self._note("drops", name, by)
        self.schemas.pop(name, None)

    def _create_user(self, by: str, name: str) -> None:
        self.users[name] = ("", by)

    def _drop_user(self, by: str, name: str) -> None:
        self.users.pop(name, None)

    def _grant(self, by: str, name: str, user: str) -> None:
        name = name.replace("\\_", "_")
        if name in self.schemas and by not in self.schemas[name].others:
            self._note("opens", name, by)
        self.users[user] = (name, by)

    def _fail_if_not(self, by: str, name: str, comment: str) -> None:
        if name in self.schemas and self.schemas[name].comment != comment:
            raise SqlError("Error 1242 (21000): Subquery returns more than 1 row")

    def _fail_if_full(self, by: str, name: str) -> None:
        if name in self.schemas and self.schemas[name].tables:
            raise SqlError("Error 1242 (21000): Subquery returns more than 1 row")

    def _note(self, does: str, name: str, by: str) -> None:
        if name in self.schemas and self.schemas[name].maker != by:
            self.trespasses.append(f"{by} {does} schema {name!r}, made by {self.schemas[name].maker}")


_STATEMENTS: Mapping[str, Callable[..., None]] = {
    r"^SET .*SCHEMA_NAME='(\w+)' AND SCHEMA_COMMENT<>'([\w-]+)'": MariaDB._fail_if_not,
    r"^SET .*TABLE_SCHEMA='(\w+)'": MariaDB._fail_if_full,
    r"^CREATE DATABASE IF NOT EXISTS `(\w+)`(?:.* COMMENT '([\w-]+)')?": MariaDB._create,
    r"^DROP DATABASE IF EXISTS `(\w+)`": MariaDB._drop,
    r"^CREATE USER '([\w-]+)'": MariaDB._create_user,
    r"^DROP USER IF EXISTS '([\w-]+)'": MariaDB._drop_user,
    r"^GRANT ALL PRIVILEGES ON `([\w\\]+)`\.\* TO '([\w-]+)'": MariaDB._grant,
}


def order_of(name: str) -> str:
    """The order of a role or child, as its name and hash."""
    found = re.search(r"([a-z0-9-]+-[0-9a-f]{8})-database", name)
    return found[1] if found else name


class Inline(Executor):
    """An executor that runs calls immediately in this thread."""

    def submit(self, fn: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Future[Any]:
        done = Future[Any]()
        try:
            done.set_result(fn(*args, **kwargs))
        except Exception as error:
            done.set_exception(error)
        return done


class Engine(OpenBao):
    """OpenBao with its database engine. `leases` maps each user to its role."""

    def __init__(self, mariadb: MariaDB) -> None:
        super().__init__()
        self._pool = cast(Any, Inline())
        self.mariadb = mariadb
        self.roles: dict[str, Body] = {}
        self.leases: dict[str, str] = {}
        self.up = True
        self._users = 0

    def _open(self, bao: Bao, pair: Mapping[str, bytes], until: float) -> OpenBaoConnection:
        connection = _Wire(self, bao, until)
        connection.login(bao.mount)
        return connection

    def answer(self, method: str, path: str, body: Body | None) -> tuple[int, Body]:
        """Status and body."""
        if path.startswith("auth/"):
            return 200, {"auth": {"client_token": "s.token"}}
        what, _, name = path.rpartition("/")
        match method, what:
            case "GET", "database/mariadb/roles":
                return (200, {"data": self.roles[name]}) if name in self.roles else (404, {"errors": []})
            case "POST", "database/mariadb/roles":
                self.roles[name] = body or {}
            case "DELETE", "database/mariadb/roles":
                self.roles.pop(name, None)
            case "GET", "database/mariadb/creds":
                return self._issue(name)
            case "POST", "sys/leases/revoke-prefix/database/mariadb/creds":
                for user in [each for each, role in self.leases.items() if role == name]:
                    try:
                        self.mariadb.execute(f"DROP USER IF EXISTS '{user}'", order_of(name))
                    except Away as error:
                        return 500, {"errors": [str(error)]}
                    del self.leases[user]
            case _:
                return 404, {"errors": [f"no handler for route {path}"]}
        return 204, {}

    def _issue(self, name: str) -> tuple[int, Body]:
        if name not in self.roles:
            return 400, {"errors": [f"unknown role: {name}"]}
        self._users += 1
        user = f"v-order-{self._users}"
        try:
            for statement in self.roles[name]["creation_statements"]:
                self.mariadb.execute(statement.replace("{{name}}", user), order_of(name))
        except (Away, SqlError) as error:
            return 500, {"errors": [f"1 error occurred:\n\t* {error}\n\n"]}
        self.leases[user] = name
        return 200, {"data": {"username": user, "password": f"p-{self._users}"}}


class _Wire(OpenBaoConnection):
    """The product's connection, with the engine at its other end."""

    def __init__(self, engine: Engine, bao: Bao, until: float) -> None:
        super().__init__(bao, cast(Any, None), "jwt", 30, until)
        self._engine = engine

    def _answer(self, method: str, path: str, body: Body | None) -> tuple[int, bytes]:
        if not self._engine.up:
            raise ConnectionRefusedError("connection refused")
        status, said = self._engine.answer(method, path, body)
        return status, json.dumps(said).encode()


@dataclass
class Operators:
    """mariadb-operator and External Secrets beside one plane."""

    cluster: Cluster
    namespace: str
    mariadb: MariaDB
    engine: Engine
    _checked: dict[str, float] = field(default_factory=dict)

    async def act(self) -> None:
        for live in (await self.cluster.list(DATABASE, self.namespace))["items"]:
            if self.mariadb.up:
                await self._database(live)
        for live in (await self.cluster.list(EXTERNAL_SECRET, self.namespace))["items"]:
            if self.engine.up:
                await self._external_secret(live)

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
        self.mariadb.execute(f"CREATE DATABASE IF NOT EXISTS `{schema}`", by)
        if _FINALIZER not in finalizers:
            meta = {**meta, "finalizers": [*finalizers, _FINALIZER]}
            await self.cluster.update(DATABASE, {**live, "metadata": meta})
        await _ready(self.cluster, DATABASE, live, "Created")
        self._checked[seen] = time.monotonic() + _CHECKED_AGAIN

    async def _external_secret(self, live: Object) -> None:
        meta, spec = live["metadata"], live["spec"]
        status, version = live.get("status") or {}, f"{meta['generation']}"
        if "dataFrom" not in spec or meta.get("deletionTimestamp") or status.get("syncedResourceVersion") == version:
            return
        generator = spec["dataFrom"][0]["sourceRef"]["generatorRef"]["name"]
        source = await self.cluster.get(VAULT_DYNAMIC_SECRET, self.namespace, generator)
        code, said = self.engine.answer("GET", source["spec"]["path"], None) if source else (404, {})
        if code != 200:
            return
        owner = {"apiVersion": EXTERNAL_SECRET.api_version, "kind": "ExternalSecret", "name": meta["name"],
                 "uid": meta["uid"], "controller": True, "blockOwnerDeletion": True}  # fmt: skip
        labels = spec["target"]["template"]["metadata"]["labels"]
        about = {"name": spec["target"]["name"], "namespace": self.namespace, "labels": labels, "ownerReferences": [owner]}  # noqa: E501  # fmt: skip
        data = {key: b64encode(value.encode()).decode() for key, value in said["data"].items()}
        await self.cluster.apply(SECRET, {"metadata": about, "data": data}, force=True)
        more = {"syncedResourceVersion": version, "refreshTime": _now()}
        await _ready(self.cluster, EXTERNAL_SECRET, live, "SecretSynced", more)


async def _ready(cluster: Cluster, kind: Kind, live: Object, reason: str, more: Object | None = None) -> None:
    ready = {"type": "Ready", "status": "True", "reason": reason, "message": reason, "lastTransitionTime": _now()}
    status = {"status": {"conditions": [ready], **(more or {})}}
    await cluster.patch(kind, live["metadata"]["namespace"], live["metadata"]["name"], status, sub="status")


def _now() -> str:
    return datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
