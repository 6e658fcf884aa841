"""The installation that is measured: two planes, each with half of the orders in one tenant namespace.

API server, Temporal, OpenBao and MariaDB are real. Orders come in sets with one order of each kind. The product serves
the first set of each plane, and the other sets are copies of it.
"""

import asyncio
import dataclasses
import json
from collections import defaultdict
from collections.abc import AsyncIterator, Callable
from contextlib import aclosing, asynccontextmanager, suppress
from dataclasses import dataclass, field
from typing import Any

import aiohttp
from prometheus_client.parser import text_string_to_metric_families
from temporalio.client import Client, WorkflowHandle

from activities.api.kubernetes.kinds import CONTROL_PLANE, MARIADB, SECRET_STORE, Kind
from activities.api.orders.identity import OrderRef
from activities.api.planes.openbao import CLIENT, ENGINE, tenant_store
from activities.clients.errors import ClusterError
from activities.clients.kube.cluster import Cluster, Object
from activities.clients.kube.clusters import connect_management
from activities.kinds.mariadbdatabase import sql
from activities.kinds.mariadbdatabase.manifests import credentials_name
from activities.mariadb.database_engine import DatabaseTenant
from deploy.local import kube, processes, stack
from deploy.local.part import Stack
from deploy.local.parts import mariadb, openbao, planes, product, temporal
from deploy.openbao.bootstrap import Bootstrap
from tests.scale.clones import Original, ref_of
from tests.scale.simulators import Simulators
from tests.support.audit import OPERATOR, Audit, Request
from tests.support.fakes.conditions import set_ready
from tests.support.fakes.external_secrets import FakeExternalSecrets
from tests.support.kinds import KINDS
from tests.support.registry import REGISTRY

PLANES = {"openstack": "team-a", "openstack-ext": "team-b"}
"""Each plane's namespace, and the namespace of its orders."""
FIRST, SECOND = PLANES
LONE = "default"
"""Another namespace of the first plane. It has one order."""
PATIENCE = 3600.0
READY = "ExecutionStatus='Running' AND OrderReady='True' AND WorkflowType != 'ControlPlane'"

_RESOURCES = {**KINDS, **REGISTRY.resources}
_ORIGINAL = "original"
_QUIET_SECONDS = 6.0
"""Longer than the watcher holds back an event of a child."""


def specs(stem: str) -> dict[str, tuple[str, Object]]:
    """Name and spec of one order of each kind. An order refers only to earlier ones."""
    endpoints = [{"interface": each, "url": f"https://{stem}.example.com/{each}"} for each in ("public", "internal")]
    registration = {
        "catalog": {"serviceType": stem, "endpoints": endpoints},
        "account": {"project": {"name": f"{stem}-service", "create": True}, "roles": ["reader", "member"]},
    }
    member = {"userRef": {"name": f"{stem}-user"}, "projectRef": {"name": f"{stem}-project"}}
    return {
        "KeystoneProject": (f"{stem}-project", {}),
        "KeystoneUser": (f"{stem}-user", {}),
        "KeystoneRoleAssignment": (f"{stem}-role", {**member, "role": "member"}),
        "KeystoneApplicationCredential": (f"{stem}-login", member),
        "KeystoneService": (f"{stem}-service", registration),
        "MariaDBDatabase": (f"{stem}-db", {}),
    }


