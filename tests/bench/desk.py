"""Places orders, or applies the same children by hand.

Both methods use the same user and client, and get their results from a watch opened before the first write. Timed
operations never poll.
"""

import asyncio
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from contextlib import AbstractAsyncContextManager, AsyncExitStack, asynccontextmanager, suppress
from types import TracebackType
from typing import Self

from activities.api.children.model import Child
from activities.api.kubernetes.kinds import CONTROL_PLANE, KEYSTONE_PROJECT, KORC_PROJECT, LEASE, SECRET, Kind
from activities.api.orders.identity import OrderRef
from activities.api.planes.controlplane import ControlPlane
from activities.api.steps.decision import parse_child
from activities.clients.errors import ClusterError
from activities.clients.kube.cluster import Cluster, Object
from activities.clients.kube.clusters import connect_management
from activities.keystone import korc
from activities.keystone.children import adoption
from activities.kinds.keystoneproject import manifests
from deploy.local import kube
from deploy.local.part import Stack
from tests.support.kinds import KINDS
from tests.support.things import probe_name, project_manifests, project_name

USER = "bench"
NAMESPACE = "team-a"
PLANE = ("openstack", "cp")
LABEL = "bench.c5c3.io/batch"
PATIENCE = 1500.0
"""Seconds that a batch may take."""
_HANDS = 10
"""Concurrent writes, for both methods."""

_SECONDS = 3600


class Unexpected(Exception):
    """An object reached a state that invalidates the measurement."""


class Snapshot:
    """The states of one kind's labelled objects, fed by a watch. `present` has the first list's uids by name."""

    def __init__(self, cluster: Cluster, kind: Kind, namespace: str, labels: Mapping[str, str]) -> None:
        self._cluster, self._kind, self._namespace, self._labels = cluster, kind, namespace, labels
        self._queues: dict[str, asyncio.Queue[Object | None]] = {}
        self.present: dict[str, str] = {}

    @asynccontextmanager
    async def open(self) -> AsyncIterator[Self]:
        listed = await self._cluster.list(self._kind, self._namespace, labels=self._labels)
        self.present = {each["metadata"]["name"]: each["metadata"]["uid"] for each in listed["items"]}
        task = asyncio.create_task(self._follow(listed["metadata"]["resourceVersion"]))
        try:
            yield self
        finally:
            task.cancel()
            await asyncio.gather(task, return_exceptions=True)

    async def until(self, name: str, holds: Callable[[Object], bool]) -> Object:
        """Waits for the first state of the object that satisfies the predicate."""
        queue = self._queues.setdefault(name, asyncio.Queue())
        async with asyncio.timeout(PATIENCE):
            while True:
                seen = await queue.get()
                if seen is None:
                    raise Unexpected(f"{self._kind.kind} {name} was deleted, or the watch ended")
                if holds(seen):
                    return seen

    async def gone(self) -> None:
        """Waits until the objects of the first list are gone."""
        for name in self.present:
            with suppress(Unexpected):
                await self.until(name, lambda _: False)

    async def _follow(self, version: str) -> None:
        """Watches, and resumes after a server outage."""
        while True:
            try:
                events = self._cluster.watch(
                    self._kind, self._namespace, version, labels=self._labels, seconds=_SECONDS
                )
                async for event in events:
                    seen = event["object"]
                    version = seen["metadata"]["resourceVersion"]
                    if event["type"] == "BOOKMARK":
                        continue
                    queue = self._queues.setdefault(seen["metadata"]["name"], asyncio.Queue())
                    queue.put_nowait(None if event["type"] == "DELETED" else seen)
            except ClusterError as error:
                await asyncio.sleep(0.2)
                if error.status == 410:
                    version = await self._all_anew()

    async def _all_anew(self) -> str:
        """Lists and reports all objects again. Returns the version to watch from."""
        listed = await self._cluster.list(self._kind, self._namespace, labels=self._labels)
        for seen in listed["items"]:
            self._queues.setdefault(seen["metadata"]["name"], asyncio.Queue()).put_nowait(seen)
        for name in self.present.keys() - {seen["metadata"]["name"] for seen in listed["items"]}:
            self._queues.setdefault(name, asyncio.Queue()).put_nowait(None)
        return str(listed["metadata"]["resourceVersion"])


