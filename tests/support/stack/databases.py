"""Observes ordered databases from outside: MariaDB, OpenBao's audit log, Secrets and status.

An estate is a test's own plane, with its own database connection to the shared MariaDB. Expected names and bodies are
computed independently of the product, so that a shared helper cannot hide a bug.
"""

import asyncio
import base64
import hashlib
import json
import os
import secrets
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any

import hvac
import pymysql

from activities.api.planes.openbao import tenant_store
from activities.mariadb.database_engine import DatabaseTenant
from deploy.local import kube
from deploy.local.parts import mariadb, openbao, planes
from deploy.local.topology import Topology, service_port
from deploy.openbao.bootstrap import Bootstrap
from tests.support.audit import requests
from tests.support.stack.stage import (
    SHARED,
    TARGET,
    Object,
    Placed,
    Stage,
    condition,
    only_in_outages,
    registered_name,
    until,
)

ORDERS = "mariadbdatabases.c5c3.io"
DATABASES = "databases.k8s.mariadb.com"
GENERATORS = "vaultdynamicsecrets.generators.external-secrets.io"
EXTERNALS = "externalsecrets.external-secrets.io"
CERTIFICATES = "certificates.cert-manager.io"
CLIENT = "order-db-openbao-client"
FINALIZER = "c5c3.io/mariadbdatabase-teardown"
US = "kubernetes-management-c5c3-system-c5c3-operator"
ESO = "order-db-creds"
# A manual edit of a delivered Secret. The value is distinctive because all output is searched for secret values.
CHANGED = {"data": {"password": "Y2hhbmdlZC1ieS1oYW5k"}}  # changed-by-hand


@dataclass
class Estate:
    """A plane with its own namespace, its own MariaDB object and its own connection in OpenBao."""

    stage: Stage
    namespace: str
    bao: hvac.Client = field(repr=False)
    name: str = "cp"
    topology: Topology | None = None

    @property
    def port(self) -> int:
        """The port of the MariaDB's Service."""
        return service_port(self.stage.stack, self.topology)

    @property
    def tenant(self) -> DatabaseTenant:
        return DatabaseTenant(self.namespace, self.namespace, f"127.0.0.1:{self.port}")

    def database(self, name: str, **more: Any) -> Database:
        return Database(self, name, **more)

    async def onboard(self) -> None:
        """As the plane's operator does."""
        password = await asyncio.to_thread(mariadb.root_password, self.stage.stack)
        steps = Bootstrap(openbao.connection(self.stage.stack), minimal=True)
        await asyncio.to_thread(steps.database_tenant, self.tenant, password)

    async def assign(self, *entries: Object) -> None:
        change = {"spec": {"namespaceAssignments": list(entries)}}
        await self.patch("controlplanes.c5c3.io", self.name, change)

    async def patch(self, resource: str, name: str, change: Object, sub: str = "") -> None:
        await kube.patch(self.stage.stack, "management", resource, self.namespace, name, change, sub)

    async def get(self, resource: str, name: str) -> Object | None:
        return await kube.get(self.stage.stack, "management", resource, self.namespace, name)

    async def items(self, resource: str, selector: str = "") -> list[Object]:
        return await kube.items(self.stage.stack, "management", resource, self.namespace, selector)

    async def role(self, name: str) -> Object | None:
        found = await asyncio.to_thread(self.bao.read, f"database/mariadb/roles/{name}")
        return dict(found["data"]) if found else None

    async def leases(self, role: str) -> list[str]:
        found = await asyncio.to_thread(self.bao.list, f"sys/leases/lookup/database/mariadb/creds/{role}")
        return list(found["data"]["keys"]) if found else []


