"""Real API servers for watcher tests, with the operator's rights and with the administrator's."""

import asyncio
import uuid
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import yaml

from activities.api.kubernetes.kinds import CONTROL_PLANE, KEYSTONE_PROJECT, KORC_PROJECT, Kind
from activities.api.orders.identity import OrderRef
from activities.clients.errors import ClusterError, Conflict
from activities.clients.kube.cluster import Cluster
from activities.clients.kube.clusters import connect_management
from deploy.local import kube
from deploy.local.part import Stack
from tests.support.programs import alone
from tests.support.registry import REGISTRY
from tests.support.waiting import until
from tests.support.watcher.objects import Recorder, ref
from tests.support.watcher.running import running
from watcher.engine import Engine
from watcher.informer import StreamTimings
from watcher.queue.signals import Signaller
from watcher.queue.workqueue import RateLimits

Object = dict[str, Any]
NAMESPACE = Kind("", "v1", "namespaces", "Namespace")
PLANE_NAMESPACE = "openstack"
RATES = RateLimits(min_interval=0.2, max_child_delay=0, cold_start_per_second=200, first_pause=0.05, longest_pause=0.5)


async def admin(stack: Stack, cluster: str = "management") -> Cluster:
    return await connect_management(kube.kubeconfig(stack, cluster))


async def operator(stack: Stack, folder: Path, port: int | None = None) -> Cluster:
    """The management cluster with exactly the operator's rights, through another local port if one is given."""
    config = kube.kubeconfig(stack, "management", "operator")
    if port:
        content = yaml.safe_load(config.read_text())
        content["clusters"][0]["cluster"]["server"] = f"https://127.0.0.1:{port}"
        config = folder / "kubeconfig"
        config.write_text(yaml.safe_dump(content))
    return await connect_management(config)


def api_port(stack: Stack) -> int:
    content = yaml.safe_load(kube.kubeconfig(stack, "management", "operator").read_text())
    return int(content["clusters"][0]["cluster"]["server"].rpartition(":")[2])


async def patiently[T](ask: Callable[[], Awaitable[T]]) -> T:
    """Retries a setup request that timed out on a loaded API server."""
    for _ in range(12):
        try:
            return await ask()
        except ClusterError as error:
            if not error.transient or isinstance(error, Conflict):
                raise
            await asyncio.sleep(0.5)
    return await ask()


async def created(cluster: Cluster, kind: Kind, body: Object) -> Object:
    meta = body["metadata"]
    try:
        return await patiently(lambda: cluster.create(kind, body))
    except Conflict:  # an earlier attempt succeeded
        found = await patiently(lambda: cluster.get(kind, meta.get("namespace"), meta["name"]))
        assert found
        return found


