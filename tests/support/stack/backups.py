"""Saves orders with their children, loses them without a teardown, and restores them as Velero does."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, field
from typing import NamedTuple, Self

from temporalio.service import RPCError

from deploy.local import kube
from deploy.local.api import Api
from deploy.local.parts import planes, rabbitmq
from tests.support.stack.databases import DATABASES, GENERATORS
from tests.support.stack.stage import CP, PLANES, Object, Placed, Stage, until
from tests.support.stack.tenants import CHILD_RESOURCES
from tests.support.stack.vhosts import Vhost

RESTORED = ("name", "namespace", "labels", "annotations", "finalizers")
"""The metadata with which Velero creates an object (pkg/restore/restore.go). It restores Secrets first."""
KORC = ("korc", "standin-roleassignment")


class Place(NamedTuple):
    cluster: str
    resource: str
    namespace: str
    name: str


@asynccontextmanager
async def stopped(stage: Stage) -> AsyncIterator[None]:
    """The controllers that docs/how-to/restore.md names are stopped within the block. The product starts last."""
    async with stage.without("worker", "watcher"), stage.without(*KORC, "external-secrets", "cert-manager"):
        yield


@dataclass
class Backup:
    """The objects whose metadata has an order's name, or one of the texts in `more`."""

    stage: Stage
    orders: Sequence[Placed]
    more: Sequence[str] = ()
    saved: dict[Place, Object] = field(default_factory=dict, repr=False)

    async def take(self) -> Self:
        objects = await self.objects()
        self.saved = {place: live for place, live in objects.items() if "deletionTimestamp" not in live["metadata"]}
        return self

    async def objects(self) -> dict[Place, Object]:
        resources = (*CHILD_RESOURCES.values(), DATABASES, GENERATORS, PLANES)
        lists = {("management", resource) for resource in resources}
        lists |= {(order.cluster, resource) for order in self.orders for resource in (order.resource, "secrets")}
        texts = {*self.more, *(order.name for order in self.orders)}
        found = {}
        for cluster, resource in sorted(lists, key=lambda each: (each[1] != "secrets", each)):
            for live in await kube.items(self.stage.stack, cluster, resource):
                meta = live["metadata"]
                if any(text in str(meta) for text in texts):
                    found[Place(cluster, resource, meta["namespace"], meta["name"])] = live
        return found

    @asynccontextmanager
    async def restored(
        self, *, status: bool, managers: bool = True, meanwhile: Callable[[], Awaitable[None]] | None = None
    ) -> AsyncIterator[None]:
        """Within the block the objects are back, and K-ORC and the product have yet to start.

        managers   `managedFields` is restored too
        meanwhile  runs while the objects are lost
        """
        async with stopped(self.stage):
            await self._scale_broker(0)
            await self._lose()
            await self._scale_broker(1)
            if meanwhile:
                await meanwhile()
            for place, saved in self.saved.items():
                await self._restore(place, saved, status=status, managers=managers)
            yield

    async def _lose(self) -> None:
        """The objects go, and what they stand for stays."""
        for place in await self.objects():
            if place.resource == DATABASES:
                await kube.patch(self.stage.stack, *place, {"spec": {"cleanupPolicy": "Skip"}})
            await kube.patch(self.stage.stack, *place, {"metadata": {"finalizers": None}})
        for place in await self.objects():
            await self.stage.delete(*place)
        for order in self.orders:
            with suppress(RPCError):  # the run of a deleted order has ended
                await order.handle.terminate()
        await until(self.objects, lambda found: not found)

    async def _restore(self, place: Place, saved: Object, *, status: bool, managers: bool) -> None:
        stack = self.stage.stack
        meta = {key: value for key, value in saved["metadata"].items() if key in RESTORED}
        path = Api(kube.kubeconfig(stack, place.cluster)).path(place.resource, place.namespace)
        await kube.call(stack, place.cluster, "POST", f"{path}?fieldManager=velero", {**saved, "metadata": meta})
        if status and "status" in saved:
            await kube.patch(stack, *place, {"status": saved["status"]}, "status")
        if managers:
            await kube.patch(stack, *place, {"metadata": {"managedFields": saved["metadata"]["managedFields"]}})

    async def _scale_broker(self, replicas: int) -> None:
        """Only for the loss: at zero, the topology operator releases its objects and deletes nothing."""
        if any(isinstance(order, Vhost) for order in self.orders):
            where = ("management", rabbitmq.CLUSTERS, CP.namespace, planes.RABBITMQ)
            await kube.patch(self.stage.stack, *where, {"spec": {"replicas": replicas}})

    async def reconciled(self) -> None:
        """Waits until each order has been reconciled, because a restored status proves nothing."""
        for order in self.orders:
            await until(order.open_runs, bool)
        await asyncio.gather(*(order.quiet() for order in self.orders))

    async def delete_orders(self) -> None:
        await asyncio.gather(*(order.delete() for order in self.orders))
        for order in self.orders:
            await order.gone(120)