@dataclass
class Database(Placed):
    """One MariaDBDatabase."""

    resource = ORDERS
    estate: Estate
    name: str
    namespace: str = "team-a"
    cluster: str = "management"
    schema: str = ""
    policy: str = ""
    with_url: bool = False

    def __post_init__(self) -> None:
        self.stage = self.estate.stage

    @property
    def workflow_id(self) -> str:
        return f"MariaDBDatabase:{self.namespace}/{self.name}" + (f"@{self.where}" if self.where else "")

    @property
    def where(self) -> str:
        return registered_name(self.cluster)

    @property
    def prefix(self) -> str:
        digest = hashlib.sha256(f"{self.where}/{self.namespace}/{self.name}".encode()).hexdigest()[:8]
        return f"{self.name}-{digest}-database"

    @property
    def role(self) -> str:
        return f"order.{self.estate.namespace}.{self.prefix}"

    @property
    def check(self) -> list[str]:
        """The requests to OpenBao that run one script of a revocation on the MariaDB."""
        return self._script("check")

    @property
    def query(self) -> list[str]:
        """The requests to OpenBao that run one read-only query on the MariaDB."""
        return self._script("query")

    def _script(self, suffix: str) -> list[str]:
        steps = (("create", "roles"), ("read", "creds"), ("delete", "roles"))
        return [f"{operation} database/mariadb/{what}/{self.role}-{suffix}" for operation, what in steps]

    @property
    def labels(self) -> dict[str, str]:
        stem = "c5c3.io/mariadbdatabase"
        return {f"{stem}-name": self.name, f"{stem}-namespace": self.namespace, f"{stem}-cluster": self.where}

    @property
    def effective(self) -> str:
        return self.schema or self.name.replace("-", "_")

    @property
    def body(self) -> Object:
        spec: Object = {"controlPlaneRef": {"name": self.estate.name, "namespace": self.estate.namespace}}
        spec |= {"databaseName": self.schema} if self.schema else {}
        spec |= {"deletionPolicy": self.policy} if self.policy else {}
        spec |= {"secret": {"formats": ["URL"]}} if self.with_url else {}
        meta = {"name": self.name, "namespace": self.namespace}
        return {"apiVersion": "c5c3.io/v1alpha1", "kind": "MariaDBDatabase", "metadata": meta, "spec": spec}

    async def settles(self, seconds: float = 60) -> Object:
        """Waits until the order is Ready and quiet. External Secrets may fetch twice, as it sees its writes late."""
        await self.is_ready(seconds)
        await self.quiet()
        return await self.is_ready(seconds)

    async def reads(self, type_: str, *reasons: str, seconds: float = 60) -> Object:
        found = await until(self.live, lambda live: condition(live, type_).get("reason") in reasons, seconds)
        return condition(found, type_)

    async def delivered(self) -> dict[str, str]:
        """The data of the delivered Secret."""
        seen = await self.secret()
        data = {key: base64.b64decode(value).decode() for key, value in ((seen or {}).get("data") or {}).items()}
        self.stage.secrets |= {data["password"]} if data.get("password") else set()
        return data

    async def secret(self) -> Object | None:
        return await kube.get(self.stage.stack, self.cluster, "secrets", self.namespace, f"{self.name}-credentials")

    async def external(self) -> Object | None:
        return await self.estate.get(EXTERNALS, f"{self.prefix}-credentials")

    async def live_database(self) -> Object | None:
        return await self.estate.get(DATABASES, f"{self.prefix}-database")

    async def refresh(self) -> None:
        """Forces a refresh as a user would."""
        mark = {"metadata": {"annotations": {"force-sync": secrets.token_hex(4)}}}
        await self.estate.patch(EXTERNALS, f"{self.prefix}-credentials", mark)

    async def refresh_and_end_older_leases(self) -> None:
        """Does what two days do. The leases expire by themselves, after they have been shortened to a second."""
        older, before = await self.estate.leases(self.role), await self.delivered()
        await self.refresh()
        await until(self.delivered, lambda data: data["username"] != before["username"])
        for lease in older:
            await asyncio.to_thread(self.estate.bao.sys.renew_lease, f"database/mariadb/creds/{self.role}/{lease}", 1)
        await until(lambda: self.estate.leases(self.role), set(older).isdisjoint)

    async def annotate(self, **annotations: str | None) -> None:
        change = {"metadata": {"annotations": annotations}}
        await kube.patch(self.stage.stack, self.cluster, ORDERS, self.namespace, self.name, change)

    async def children(self) -> list[Object]:
        """Everything beside the plane that carries the order's labels."""
        selector = ",".join(f"{key}={value}" for key, value in self.labels.items())
        kinds = (DATABASES, GENERATORS, EXTERNALS, "secrets", "leases.coordination.k8s.io")
        return [one for kind in kinds for one in await self.estate.items(kind, selector)]

    async def claims(self) -> list[Object]:
        """The order's Leases in the plane's namespace."""
        leases = await self.estate.items("leases.coordination.k8s.io")
        return [one for one in leases if one["spec"].get("holderIdentity") == self.workflow_id]

    async def left_nothing(self) -> None:
        """No child, Secret, role, lease, user, schema or run is left of a deleted order with the policy Delete."""
        await until(self.children, lambda found: not found)
        assert await self.secret() is None
        assert (await self.estate.role(self.role), await self.estate.leases(self.role)) == (None, [])
        assert (await self.users(), await self.has_schema()) == (set(), False)
        await until(self.open_runs, lambda runs: not runs)

    # -- MariaDB itself -------------------------------------------------------------------------------------------

    async def sql(self, data: dict[str, str], *statements: str, server: str = "") -> list[Any]:
        """Runs SQL as the delivered user, through the Service or on one server of several."""

        def work() -> list[Any]:
            port = self.stage.stack.ports[server] if server else self.estate.port
            user, password = data["username"], data["password"]
            with (  # a TLS context would cost more than the login
                pymysql.connect(
                    host="127.0.0.1", port=port, user=user, password=password, autocommit=True, ssl_disabled=True
                ) as one,
                one.cursor() as cursor,
            ):
                for statement in statements:
                    cursor.execute(statement)
                return list(cursor.fetchall())

        return await asyncio.to_thread(work)

    async def logs_in(self, data: dict[str, str], server: str = "") -> bool:
        try:
            await self.sql(data, "SELECT 1", server=server)
        except pymysql.err.OperationalError as error:
            if error.args[0] not in (1045, 4151):  # the user is unknown, or locked
                raise
            return False
        return True

    async def users(self) -> set[str]:
        """The SQL users with privileges on the order's schema."""
        query = "SELECT User FROM mysql.db WHERE Db IN (%s, %s)"
        names = (self.effective, self.effective.replace("_", "\\_"))
        rows = await asyncio.to_thread(mariadb.execute, self.stage.stack, (query, names), port=self.estate.port)
        return {row[0] for row in rows}

    async def has_schema(self) -> bool:
        rows = await asyncio.to_thread(mariadb.execute, self.stage.stack, ("SHOW DATABASES", ()), port=self.estate.port)
        return self.effective in {row[0] for row in rows}