class Desk:
    """The desk for projects. Use it with `async with`.

    plain  the manual method creates users and services with their names, so K-ORC could adopt foreign ones
    """

    kind = KEYSTONE_PROJECT
    segment = "keystoneproject"
    made: tuple[Kind, ...] = (KORC_PROJECT,)
    """The kinds of the children that are made by hand beside the plane."""
    beside: tuple[Kind, ...] = ()
    """The kinds of the children beside the order."""
    ordered_kinds: tuple[Kind, ...] = ()
    """The kinds of orders that are placed together, if `kind` is not the only one."""

    def __init__(self, stack: Stack, *, plain: bool = False) -> None:
        self._stack = stack
        self._plain = plain
        self.writing = asyncio.Semaphore(_HANDS)

    async def __aenter__(self) -> Self:
        self.cluster = await connect_management(await kube.grant(self._stack, "management", USER))
        raw = await self.cluster.get(CONTROL_PLANE, *PLANE)
        if raw is None:
            raise Unexpected(f"there is no ControlPlane {'/'.join(PLANE)}")
        self.plane = ControlPlane.model_validate(raw)
        return self

    async def __aexit__(self, *_: type[BaseException] | BaseException | TracebackType | None) -> None:
        await self.cluster.close()

    # -- the two methods ----------------------------------------------------------------------------------------

    async def ordered(self, names: Sequence[str], batch: str) -> list[float]:
        """Orders them all; seconds from each one's first write to Ready."""
        async with self.orders(batch) as snapshot:
            return list(await asyncio.gather(*(self._ordered(snapshot, name, batch) for name in names)))

    async def by_hand(self, names: Sequence[str], batch: str) -> list[float]:
        """Applies each order's children by script, following K-ORC's documentation."""
        labels = {LABEL: batch}
        async with AsyncExitStack() as stack:
            sights = {
                kind: await stack.enter_async_context(Snapshot(self.cluster, kind, namespace, labels).open())
                for kind, namespace in self.places()
            }
            return list(await asyncio.gather(*(self._timed(name, labels, sights) for name in names)))

    def places(self) -> list[tuple[Kind, str]]:
        return [(kind, self.plane.namespace) for kind in self.made] + [(kind, NAMESPACE) for kind in self.beside]

    def orders(self, batch: str, kind: Kind | None = None) -> AbstractAsyncContextManager[Snapshot]:
        return Snapshot(self.cluster, kind or self.kind, NAMESPACE, {LABEL: batch}).open()

    async def order(self, name: str, batch: str, *, namespace: str = NAMESPACE, plane: tuple[str, str] = PLANE) -> None:
        body = {
            "metadata": {"name": name, "namespace": namespace, "labels": {LABEL: batch}},
            "spec": {"controlPlaneRef": {"namespace": plane[0], "name": plane[1]}, **self.spec(name)},
        }
        async with self.writing:
            await self.cluster.create(self.kind, body)

    @staticmethod
    def spec(name: str) -> Object:
        """The order's spec without the plane reference."""
        return {}

    async def _ordered(self, snapshot: Snapshot, name: str, batch: str) -> float:
        began = time.perf_counter()
        await self.order(name, batch)
        await snapshot.until(name, ready)
        return time.perf_counter() - began

    async def _timed(self, name: str, labels: Mapping[str, str], sights: Mapping[Kind, Snapshot]) -> float:
        began = time.perf_counter()
        await self.make(name, labels, sights)
        return time.perf_counter() - began

    async def make(self, name: str, labels: Mapping[str, str], sights: Mapping[Kind, Snapshot]) -> None:
        """Creates the probe, waits, deletes the probe, creates the Project, waits."""
        ref = self.reference(name)
        await self.gated(
            manifests.probe(project_manifests(ref, self.plane), name),
            manifests.project(project_manifests(ref, self.plane), name),
            labels,
            sights,
        )

    async def gated(
        self, probe: Object, child: Object, labels: Mapping[str, str], sights: Mapping[Kind, Snapshot]
    ) -> Object:
        """Probes, creates the managed child and returns it once it is Available."""
        seen = await self.wrote(probe, labels, sights, _answered)
        if korc.read_probe(parse_child(probe["kind"], seen)) is not korc.ImportResult.ABSENT:
            raise Unexpected(f"what {probe['metadata']['name']} asks for exists already")
        meta = seen["metadata"]
        async with self.writing:
            await self.cluster.delete(probe["kind"], meta["namespace"], meta["name"], meta["uid"])
        first = adoption.next_manifest(child, None, child["metadata"]["name"], adopt=self._plain)
        made = await self.wrote(first, labels, sights, available)
        if first["spec"]["resource"]["name"] == child["spec"]["resource"]["name"]:
            return made
        # As for an order, a user or service gets its name once it exists. Otherwise K-ORC could adopt a foreign one.
        name = made["metadata"]["name"]
        async with self.writing:
            await self.cluster.patch(child["kind"], meta["namespace"], name, {"spec": child["spec"]})
        return await sights[child["kind"]].until(
            name, lambda live: live["metadata"]["generation"] > 1 and available(live)
        )

    async def wrote(
        self, body: Object, labels: Mapping[str, str], sights: Mapping[Kind, Snapshot], holds: Callable[[Object], bool]
    ) -> Object:
        """Creates a child with the batch label instead of ownership marks, so that no order is signalled."""
        meta = {key: value for key, value in body["metadata"].items() if key != "ownerReferences"}
        async with self.writing:
            await self.cluster.create(body["kind"], {**body, "metadata": {**meta, "labels": dict(labels)}})
        return await sights[body["kind"]].until(body["metadata"]["name"], holds)

    # -- cleanup ------------------------------------------------------------------------------------------------

    async def clear(self, batch: str) -> float:
        """Deletes the batch's orders, or else its children, dependents first. Returns seconds until all are gone."""
        async with AsyncExitStack() as stack:
            snapshots = {
                (kind, NAMESPACE): await stack.enter_async_context(self.orders(batch, kind))
                for kind in self.ordered_kinds or (self.kind,)
            }
            if not snapshots[self.kind, NAMESPACE].present:
                for place in (*self.places(), (SECRET, NAMESPACE)):
                    snapshot = Snapshot(self.cluster, *place, {LABEL: batch})
                    snapshots[place] = await stack.enter_async_context(snapshot.open())
            began = time.perf_counter()
            for place, snapshot in snapshots.items():
                await asyncio.gather(*(self._delete(*place, name, uid) for name, uid in snapshot.present.items()))
            for snapshot in snapshots.values():
                await snapshot.gone()
            return time.perf_counter() - began

    async def cleared(self, batch: str) -> bool:
        """Whether nothing carries the batch's label any more."""
        where = ((self.kind, NAMESPACE), *self.places())
        found = [await self.cluster.list(kind, namespace, labels={LABEL: batch}) for kind, namespace in where]
        return not any(listed["items"] for listed in found)

    async def delete_all(self, kind: Kind, namespace: str, labels: Mapping[str, str]) -> None:
        found = await self.cluster.list(kind, namespace, labels=labels)
        metas = [item["metadata"] for item in found["items"]]
        await asyncio.gather(*(self._delete(kind, namespace, meta["name"], meta["uid"]) for meta in metas))

    async def _delete(self, kind: Kind, namespace: str, name: str, uid: str) -> None:
        async with self.writing:
            await self.cluster.delete(kind, namespace, name, uid)

    async def left_of(self, names: Sequence[str]) -> list[str]:
        """Describes the orders' remaining children and claims. Empty after a complete deletion."""
        wanted = set(names)
        found = []
        for kind in (*self.made, LEASE):
            for item in (await self.cluster.list(kind, self.plane.namespace))["items"]:
                labels = item["metadata"].get("labels") or {}
                if labels.get(f"c5c3.io/{self.segment}-name") in wanted:
                    found.append(f"{kind.kind} {item['metadata']['name']}")
        return found

    def named(self, names: Sequence[str], namespace: str = NAMESPACE) -> set[str]:
        """The names of the orders, of their children and of their claims."""
        found = set(names)
        for name in names:
            ref = self.reference(name, namespace)
            found |= {
                project_name(ref),
                probe_name(ref),
                manifests.claim(self.plane, name),
            }
        return found

    def reference(self, name: str, namespace: str = NAMESPACE) -> OrderRef:
        return reference(name, namespace, self.kind.kind)


