"""Stand-in for mariadb-operator's Database controller and webhook, backed by the real MariaDB.

It follows version 26.6 (`pkg/controller/sql`, `internal/webhook`). A Database is reconciled only while all replicas of
its server are healthy, regardless of the MariaDB's `Ready`. An existing schema is adopted silently, and the finalizer
is added only once the schema exists. Each MariaDB gets a healthy StatefulSet and endpoints. Tests simulate a lost
replica by lowering the StatefulSet's `status.readyReplicas`.
"""

import asyncio
import base64
import contextlib
import datetime
import os
import random
import re
import ssl
from typing import Any

import kopf
import pymysql
from aiohttp import web

from deploy.local.standins.loop import GONE, Cluster, Key, Object, Rings, key_of
from deploy.local.topology import PORT

GROUP, VERSION = "k8s.mariadb.com", "v1alpha1"
DATABASES, MARIADBS = f"{GROUP}/{VERSION}/databases", f"{GROUP}/{VERSION}/mariadbs"
SETS, ENDPOINTS = "apps/v1/statefulsets", "discovery.k8s.io/v1/endpointslices"
FINALIZER = "database.k8s.mariadb.com/finalizer"
UNHEALTHY = 1.0
"""Requeue delay while the server is unhealthy."""
REQUEUE = float(os.environ.get("STANDIN_REQUEUE", "36000"))
"""Interval at which a lost schema is re-created: the operator's `--requeue-sql`, 10 hours."""
REQUEUE_OFFSET = REQUEUE / 10
"""Maximum jitter: the operator's `--requeue-sql-max-offset`."""
FROZEN = ("mariaDbRef", "characterSet", "collate", "name")

cluster = Cluster()


class Unconnected(Exception):
    """No connection to the server; the text is the operator's."""


async def reconcile(key: Key) -> float | None:
    seen = await cluster.get(DATABASES, *key)
    if seen is None:
        return GONE
    server = await cluster.get(MARIADBS, *_server_of(seen))
    if "deletionTimestamp" in seen["metadata"]:
        return await _delete(seen, server)
    if server is None:
        await _report(seen, "False", "Failed", "MariaDB not found")
        raise Unconnected("error getting MariaDB")
    if not await _healthy(server):
        return UNHEALTHY
    spec = seen["spec"]
    charset, collate = spec.get("characterSet", "utf8"), spec.get("collate", "utf8_general_ci")
    create = f"CREATE DATABASE IF NOT EXISTS {_quoted(seen)} CHARACTER SET '{charset}' COLLATE '{collate}'"
    try:
        await _execute(server, create)
    except (Unconnected, pymysql.MySQLError) as error:
        words = f"1 error occurred:\n\t* error creating database in MariaDB: {_words(error)}\n\n"
        unmade = f"Error creating {seen['metadata']['name']}: {words}"
        await _report(seen, "False", "Failed", str(error) if isinstance(error, Unconnected) else unmade)
        if "retryInterval" in spec:
            return _seconds(spec["retryInterval"])
        raise
    if FINALIZER not in seen["metadata"].get("finalizers", []):
        await _finalizers(seen, [*seen["metadata"].get("finalizers", []), FINALIZER])
    await _report(seen, "True", "Created", "Created")
    interval = _seconds(spec["requeueInterval"]) if "requeueInterval" in spec else REQUEUE
    return interval + random.uniform(0, REQUEUE_OFFSET)


async def _delete(seen: Object, server: Object | None) -> float | None:
    """The policy at the moment of the deletion counts. Without a server there is nothing that could be dropped."""
    finalizers = seen["metadata"].get("finalizers", [])
    if FINALIZER not in finalizers:
        return None
    if server is not None and "deletionTimestamp" not in server["metadata"]:
        if not await _healthy(server):
            return UNHEALTHY
        drop = seen["spec"].get("cleanupPolicy", "Delete") == "Delete"
        await _execute(server, f"DROP DATABASE IF EXISTS {_quoted(seen)}" if drop else "DO 0")
    await _finalizers(seen, [each for each in finalizers if each != FINALIZER])
    return None


async def _finalizers(seen: Object, wanted: list[str]) -> None:
    """Patches the version that was read. Unlike K-ORC, this operator removes its finalizer under any field manager."""
    meta = seen["metadata"]
    body = {"metadata": {"finalizers": wanted, "resourceVersion": meta["resourceVersion"]}}
    await cluster.patch(DATABASES, meta["namespace"], meta["name"], body)


def _server_of(seen: Object) -> Key:
    ref = seen["spec"]["mariaDbRef"]
    return str(ref.get("namespace") or seen["metadata"]["namespace"]), str(ref["name"])


async def _healthy(server: Object) -> bool:
    """Whether every replica is ready, in the StatefulSet and among the endpoints of the server's port."""
    meta, spec = server["metadata"], server.get("spec") or {}
    replicas, port = spec.get("replicas", 1), spec.get("port", 3306)
    made = await cluster.get(SETS, meta["namespace"], meta["name"])
    if made is None or (made.get("status") or {}).get("readyReplicas", 0) != replicas:
        return False
    for each in await cluster.items(ENDPOINTS, meta["namespace"]):
        named = (each["metadata"].get("labels") or {}).get("kubernetes.io/service-name") == meta["name"]
        if named and any(one.get("port") == port for one in each.get("ports") or ()):
            ready = [one for one in each.get("endpoints") or () if (one.get("conditions") or {}).get("ready")]
            return bool(len(ready) == replicas)
    return False


def _quoted(seen: Object) -> str:
    name = str(seen["spec"].get("name") or seen["metadata"]["name"])
    return "`" + name.replace("`", "``") + "`"