class Witness:
    """Reads OpenBao's audit log from now on. OpenBao logs each response before it sends it."""

    def __init__(self, stage: Stage) -> None:
        assert SHARED not in os.environ, "the log has the requests of other tests too: mark this test `alone`"
        self._file = openbao.audit_log(stage.stack)
        self._from = self._file.stat().st_size

    async def asked(self, who: str = US) -> list[str]:
        """Every request by this login, as `operation path`, in order; refused ones end in `!`."""
        return [what for _, what in await self.moments(who)]

    async def moments(self, who: str = US) -> list[tuple[float, str]]:
        """Like `asked`, with the time of each response in epoch seconds."""
        found = []
        with self._file.open("rb") as log:
            log.seek(self._from)
            for line in log:
                if not line.endswith(b"\n"):
                    continue
                entry = json.loads(line)
                if entry["type"] != "response":
                    continue
                by = [(entry.get("auth") or {}), ((entry.get("response") or {}).get("auth") or {})]
                if any(one.get("display_name") == who for one in by):
                    request = entry["request"]
                    failed = "!" if entry.get("error") else ""
                    at = datetime.fromisoformat(entry["time"]).timestamp()
                    found.append((at, f"{request['operation']} {request['path']}{failed}"))
        return found


def removed_in(stage: Stage, since: float, name: str) -> list[str]:
    """The deletions and patches of an order's children, in the order of the API server's audit log."""
    return [
        f"{one.verb} {one.resource}"
        for one in requests(stage.stack, "management", since)
        if name in one.name and one.verb in ("delete", "patch") and "status" not in one.resource
    ]


