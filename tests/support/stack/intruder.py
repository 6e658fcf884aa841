"""Acts as the administrator of a target cluster, who controls its CRDs, its permissions and its etcd."""

import asyncio
import json
from base64 import b64decode, b64encode
from contextlib import asynccontextmanager, suppress

import aiohttp
import pymysql
from temporalio.client import WorkflowUpdateFailedError

from deploy.local import kube
from deploy.local.api import ApiError
from deploy.local.part import PartError
from deploy.local.parts import mariadb, openbao, operator, rabbitmq
from deploy.local.parts.crds import load
from tests.support.stack.databases import Database, Estate
from tests.support.stack.kinds import DELIVERING, kind_of
from tests.support.stack.stage import CP, LEASES, condition, only_in_outages, unique, until
from tests.support.stack.vhosts import Vhost

PAUSED = "c5c3.io/paused"
_RULES = {"x-kubernetes-validations", "pattern", "enum", "format", "required", "minimum", "maximum"}
_RULES |= {f"{bound}{what}" for bound in ("min", "max") for what in ("Length", "Items", "Properties")}


@asynccontextmanager
async def crds_without_rules(stage):
    """Within the block, the target cluster checks only the type of each field of an order."""
    only_in_outages("edits the CRDs")
    crds = [each for each in load(*operator.manifests("target")) if each["kind"] == "CustomResourceDefinition"]
    try:
        await _install(stage, [_without_rules(crd) for crd in crds], has_rules=False)
        yield
    finally:
        await _install(stage, crds, has_rules=True)


def _without_rules(node):
    if isinstance(node, list):
        return [_without_rules(item) for item in node]
    if not isinstance(node, dict):
        return node
    # The keys of a list must stay required.
    keys = node.get("x-kubernetes-list-map-keys")
    kept = {key: _without_rules(value) for key, value in node.items() if key not in _RULES or isinstance(value, dict)}
    return kept | {"items": kept["items"] | {"required": keys}} if keys else kept


async def _install(stage, crds, *, has_rules):
    await kube.apply(stage.stack, "target", crds)

    async def rejects_an_empty_spec(names):
        body = {"apiVersion": "c5c3.io/v1alpha1", "kind": names["kind"], "metadata": {"name": "empty"}, "spec": {}}
        path = f"/apis/c5c3.io/v1alpha1/namespaces/team-a/{names['plural']}?dryRun=All"
        try:
            await kube.call(stage.stack, "target", "POST", path, body)
        except ApiError:
            return True
        return False

    for crd in crds:
        await until(lambda crd=crd: rejects_an_empty_spec(crd["spec"]["names"]), has_rules.__eq__)


async def write(order, change, subresource=""):
    await kube.patch(order.stage.stack, order.cluster, order.resource, order.namespace, order.name, change, subresource)


async def pause(order):
    await write(order, {"metadata": {"annotations": {PAUSED: "true"}}})
    await until(order.open_runs, bool)
    await order.resync()


async def unpause(order):
    await write(order, {"metadata": {"annotations": {PAUSED: None}}})


async def strip(order):
    """Removes an order without its teardown, so that its children stay."""
    await pause(order)
    await order.delete()
    await write(order, {"metadata": {"finalizers": None}})
    await order.gone()
    await until(order.open_runs, lambda runs: not runs)


async def forge(order, status, *, uid="", deleted=False, **spec):
    """Creates an order that has our finalizer and this status before the operator first acts on it."""
    body = order.body
    body["spec"] |= spec
    body["metadata"]["annotations"] = {PAUSED: "true"}
    await kube.apply(order.stage.stack, order.cluster, [body])
    await pause(order)
    # With the finalizer from the start, a teardown would first wait half a minute for the steps of an earlier workflow.
    await write(order, {"metadata": {"finalizers": [f"c5c3.io/{kind_of(order).lower()}-teardown"]}})
    if uid:
        await _set_uid(order, uid)
    if deleted:
        await order.delete()
    await write(order, {"status": status}, "status")
    await unpause(order)


async def _set_uid(order, uid):
    """An API server lets no client choose a UID, so this edits the order in etcd."""
    key = _encoded(f"/{order.cluster}/c5c3.io/{order.resource.partition('.')[0]}/{order.namespace}/{order.name}")
    (stored,) = (await _etcd(order.stage, "range", key=key))["kvs"]
    body = json.loads(b64decode(stored["value"]))
    body["metadata"]["uid"] = uid
    await _etcd(order.stage, "put", key=key, value=_encoded(json.dumps(body)))
    await until(order.live, lambda live: live["metadata"]["uid"] == uid)