class Place:
    """Objects of one test, in namespaces of its own, on both clusters."""

    def __init__(self, management: Cluster, target: Cluster) -> None:
        self.management = management
        self.target = target
        self.namespace = f"watched-{uuid.uuid4().hex[:8]}"
        self.plane = f"cp-{uuid.uuid4().hex[:8]}"
        self._made: list[tuple[Cluster, Kind, Object]] = []

    def ref(self, name: str = "reporting", cluster: str = "") -> OrderRef:
        return ref(name, self.namespace, cluster)

    async def create(self, kind: Kind, body: Object, cluster: Cluster | None = None) -> Object:
        made = await created(cluster or self.management, kind, body)
        self._made.append((cluster or self.management, kind, made))
        return made

    async def order(self, name: str = "reporting", cluster: Cluster | None = None, **meta: Any) -> Object:
        spec = {"controlPlaneRef": {"name": self.plane, "namespace": PLANE_NAMESPACE}}
        body = {"metadata": {"name": name, "namespace": self.namespace, **meta}, "spec": spec}
        return await self.create(KEYSTONE_PROJECT, body, cluster)

    async def create_plane(self) -> Object:
        meta = {"name": self.plane, "namespace": PLANE_NAMESPACE}
        entries = [{"namespace": self.namespace}, {"namespace": self.namespace, "targetClusterRef": {"name": "edge-1"}}]
        spec = {"openStackRelease": "2026.2", "infrastructure": {}, "namespaceAssignments": entries}
        return await self.create(CONTROL_PLANE, {"metadata": meta, "spec": spec})

    async def child(self, name: str, of: OrderRef) -> Object:
        labels = {"c5c3.io/keystoneproject-name": of.name, "c5c3.io/keystoneproject-namespace": of.namespace,
                  "c5c3.io/keystoneproject-cluster": of.cluster}  # fmt: skip
        spec = {
            "cloudCredentialsRef": {"cloudName": "x", "secretName": "x"},
            "managementPolicy": "managed",
            "resource": {"name": name},
        }
        meta = {"name": f"{name}-{self.plane}", "namespace": PLANE_NAMESPACE, "labels": labels}
        return await self.create(KORC_PROJECT, {"metadata": meta, "spec": spec})

    async def patch_child(self, name: str, body: Object) -> Object:
        name = f"{name}-{self.plane}"
        return await patiently(lambda: self.management.patch(KORC_PROJECT, PLANE_NAMESPACE, name, body))

    async def status(self, kind: Kind, found: Object, status: Object, cluster: Cluster | None = None) -> Object:
        meta = found["metadata"]
        to, body = cluster or self.management, {"status": status}
        return await patiently(lambda: to.patch(kind, meta["namespace"], meta["name"], body, sub="status"))

    async def patch(self, kind: Kind, name: str, body: Object, cluster: Cluster | None = None) -> Object:
        to = cluster or self.management
        return await patiently(lambda: to.patch(kind, self.namespace, name, body))

    async def delete(self, kind: Kind, found: Object, cluster: Cluster | None = None) -> None:
        meta = found["metadata"]
        of = cluster or self.management
        await patiently(lambda: of.delete(kind, meta["namespace"], meta["name"], meta["uid"]))

    async def clear(self) -> None:
        await asyncio.gather(*(self.delete(kind, found, cluster) for cluster, kind, found in self._made))
        await self.management.close()
        await self.target.close()


@asynccontextmanager
async def place_on(stack: Stack) -> AsyncIterator[Place]:
    await alone(stack)
    place = Place(await admin(stack), await admin(stack, "target"))
    for cluster in (place.management, place.target):
        await created(cluster, NAMESPACE, {"metadata": {"name": place.namespace}})
    try:
        yield place
    finally:
        await place.clear()


class Mine(Recorder):
    """A signaller limited to some namespaces, because other tests share the API server."""

    def __init__(self, *namespaces: str) -> None:
        super().__init__()
        self.namespaces = namespaces

    async def send_signal(self, ref: OrderRef, tenant: str | None, *, replace: bool = False) -> str:
        if tenant is not None and ref not in self.open:
            self.open.append(ref)
        return await super().send_signal(ref, tenant, replace=replace) if ref.namespace in self.namespaces else "rung"

    def take(self) -> list[OrderRef]:
        """The signals since the last call."""
        signalled, self.signals = self.signalled, []
        return signalled


@asynccontextmanager
async def watching(
    cluster: Cluster, signaller: Signaller, pace: StreamTimings | None = None, rates: RateLimits = RATES
) -> AsyncIterator[Engine]:
    """The active replica, after its initial lists."""
    try:
        async with running(Engine(cluster, signaller, "c5c3-clusters", REGISTRY, rates=rates, timings=pace)) as engine:
            await until(lambda: not engine.describe_stale_streams(90))
            yield engine
    finally:
        await cluster.close()


async def quiet(signaller: Mine, seconds: float = 1.0) -> Sequence[OrderRef]:
    """Waits until signals stop, and returns those received."""
    signalled: list[OrderRef] = []
    while True:
        await asyncio.sleep(seconds)
        if not (more := signaller.take()):
            return signalled
        signalled += more


async def woken(signaller: Mine, *orders: OrderRef) -> None:
    """Checks that exactly these orders were signalled."""
    await until(lambda: set(orders) <= set(signaller.signalled))
    assert set(await quiet(signaller)) == set(orders)