LOGIN, LOGOUT = "update auth/kubernetes/management/login", "update auth/token/revoke-self"


def logged_out(asked: list[str]) -> bool:
    """True if every session that begins among these requests has revoked its token."""
    if LOGIN in asked:
        asked = asked[asked.index(LOGIN) :]  # the witness may have come in the middle of a session
    return asked.count(LOGIN) == asked.count(LOGOUT)


@asynccontextmanager
async def sealed(stage: Stage) -> AsyncIterator[None]:
    """Keeps OpenBao running but sealed."""
    only_in_outages("seals OpenBao")
    await asyncio.to_thread(openbao.connection(stage.stack).client().sys.seal)
    try:
        yield
    finally:
        await openbao.unseal(stage.stack)


@asynccontextmanager
async def estate(
    stage: Stage, *, tls: Object | None = None, keystone: Object | None = None, topology: Topology | None = None
) -> AsyncIterator[Estate]:
    """A temporary plane with its own namespace and connection.

    It assigns team-a and team-b on the management cluster, and team-a on the target cluster.

    keystone  the placement of its Keystone, if not beside the plane
    topology  its replicated MariaDB, which has to run already
    """
    made = Estate(stage, f"db-{secrets.token_hex(3)}", openbao.connection(stage.stack).client(), topology=topology)
    here, where = stage.stack, {"namespace": made.namespace}
    address = f"127.0.0.1:{made.port}"
    database: Object = {"clusterRef": {"name": "mariadb"}, "credentialsMode": "Dynamic"}
    plane = {
        "openStackRelease": "2026.2",
        "region": "RegionOne",
        "infrastructure": {
            "database": database | ({"tls": tls} if tls else {}),
            "publishedDatabaseEndpoint": address,
        },
        "services": {"keystone": {"mode": "Managed", **(keystone or {})}},
        "namespaceAssignments": [
            {"namespace": "team-a"},
            {"namespace": "team-b"},
            {"namespace": "team-a", "targetClusterRef": {"name": TARGET}},
        ],
    }
    objects: list[Object] = [
        {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": made.namespace}},
        *planes.mariadb_objects(here, made.namespace, topology),
        {
            "apiVersion": "c5c3.io/v1alpha1",
            "kind": "ControlPlane",
            "metadata": {**where, "name": made.name},
            "spec": plane,
        },
    ]
    await kube.apply(here, "management", [*objects, *tenant_store(made.namespace, openbao.url(here))])
    await planes.set_conditions(here, "MariaDB", made.namespace, "mariadb", {"Ready": ("Ready", "Running")})
    await made.onboard()
    good = {"DBCredentialsReady": ("DBCredentialsReady", "Set by a test in place of the plane's operator")}
    await planes.set_conditions(here, "ControlPlane", made.namespace, made.name, good)
    try:
        yield made
    finally:
        await _drop(made)


async def _drop(made: Estate) -> None:
    """Removes the estate, starting with its remaining orders."""
    stage = made.stage
    for cluster in ("management", "target"):
        for namespace in ("team-a", "team-b"):
            for one in await kube.items(stage.stack, cluster, ORDERS, namespace):
                if one["spec"]["controlPlaneRef"].get("namespace") == made.namespace:
                    order = Database(made, one["metadata"]["name"], namespace, cluster)
                    await order.delete()
                    await order.gone(120)
    await stage.delete("management", "controlplanes.c5c3.io", made.namespace, made.name)
    await stage.delete("management", "namespaces", None, made.namespace)
    await asyncio.to_thread(made.bao.delete, f"database/mariadb/config/keystone-{made.namespace}")