async def _execute(server: Object, statement: str) -> None:
    """As root, whose password the MariaDB object points at. The port stands for the Service."""
    ref = server["spec"]["rootPasswordSecretKeyRef"]
    secret = await cluster.get("v1/secrets", server["metadata"]["namespace"], ref["name"]) or {}
    password = base64.b64decode((secret.get("data") or {}).get(ref.get("key", "password"), "")).decode()

    def work() -> None:
        annotations = server["metadata"].get("annotations") or {}
        port = int(annotations.get(PORT) or os.environ["STANDIN_MARIADB_PORT"])
        try:
            connection = pymysql.connect(
                host="127.0.0.1", port=port, user="root", password=password, connect_timeout=5, read_timeout=30
            )
        except pymysql.MySQLError as error:
            raise Unconnected(f"Error connecting to MariaDB: {_words(error)}") from None
        with connection, connection.cursor() as cursor:
            cursor.execute(statement)

    await asyncio.to_thread(work)


def _words(error: Exception) -> str:
    return f"Error {error.args[0]}: {error.args[1]}" if len(error.args) == 2 else str(error)


def _seconds(duration: str) -> float:
    """A duration as Kubernetes writes it: 1h30m0s."""
    units = {"h": 3600, "m": 60, "s": 1, "ms": 0.001}
    return sum(float(count) * units[unit] for count, unit in re.findall(r"([0-9.]+)(h|ms|m|s)", duration))


async def _report(seen: Object, status: str, reason: str, message: str) -> None:
    old: Object = next(iter((seen.get("status") or {}).get("conditions") or []), {})
    if (old.get("status"), old.get("reason"), old.get("message")) == (status, reason, message):
        return
    now = datetime.datetime.now(datetime.UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
    since = old["lastTransitionTime"] if old.get("status") == status else now
    ready = {"type": "Ready", "status": status, "reason": reason, "message": message, "lastTransitionTime": since}
    meta = seen["metadata"]
    await cluster.patch(DATABASES, meta["namespace"], meta["name"], {"status": {"conditions": [ready]}}, "status")


queue = Rings(reconcile)


@kopf.on.event(GROUP, VERSION, "databases")
async def database_moved(body: kopf.Body, **_: Any) -> None:
    """The only trigger for a Database. Like the operator, the stand-in does not enqueue it on MariaDB events."""
    queue.ring(key_of(body))


async def provide(key: Key) -> float | None:
    """Creates a MariaDB's StatefulSet and endpoints once. Tests control their state afterwards."""
    server = await cluster.get(MARIADBS, *key)
    if server is None or "deletionTimestamp" in server["metadata"]:
        return GONE
    (namespace, name), spec = key, server.get("spec") or {}
    replicas, port, labels = spec.get("replicas", 1), spec.get("port", 3306), {"app.kubernetes.io/instance": name}
    meta = {"name": name, "namespace": namespace}
    container = {"name": "mariadb", "image": "registry.k8s.io/pause:3.10"}
    template = {"metadata": {"labels": labels}, "spec": {"containers": [container]}}
    endpoints = {
        "apiVersion": "discovery.k8s.io/v1",
        "kind": "EndpointSlice",
        "metadata": {**meta, "labels": {"kubernetes.io/service-name": name}},
        "addressType": "IPv4",
        "ports": [{"name": "mariadb", "port": port}],
        "endpoints": [
            {"addresses": [f"192.0.2.{one}"], "conditions": {"ready": True}} for one in range(1, replicas + 1)
        ],
    }
    pods = {
        "apiVersion": "apps/v1",
        "kind": "StatefulSet",
        "metadata": meta,
        "spec": {"replicas": replicas, "serviceName": name, "selector": {"matchLabels": labels}, "template": template},
    }
    await cluster.create(ENDPOINTS, endpoints)
    if await cluster.create(SETS, pods):
        status = {"status": {"replicas": replicas, "readyReplicas": replicas}}
        await cluster.patch(SETS, namespace, name, status, "status")
    return GONE


servers = Rings(provide)


@kopf.on.event(GROUP, VERSION, "mariadbs")
async def server_moved(body: kopf.Body, **_: Any) -> None:
    servers.ring(key_of(body))


async def _review(request: web.Request) -> web.Response:
    """The validating webhook, which rejects changes of immutable fields."""
    asked = (await request.json())["request"]
    new, old = asked["object"], asked.get("oldObject")
    changed = [each for each in FROZEN if old and new["spec"].get(each) != old["spec"].get(each)]
    answer: Object = {"uid": asked["uid"], "allowed": not changed}
    if changed:
        fields = [
            f"spec.{each}: Invalid value: {new['spec'].get(each)!r}: 'spec.{each}' field is immutable"
            for each in changed
        ]
        words = fields[0] if len(fields) == 1 else f"[{', '.join(fields)}]"
        message = f'Database.{GROUP} "{new["metadata"]["name"]}" is invalid: {words}'
        answer["status"] = {"status": "Failure", "code": 422, "reason": "Invalid", "message": message}
    return web.json_response({"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "response": answer})


@kopf.on.startup()
async def serve_webhook(memo: kopf.Memo, **_: Any) -> None:
    tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    tls.load_cert_chain(os.environ["STANDIN_WEBHOOK_CERTIFICATE"], os.environ["STANDIN_WEBHOOK_KEY"])
    application = web.Application()
    application.router.add_post("/", _review)
    memo.runner = web.AppRunner(application, access_log=None)
    await memo.runner.setup()
    await web.TCPSite(memo.runner, "127.0.0.1", int(os.environ["STANDIN_WEBHOOK_PORT"]), ssl_context=tls).start()


@kopf.on.cleanup()
async def close_webhook(memo: kopf.Memo, **_: Any) -> None:
    with contextlib.suppress(AttributeError):
        await memo.runner.cleanup()