@dataclass
class Site:
    """The running installation. `copies` has the stems of each plane's copied sets."""

    stack: Stack
    admin: Cluster
    temporal: Client
    simulators: Simulators
    copies: dict[str, list[str]] = field(default_factory=lambda: defaultdict(list))
    _originals: dict[str, Original] = field(default_factory=dict)

    async def place(self, kind: str, stem: str, plane: str = FIRST, namespace: str = "") -> OrderRef:
        name, spec = specs(stem)[kind]
        body = {
            "metadata": {"name": name, "namespace": namespace or PLANES[plane]},
            "spec": {"controlPlaneRef": {"name": "cp", "namespace": plane}, **spec},
        }
        return ref_of(await self.admin.create(REGISTRY[kind].resource, body))

    async def wait(self, kind: Kind, namespace: str, name: str, holds: Callable[[Object | None], object]) -> None:
        """Watches one object until the predicate holds. It receives None while the object does not exist."""

        async def watched() -> bool:
            found = await self.admin.list(kind, namespace, name=name)
            if holds(next(iter(found["items"]), None)):
                return True
            since = found["metadata"]["resourceVersion"]
            async with aclosing(self.admin.watch(kind, namespace, since, name=name, seconds=30)) as events:
                async for event in events:
                    live = None if event["type"] == "DELETED" else event["object"]
                    if event["type"] != "BOOKMARK" and holds(live):
                        return True
            return False

        async with asyncio.timeout(PATIENCE):
            while True:
                with suppress(ClusterError):  # the API server may lag behind the seeding
                    if await watched():
                        return
                await asyncio.sleep(0.2)

    async def ready(self, ref: OrderRef, status: str = "True") -> None:
        await self.wait(REGISTRY[ref.kind].resource, ref.namespace, ref.name, kube.condition("Ready", status))

    async def assign(self, *namespaces: str) -> None:
        """Sets the namespaces of the first plane."""
        await self.admin.patch(CONTROL_PLANE, FIRST, "cp", {"spec": _assignments(*namespaces)})

    def launch(self, name: str, module: str = "", **settings: str) -> None:
        """Starts worker or watcher, or a module in its place."""
        process = product.Program(name).process(self.stack)
        argv = (process.argv[0], "-m", module or name)
        processes.start(self.stack, name, dataclasses.replace(process, argv=argv, env={**process.env, **settings}))

    async def start(self, name: str, module: str = "", **settings: str) -> None:
        """Like `launch`, and waits until the process is ready."""
        self.launch(name, module, **settings)
        await stack._await_answer(self.stack, product.Program(name), PATIENCE)

    async def signalled(self) -> tuple[float, float]:
        """The number of orders that have left the watcher's backlog, and the number of all orders."""
        sums = defaultdict[str, float](float)
        async with aiohttp.request("GET", f"http://127.0.0.1:{self.stack.ports['watcher']}/metrics") as answer:
            for family in text_string_to_metric_families(await answer.text()):
                for sample in family.samples:
                    sums[sample.name] += sample.value
        return sums["c5c3_orders"] - sums["c5c3_watcher_backlog_rings"], sums["c5c3_orders"]

    async def ready_runs(self) -> list[WorkflowHandle[Any, Any]]:
        """The workflows of the Ready orders. They are sorted by the order's name, so the kinds alternate."""
        ids = [run.id async for run in self.temporal.list_workflows(READY)]
        return [self.temporal.get_workflow_handle(each) for each in sorted(ids, key=lambda each: each.split("/")[1])]

    def mark(self) -> int:
        return Audit(self.stack).mark()

    def requests(self, mark: int) -> list[Request]:
        """The product's requests in the namespaces of planes and orders since the mark."""
        ours = {*PLANES, *PLANES.values(), LONE}
        return [each for each in Audit(self.stack).since(mark, OPERATOR) if each.namespace in ours]

    async def quiet(self) -> None:
        """Waits until the product has stopped reading orders."""
        async with asyncio.timeout(PATIENCE):
            while True:
                mark = self.mark()
                await asyncio.sleep(_QUIET_SECONDS)
                if not any(each.group == CONTROL_PLANE.group for each in self.requests(mark)):
                    return

    async def grow(self, orders: int) -> None:
        """Adds copies until there are this many of them. Each call adds at least two sets to a plane."""
        sets = -(-orders // (len(PLANES) * len(specs(""))))
        for plane, original in self._originals.items():
            have = len(self.copies[plane])
            stems = [f"z{number:05}" for number in range(have, max(sets, have + 2))]
            await original.store(self.stack, stems)
            await asyncio.to_thread(self._copy_roles, plane, stems)
            self.copies[plane] += stems
            for live in original.copy(stems[-1]):
                await self.wait(_RESOURCES[live["kind"]], live["metadata"]["namespace"], live["metadata"]["name"], bool)

    async def fetch_own_user(self, stem: str, plane: str) -> None:
        """Gives a copied database order its own SQL user. Its deletion would otherwise wait for the original's."""
        ref = OrderRef(kind="MariaDBDatabase", cluster="", namespace=PLANES[plane], name=f"{stem}-db")
        await FakeExternalSecrets(self.admin, plane, {}, issue=self.simulators.issue).fetch(credentials_name(ref))

    def _copy_roles(self, plane: str, stems: list[str]) -> None:
        original = self._originals[plane]
        (status,) = (live["status"] for live in original.objects if live["kind"] == "MariaDBDatabase")
        for stem in stems:
            name, database = (original.renamed(status[key], stem) for key in ("roleName", "databaseName"))
            self.simulators.bao.write_data(f"{ENGINE}/roles/{name}", data=sql.role(database, plane))

    async def serve_originals(self) -> None:
        stems = {plane: f"{_ORIGINAL}{number}" for number, plane in enumerate(PLANES)}
        async with self.simulators.running():
            for plane in PLANES:
                await self._supply(plane)
            await self.assign(PLANES[FIRST], LONE)
            await asyncio.gather(self.start("worker"), self.start("watcher"))
            await self.ready(await self.place("KeystoneProject", "lone", namespace=LONE))
            for plane, stem in stems.items():
                for kind in specs(stem):
                    await self.ready(await self.place(kind, stem, plane))
            await self.quiet()
        objects = [
            {"kind": kind.kind, "apiVersion": kind.api_version, **live}
            for kind in _RESOURCES.values()
            for live in (await self.admin.list(kind))["items"]
        ]
        for plane, stem in stems.items():
            self._originals[plane] = Original(stem, (live for live in objects if stem in json.dumps(live["metadata"])))

    async def _supply(self, namespace: str) -> None:
        """Creates a plane and everything that its operator and cert-manager would supply."""
        here, tenant, managed = self.stack, PLANES[namespace], planes.managed(self.stack)
        plane = planes.Plane("cp", namespace, {**managed.spec, **_assignments(tenant)}, (tenant,))
        pair, authority = openbao.client_pair(here), openbao.authority_pair(here)
        files = {"tls_crt": pair.certificate, "tls_key": pair.key, "ca_crt": authority.certificate}
        client = planes.secret(namespace, CLIENT, **{key: file.read_text() for key, file in files.items()})
        stores = [tenant_store(each, openbao.url(here))[-1] for each in (namespace, tenant)]
        await kube.apply(here, "management", [*planes.supplied(here, plane), client, *stores])
        for meta in (store["metadata"] for store in stores):
            await set_ready(self.admin, SECRET_STORE, meta["namespace"], meta["name"])
        await self.admin.create(MARIADB, {"metadata": {"name": planes.MARIADB, "namespace": namespace}, "spec": {}})
        await set_ready(self.admin, MARIADB, namespace, planes.MARIADB)
        good = {each: (each, "") for each in ("AdminCredentialReady", "DBCredentialsReady")}
        await planes.set_conditions(here, "ControlPlane", namespace, "cp", good)
        database = DatabaseTenant(namespace, namespace, f"127.0.0.1:{here.ports['mariadb']}")
        await asyncio.to_thread(
            Bootstrap(openbao.connection(here)).database_tenant, database, mariadb.root_password(here)
        )


def _assignments(*namespaces: str) -> Object:
    return {"namespaceAssignments": [{"namespace": each, "allowedRoles": ["member"]} for each in namespaces]}


@asynccontextmanager
async def installed(instance: str, delay: float, failures: float) -> AsyncIterator[Site]:
    """A new instance of the stack with the first orders. After an error its folder stays, for the logs."""
    await stack.down(instance, forget=True)
    try:
        here = await stack.up(instance, ("crds", "operator", "temporal", "openbao", "mariadb"))
        admin = await connect_management(kube.kubeconfig(here, "management"))
        try:
            simulators = Simulators(admin, openbao.connection(here).client(), delay, failures)
            site = Site(here, admin, await Client.connect(temporal.address(here)), simulators)
            await site.serve_originals()
            yield site
        finally:
            await admin.close()
    finally:
        await stack.down(instance)
    await stack.down(instance, forget=True)
