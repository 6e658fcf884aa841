"""Runs a database's steps one by one on the real API servers. The product's code and rights are real.

OpenBao, MariaDB and the other controllers are fakes.
"""

import asyncio
import time
from base64 import b64decode
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from typing import Any

from activities.api.kubernetes.kinds import (
    CERTIFICATE,
    CONTROL_PLANE,
    DATABASE,
    EXTERNAL_SECRET,
    MARIADB,
    MARIADB_DATABASE,
    SECRET,
    VAULT_DYNAMIC_SECRET,
)
from activities.api.orders.identity import OrderRef
from activities.api.planes.openbao import CLIENT, CLIENT_KEYS
from activities.api.steps.payloads import ObservedOrder, StepInput
from activities.clients.errors import ClusterError
from activities.clients.kube.cluster import Cluster, Object
from activities.delivery.secret import delivered_name
from activities.kinds.mariadbdatabase import manifests, reasons
from tests.support.fakes import cert_manager
from tests.support.fakes.conditions import condition, set_ready
from tests.support.fakes.external_secrets import FakeExternalSecrets
from tests.support.fakes.mariadb import FakeMariaDB, FakeMariaDBOperator
from tests.support.fakes.openbao import FakeOpenBao
from tests.support.runner import Runner
from tests.support.waiting import pause
from tests.support.world import World, run