async def eventually(holds: Callable[[], Awaitable[bool]], seconds: float = 60, every: float = 0.2) -> None:
    """Polls until the predicate holds, or raises TimeoutError. Not for timed operations."""
    async with asyncio.timeout(seconds):
        while True:
            if await holds():
                return
            await asyncio.sleep(every)


def reference(name: str, namespace: str = NAMESPACE, kind: str = KEYSTONE_PROJECT.kind) -> OrderRef:
    return OrderRef(kind=kind, cluster="", namespace=namespace, name=name)


def ready(order: Object) -> bool:
    """True if Ready at the current generation."""
    generation = order["metadata"]["generation"]
    conditions = (order.get("status") or {}).get("conditions") or []
    return any(
        c["type"] == "Ready" and c["status"] == "True" and c.get("observedGeneration") == generation
        for c in conditions
    )  # fmt: skip


def parsed(found: Object) -> Child:
    return parse_child(KINDS[found["kind"]], found)


def _answered(probe: Object) -> bool:
    return korc.read_probe(parsed(probe)) is not korc.ImportResult.PENDING


def available(child: Object) -> bool:
    seen = parsed(child)
    if words := korc.terminal_error(seen):
        raise Unexpected(f"K-ORC has given up on {seen.metadata.name}: {words}")
    return korc.is_up_to_date(seen)
