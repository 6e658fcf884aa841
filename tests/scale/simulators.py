"""Simulators of K-ORC, External Secrets and mariadb-operator, with a set delay and failure rate.

They write through the fakes of the other tests. They handle only objects that change while they run,
and keep no Keystone, so their cost does not depend on the number of orders: a probe by name finds nothing, and every
other resource exists. A failure is reported in the object's status and retried after a second.
"""

import asyncio
import random
from collections import defaultdict
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, field

import hvac

from activities.api.kubernetes.kinds import DATABASE, EXTERNAL_SECRET, KORC_GROUP, PUSH_SECRET, Kind
from activities.clients.errors import ClusterError
from activities.clients.kube.cluster import Cluster, Object
from activities.keystone.lookups.drift import SUFFIX
from deploy.local import kube
from tests.support.fakes.conditions import set_ready
from tests.support.fakes.external_secrets import FakeExternalSecrets, version
from tests.support.fakes.korc_status import NO_CONNECTION, KorcStatus
from tests.support.kinds import KINDS
from tests.support.stack.stage import condition

_KORC = tuple(kind for kind in KINDS.values() if kind.group == KORC_GROUP)
_RETRY_SECONDS = 1.0


@dataclass
class Simulators:
    """The three controllers for all namespaces.

    bao       the real OpenBao, which issues the credentials of databases
    delay     seconds before each reconciliation
    failures  the share of reconciliations that fail
    failed    the number of failures so far
    """

    cluster: Cluster
    bao: hvac.Client
    delay: float
    failures: float
    failed: int = 0
    _pushed: dict[str, dict[str, str]] = field(default_factory=dict)
    _random: random.Random = field(default_factory=lambda: random.Random(0))

    @asynccontextmanager
    async def running(self) -> AsyncIterator[None]:
        async with asyncio.TaskGroup() as group:
            tasks = []
            for kind in (*_KORC, PUSH_SECRET, EXTERNAL_SECRET, DATABASE):
                now = (await self.cluster.list(kind, "default"))["metadata"]["resourceVersion"]
                tasks.append(group.create_task(self._watch(kind, now)))
            yield
            for task in tasks:
                task.cancel()

    async def _watch(self, kind: Kind, since: str) -> None:
        locks = defaultdict[str, asyncio.Lock](asyncio.Lock)
        async with asyncio.TaskGroup() as group:
            while True:
                try:
                    async for event in self.cluster.watch(kind, None, since, seconds=3600, idle_timeout=3600):
                        meta = event["object"]["metadata"]
                        since = meta["resourceVersion"]
                        if event["type"] in ("ADDED", "MODIFIED") and _due(kind, event["object"]):
                            group.create_task(self._reconcile(kind, meta, locks[meta["uid"]]))
                except ClusterError as error:  # the API server answers 429 until it has a cache for the kind
                    if not error.transient:
                        raise
                    await asyncio.sleep(_RETRY_SECONDS)

    async def _reconcile(self, kind: Kind, meta: Object, lock: asyncio.Lock) -> None:
        await asyncio.sleep(self.delay)
        async with lock:
            while True:
                try:
                    live = await self.cluster.get(kind, meta["namespace"], meta["name"])
                    if live is None or not _due(kind, live):
                        return
                    with suppress(AssertionError):  # the manual controllers assert that the object still exists
                        await self._action(kind)(kind, live)
                except ClusterError as error:
                    if not error.transient and error.status != 404:
                        raise
                await asyncio.sleep(self.delay)

    def _action(self, kind: Kind) -> Callable[[Kind, Object], Awaitable[None]]:
        if self._random.random() < self.failures:
            return self._fail
        return self._korc if kind in _KORC else self._database if kind is DATABASE else self._external_secrets

    async def _fail(self, kind: Kind, live: Object) -> None:
        namespace, name = _place(live)
        self.failed += 1
        if kind in _KORC:
            await KorcStatus(self.cluster, namespace, kind).transient(name, NO_CONNECTION)
        else:
            await set_ready(self.cluster, kind, namespace, name, "False", "Failed")
        await asyncio.sleep(_RETRY_SECONDS)

    async def _korc(self, kind: Kind, live: Object) -> None:
        namespace, name = _place(live)
        korc, meta = KorcStatus(self.cluster, namespace, kind), live["metadata"]
        resource, by_id = live["spec"].get("resource") or {}, live["spec"].get("import", {}).get("id")
        if "deletionTimestamp" in meta:
            await korc.let_go(name)
        elif name.endswith(SUFFIX):
            # A resync finds each resource unchanged. The probe that proves that Keystone answers has no child.
            child = await self.cluster.get(kind, namespace, name.removesuffix(SUFFIX)) or {}
            status = child.get("status", {})
            unchanged = status.get("resource", {})
            if kind.kind == "Domain":
                unchanged["enabled"] = True
            elif kind.kind == "Service" and child:
                unchanged["type"] = child["spec"]["resource"]["type"]
            await korc.available(name, by_id or status.get("id"), generation=meta["generation"], resource=unchanged)
        elif name.endswith("-probe") and not by_id:
            await korc.absent(name)
        elif name.endswith("-probe"):
            # A probe before a write finds the resource as its managed child last reported it.
            child = await self.cluster.get(kind, namespace, name.removesuffix("-probe")) or {}
            found = child.get("status", {}).get("resource")
            await korc.available(name, by_id, generation=meta["generation"], resource=found)
        elif await self._resolved(namespace, resource):
            applied = {"appliedPasswordRef": resource["passwordRef"]} if "passwordRef" in resource else {}
            await korc.available(name, by_id, generation=meta["generation"], resource=applied)

    async def _resolved(self, namespace: str, resource: Object) -> bool:
        """True if the K-ORC objects that the resource refers to are available."""
        for kind in _KORC:
            name = resource.get(f"{kind.kind.lower()}Ref")
            if name and not kube.condition("Available")(await self.cluster.get(kind, namespace, name)):
                return False
        return True

    async def _database(self, kind: Kind, live: Object) -> None:
        await set_ready(self.cluster, kind, *_place(live))

    async def _external_secrets(self, kind: Kind, live: Object) -> None:
        namespace, name = _place(live)
        controller = FakeExternalSecrets(self.cluster, namespace, self._pushed, issue=self.issue)
        if "deletionTimestamp" in live["metadata"]:
            await self.cluster.patch(kind, namespace, name, {"metadata": {"finalizers": None}})
        elif kind is PUSH_SECRET:
            await controller.push(name)
        else:
            await controller.fetch(name)

    def issue(self, path: str) -> dict[str, str]:
        return self.bao.adapter.get(f"/v1/{path}")["data"]


def _due(kind: Kind, live: Object) -> bool:
    """True if the controller has yet to finish with this version of the object."""
    if "deletionTimestamp" in live["metadata"]:
        return True
    if kind in _KORC:
        last = condition(live, "Progressing")
        return bool(
            last.get("observedGeneration") != live["metadata"]["generation"] or last["reason"] == "TransientError"
        )
    if not kube.condition("Ready")(live):
        return True
    return kind is not DATABASE and live["status"].get("syncedResourceVersion") != version(live)


def _place(live: Object) -> tuple[str, str]:
    return live["metadata"]["namespace"], live["metadata"]["name"]