class Ordering:
    """Database helpers on top of a `World`."""

    def __init__(self, world: World) -> None:
        self.world = world
        self.admin = world.admin
        self.mariadb = FakeMariaDB()
        self.openbao = FakeOpenBao(self.mariadb)
        self.operator = FakeMariaDBOperator(self.admin, world.plane_ns, self.mariadb)
        self.eso = FakeExternalSecrets(self.admin, world.plane_ns, issue=self.openbao.credential)
        world.use(Runner(world.clusters, self.openbao))

    # -- arranging ------------------------------------------------------------------------------------------------

    async def plane(self, *, mariadb: bool = True, credentials: bool = True, **more: Any) -> None:
        await self.world.plane(**more)
        if credentials:
            await self.flip("True")
        if mariadb:
            await self.server()

    async def flip(self, status: str) -> None:
        body = {"status": {"conditions": [condition(status, "R", type_="DBCredentialsReady")]}}
        await self.admin.patch(CONTROL_PLANE, self.world.plane_ns, "cp", body, sub="status")

    async def server(self, status: str = "True", *, cluster: Cluster | None = None) -> None:
        on = cluster or self.admin
        meta = {"name": "mariadb", "namespace": self.world.plane_ns}
        if await on.get(MARIADB, meta["namespace"], meta["name"]) is None:
            await on.create(MARIADB, {"metadata": meta, "spec": {}})
        await set_ready(on, MARIADB, meta["namespace"], meta["name"], status, "Running")

    async def without_server(self) -> None:
        """Deletes the MariaDB."""
        live = await self.admin.get(MARIADB, self.world.plane_ns, "mariadb")
        assert live is not None
        await self.admin.delete(MARIADB, self.world.plane_ns, "mariadb", live["metadata"]["uid"])

    async def order(self, name: str = "reports", *, cluster: str = "", finalizers: tuple[str, ...] = (), **spec: Any) -> OrderRef:  # noqa: E501  # fmt: skip
        plane = {"controlPlaneRef": {"name": "cp", "namespace": self.world.plane_ns}}
        meta = {"name": name, "namespace": self.world.order_ns, "finalizers": list(finalizers)}
        await self.world.home(cluster).create(MARIADB_DATABASE, {"metadata": meta, "spec": {**plane, **spec}})
        return OrderRef(kind="MariaDBDatabase", cluster=cluster, namespace=self.world.order_ns, name=name)

    async def edit(self, ref: OrderRef, **spec: Any) -> None:
        await self.world.home(ref.cluster).patch(MARIADB_DATABASE, ref.namespace, ref.name, {"spec": spec})

    async def delete(self, ref: OrderRef) -> None:
        live = await self.live(ref)
        await self.world.home(ref.cluster).delete(MARIADB_DATABASE, ref.namespace, ref.name, live["metadata"]["uid"])

    async def ready(self, name: str = "reports", **more: Any) -> OrderRef:
        ref = await self.order(name, **more)
        async with self.neighbours():
            await self.reconcile_until(ref, reasons.DELIVERED)
        return ref

    async def reconcile_until(self, ref: OrderRef, reason: str, type_: str = reasons.DELIVERY_READY) -> None:
        async with asyncio.timeout(60):
            await self.world.reconcile(ref)
            while (await self.reasons(ref)).get(type_) != reason:
                await self.world.reconcile(ref)

    # -- observations ---------------------------------------------------------------------------------------------

    async def find(self, ref: OrderRef) -> Object | None:
        return await self.world.home(ref.cluster).get(MARIADB_DATABASE, ref.namespace, ref.name)

    async def live(self, ref: OrderRef) -> Object:
        found = await self.find(ref)
        assert found is not None
        return found

    async def status(self, ref: OrderRef) -> Object:
        return dict((await self.live(ref)).get("status") or {})

    async def conditions(self, ref: OrderRef) -> dict[str, Object]:
        return {each["type"]: each for each in (await self.status(ref)).get("conditions") or []}

    async def reasons(self, ref: OrderRef) -> dict[str, str]:
        return {type_: each["reason"] for type_, each in (await self.conditions(ref)).items()}

    async def secret(self, ref: OrderRef) -> Object | None:
        return await self.world.home(ref.cluster).get(SECRET, ref.namespace, delivered_name(ref))

    async def delivered(self, ref: OrderRef) -> dict[str, str]:
        data = ((await self.secret(ref)) or {}).get("data") or {}
        return {key: b64decode(value).decode() for key, value in data.items()}

    async def children(self) -> list[str]:
        """All objects of the children's kinds in the plane's namespace."""
        kinds = (DATABASE, VAULT_DYNAMIC_SECRET, EXTERNAL_SECRET, CERTIFICATE)
        return [
            f"{kind.kind} {one['metadata']['name']}"
            for kind in kinds
            for one in (await self.admin.list(kind, self.world.plane_ns))["items"]
        ]

    async def database(self, ref: OrderRef) -> Object | None:
        return await self.admin.get(DATABASE, self.world.plane_ns, f"{manifests.prefix(ref)}database")

    # -- the product's steps --------------------------------------------------------------------------------------

    async def inputs(self, ref: OrderRef) -> StepInput:
        """Builds the step input without calling `admit`, which might do the work itself."""
        live = await self.live(ref)
        plane = await run(self.world.orders.examine, ref)
        order = ObservedOrder(
            uid=live["metadata"]["uid"], generation=live["metadata"]["generation"],
            resource_version=live["metadata"]["resourceVersion"], plane_key=f"{self.world.plane_ns}/cp",
            finalized=True, spec=live["spec"], status=live.get("status") or {},
        )  # fmt: skip
        return StepInput(ref=ref, order=order, plane=plane.plane)

    async def taken_down(self, ref: OrderRef, seconds: float = 60) -> None:
        """Runs the teardown until the order is gone, with mariadb-operator running."""
        async with self.neighbours(external=False), asyncio.timeout(seconds):
            while await self.find(ref) is not None:
                if (await self.world.torn_down(ref)).retried:
                    await asyncio.sleep(10)  # the workflow's pause

    # -- other controllers ----------------------------------------------------------------------------------------

    @asynccontextmanager
    async def neighbours(self, *, database: bool = True, external: bool = True) -> AsyncIterator[None]:
        """Runs cert-manager, mariadb-operator and External Secrets. Without `external`, nothing is fetched."""

        async def play() -> None:
            began = time.monotonic()
            while True:
                with suppress(ClusterError):
                    await self.certificate()
                    if database:
                        await self.operator.turn()
                    await (self.eso.turn() if external else self.eso.release_deleted())
                await pause(began)

        playing = asyncio.create_task(play())
        try:
            yield
        finally:
            playing.cancel()
            with suppress(asyncio.CancelledError):
                await playing

    async def certificate(self, *keys: str) -> None:
        await cert_manager.issue(self.admin, self.world.plane_ns, CLIENT, keys or CLIENT_KEYS)

    async def issue(self, name: str) -> str:
        """Fetches a new user for the ExternalSecret. Returns the user's name."""
        user = await self.write(name)
        await self.say(name)
        return user

    async def write(self, name: str) -> str:
        """The first half of a fetch: the Secret."""
        values = await self.eso.write_secret(await self.admin.get(EXTERNAL_SECRET, self.world.plane_ns, name))
        return values["username"]

    async def say(self, name: str, when: str = "") -> None:
        """The second half of a fetch: the status."""
        await self.eso.report_fetch(await self.admin.get(EXTERNAL_SECRET, self.world.plane_ns, name), when)