@asynccontextmanager
async def namespace_uid(stage, name, uid):
    """Within the block, a namespace on the target cluster has this UID. etcd has a namespace as protobuf."""
    key = _encoded(f"/target/namespaces/{name}")

    async def live_uid():
        return (await kube.get(stage.stack, "target", "namespaces", None, name))["metadata"]["uid"]

    async def replace(old, new):
        (stored,) = (await _etcd(stage, "range", key=key))["kvs"]
        value = b64decode(stored["value"]).replace(old.encode(), new.encode())
        await _etcd(stage, "put", key=key, value=b64encode(value).decode())
        await until(live_uid, new.__eq__)

    original = await live_uid()
    await replace(original, uid)
    try:
        yield
    finally:
        await replace(uid, original)


async def _etcd(stage, method, **body):
    url = f"http://127.0.0.1:{stage.stack.ports['etcd']}/v3/kv/{method}"
    async with aiohttp.request("POST", url, json=body, raise_for_status=True) as response:
        return await response.json()


def _encoded(text):
    return b64encode(text.encode()).decode()


async def resync_and_rotate(order):
    """Makes the operator and External Secrets do everything that they would do in time. A rotation may be rejected."""
    await order.resync()
    if isinstance(order, Database):
        await _fetch_credential(order)
    elif kind_of(order) in DELIVERING:
        with suppress(WorkflowUpdateFailedError):
            await order.handle.execute_update("rotate")
    await order.resync()


async def _fetch_credential(order):
    if await order.external():
        before = await order.estate.leases(order.role)
        await order.refresh()
        await until(lambda: order.estate.leases(order.role), lambda leases: set(leases) - set(before))


async def messages(order):
    return "\n".join(each["message"] for each in (await order.status()).get("conditions", []))


async def is_ready(order):
    return condition(await order.live(), "Ready").get("status") == "True"


def database(stage, name="", namespace="team-a", cluster="target", **more):
    """Returns an unplaced order on the stack's ControlPlane. Its schema has another name than the order."""
    estate = Estate(stage, CP.namespace, openbao.connection(stage.stack).client())
    more = {"schema": unique("schema").replace("-", "_"), "policy": "Delete", **more}
    return Database(estate, name or unique("db"), namespace, cluster, **more)


async def as_root(stage, *statements):
    return await asyncio.to_thread(mariadb.execute, stage.stack, *((text, ()) for text in statements))


async def store_data(order):
    await order.sql(await order.delivered(), f"CREATE TABLE {order.effective}.proof AS SELECT 1 AS one")


async def has_data(order):
    return await order.has_schema() and await as_root(order.stage, f"SELECT * FROM {order.effective}.proof") == [(1,)]


async def remove(orders):
    """Deletes whatever is left of the orders, in any state."""
    for order in orders:
        await order.delete()
        with suppress(PartError):  # it is gone
            await unpause(order)
    try:
        await asyncio.gather(*(order.gone() for order in orders))
    finally:
        for order in orders:
            with suppress(PartError):  # a stuck order would fail the following tests too
                await write(order, {"metadata": {"finalizers": None}})


async def delete_retained(orders):
    """Deletes the projects, schemas, vhosts and claims that the deleted orders have retained."""
    for order in orders:
        stage = order.stage
        if isinstance(order, Database):
            await as_root(stage, f"DROP DATABASE IF EXISTS {order.effective}")
            for lease in await order.estate.items(LEASES):
                # After a rename, the holder has another cluster name.
                if lease["spec"].get("holderIdentity", "").partition("@")[0] == order.workflow_id.partition("@")[0]:
                    await stage.delete("management", LEASES, CP.namespace, lease["metadata"]["name"])
        elif isinstance(order, Vhost) and await order.row():
            await rabbitmq.request(stage.stack, "DELETE", f"/vhosts/{order.vhost}")
        elif kind_of(order) == "KeystoneProject":
            for row in await stage.keystone.projects(name=order.spec.get("projectName", order.name)):
                await stage.keystone.delete("projects", row["id"])


@asynccontextmanager
async def sql_log(stage):
    """Yields a function that returns the statements with a given text that MariaDB has received within the block.

    The general log omits a statement that cannot be parsed, so this also reads the log of SQL errors.
    """
    folder = stage.stack.folder / "mariadb" / "data"
    general, errors = folder / "statements.log", folder / "sql_errors.log"

    async def statements_with(text):
        return [
            line for log in (general, errors) for line in log.read_text(errors="replace").splitlines() if text in line
        ]

    await as_root(
        stage, "INSTALL SONAME 'sql_errlog'", f"SET GLOBAL general_log_file = '{general.name}', general_log = ON"
    )
    try:
        valid, malformed = unique("valid"), unique("malformed")
        with suppress(pymysql.err.ProgrammingError):
            await as_root(stage, f"SELECT '{valid}'", f"SELECT 'x' {malformed} ''")
        assert all([await statements_with(valid), await statements_with(malformed)])
        yield statements_with
    finally:
        await as_root(stage, "SET GLOBAL general_log = OFF", "UNINSTALL SONAME 'sql_errlog'")
        for log in (general, errors):  # they contain passwords
            log.unlink()
