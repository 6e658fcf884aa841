"""A kind that the product does not know is served by its declaration alone, on the real stack."""

import asyncio
import json
import sys
from base64 import b64decode
from collections.abc import AsyncIterator
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

import pytest
import pytest_asyncio

from activities.api.kubernetes.kinds import PUSH_SECRET, SECRET, Kind
from activities.api.orders.identity import OrderRef
from activities.clients.errors import ClusterError
from activities.clients.kube.cluster import Cluster, Object
from activities.clients.kube.clusters import Clusters, connect_management
from activities.clients.openbao.sessions import OpenBao
from deploy.local import kube
from tests.support.example_kind import BROKER_USER, KIND, REGISTRY, RESOURCE
from tests.support.stack.stage import Stage, unique
from tests.support.waiting import until
from tests.support.watcher.running import running
from tests.support.world import CRD
from watcher.engine import Engine
from watcher.queue.signals import TemporalSignaller
from watcher.queue.workqueue import RateLimits
from worker import assembly
from worker.settings import WorkerSettings

pytestmark = pytest.mark.alone

NAMESPACE, QUEUE, NO_TARGETS = "team-a", "example", "default"
READY = ["AccountProvisioned", "Delivered", "AllReady"]
FINALIZER = "broker.example.org/user"


def definition(kind: Kind) -> Object:
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    version = {"name": kind.version, "served": True, "storage": True, "subresources": {"status": {}}, "schema": schema}
    names = {"kind": kind.kind, "plural": kind.plural}
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": f"{kind.plural}.{kind.group}"},
        "spec": {"group": kind.group, "names": names, "scope": "Namespaced", "versions": [version]},
    }


class Broker:
    """The broker with its operator. A User is held until its login is removed, and its spec is never to change."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.passwords: dict[str, str] = {}
        self.specs: set[tuple[str, ...]] = set()

    async def run(self) -> None:
        while True:
            for user in (await self.cluster.list(BROKER_USER, "openstack"))["items"]:
                self.specs.add(tuple(user["spec"]))
                with suppress(ClusterError):
                    await self._reconcile(user)
            await asyncio.sleep(0.3)

    async def _reconcile(self, user: Object) -> None:
        name = user["metadata"]["name"]
        place = (BROKER_USER, "openstack", name)
        if user["metadata"].get("deletionTimestamp"):
            self.passwords.pop(name, None)
            await self.cluster.patch(*place, {"metadata": {"finalizers": None}})
        elif "status" not in user and (
            secret := await self.cluster.get(SECRET, "openstack", user["spec"]["secretName"])
        ):
            await self.cluster.patch(*place, {"metadata": {"finalizers": [FINALIZER]}})
            self.passwords[name] = b64decode(secret["data"]["password"]).decode()
            await self.cluster.patch(
                *place, {"status": {"conditions": [{"type": "Ready", "status": "True"}]}}, sub="status"
            )

    def accepts(self, login: dict[str, str]) -> bool:
        return bool(login) and self.passwords.get(login["username"]) == login["password"]


@dataclass
class Example:
    cluster: Cluster
    name: str

    @property
    def ref(self) -> OrderRef:
        return OrderRef(kind=RESOURCE.kind, cluster="", namespace=NAMESPACE, name=self.name)

    async def apply(self, **spec: Any) -> None:
        spec["controlPlaneRef"] = {"name": "cp", "namespace": "openstack"}
        await self.cluster.apply(
            RESOURCE, {"metadata": {"name": self.name, "namespace": NAMESPACE}, "spec": spec}, force=True
        )

    async def live(self) -> Object:
        return await self.cluster.get(RESOURCE, NAMESPACE, self.name) or {}

    async def secret(self) -> Object:
        return await self.cluster.get(SECRET, NAMESPACE, f"{self.name}-credentials") or {}

    async def login(self) -> dict[str, str]:
        return {key: b64decode(value).decode() for key, value in (await self.secret()).get("data", {}).items()}

    async def children(self) -> list[str]:
        labels = KIND.marks(self.ref, "").labels
        lists = [
            await self.cluster.list(kind, "openstack", labels=labels) for kind in (BROKER_USER, SECRET, PUSH_SECRET)
        ]
        return [each["metadata"]["name"] for found in lists for each in found["items"]]

    async def reads(self, *reasons: str) -> None:
        """Waits for these reasons at the current generation. Without reasons it waits until the order is gone."""

        async def holds() -> bool:
            live = await self.live()
            status = live.get("status", {})
            current = status.get("observedGeneration") == live.get("metadata", {}).get("generation")
            return current and tuple(each["reason"] for each in status.get("conditions", ())) == reasons

        await until(holds, seconds=180)

    async def delete(self) -> None:
        await self.cluster.delete(RESOURCE, NAMESPACE, self.name, (await self.live())["metadata"]["uid"])


@pytest_asyncio.fixture(scope="module", loop_scope="session")
async def cluster(real_stack: Stage) -> AsyncIterator[Cluster]:
    """The management cluster, with a worker and a watcher for the example's registry."""
    definitions = [definition(RESOURCE), definition(BROKER_USER)]
    await kube.apply(real_stack.stack, "management", definitions)
    await kube.served(real_stack.stack, "management", [each["metadata"]["name"] for each in definitions])
    management = await connect_management(kube.kubeconfig(real_stack.stack, "management"))
    clusters, client = Clusters(management, NO_TARGETS), real_stack.temporal
    activities = assembly.build_activities(clusters, OpenBao(), REGISTRY)
    async with (
        assembly.build(client, WorkerSettings(task_queue=QUEUE), REGISTRY.workflows, activities),
        running(
            Engine(
                management,
                TemporalSignaller(client, QUEUE),
                NO_TARGETS,
                REGISTRY,
                rates=RateLimits(child_min_interval=0.5),
            )
        ),
    ):
        yield management
        # A run outlasts its order by a moment. Without this worker it would stay open, and fail a later `doctor`.
        open_runs = f'TaskQueue = "{QUEUE}" AND ExecutionStatus = "Running"'
        await until(lambda: client.count_workflows(open_runs), lambda found: not found.count)
    for each in definitions:  # a second kind `users` would make the name ambiguous for other tests' kubectl
        await management._request("DELETE", CRD, None, each["metadata"]["name"])
    await clusters.close()


@pytest_asyncio.fixture(loop_scope="session")
async def broker(cluster: Cluster) -> AsyncIterator[Broker]:
    made = Broker(cluster)
    task = asyncio.create_task(made.run())
    yield made
    task.cancel()
    assert made.specs == {("secretName",)}, "nothing of K-ORC's is written to a User of another group"


async def command(stage: Stage, *arguments: str) -> Any:
    program = (
        "from tests.support.example_kind import REGISTRY; from worker.cli.__main__ import main; main(obj=REGISTRY)"
    )
    options = ("-o", "json", "--kubeconfig", kube.kubeconfig(stage.stack, "management"))
    process = await asyncio.create_subprocess_exec(
        sys.executable, "-c", program, *arguments, *options, stdout=asyncio.subprocess.PIPE, env={}
    )
    output, _ = await process.communicate()
    assert process.returncode == 0
    return json.loads(output)


async def test_example_kind_is_created_listed_repaired_and_deleted(
    real_stack: Stage, cluster: Cluster, broker: Broker
) -> None:
    order = Example(cluster, unique("account"))
    await order.apply()
    await order.reads(*READY)
    login = await order.login()
    assert broker.accepts(login)
    history = await real_stack.temporal.get_workflow_handle(order.ref.workflow_id).fetch_history()
    steps = (event.activity_task_scheduled_event_attributes.activity_type.name for event in history.events)
    assert set(steps) >= {"admit", "provision_example", "deliver_example", "report"}
    listed = await command(real_stack, "list", "--cluster", "management", "--kind", "exampleaccounts")
    assert (order.name, True) in [(each["name"], each["ready"]) for each in listed["orders"]]

    meta = (await order.secret())["metadata"]
    await cluster.delete(SECRET, NAMESPACE, meta["name"], meta["uid"])
    await until(order.login, login.__eq__)

    await order.delete()
    await order.reads()
    assert (await order.children(), await order.secret(), broker.passwords) == ([], {}, {})


async def test_the_old_login_works_until_its_grace_period_ends(
    real_stack: Stage, cluster: Cluster, broker: Broker
) -> None:
    order = Example(cluster, unique("rotating"))
    await order.apply(rotation={"gracePeriod": "1h"})
    await order.reads(*READY)
    old = await order.login()

    await real_stack.temporal.get_workflow_handle(order.ref.workflow_id).execute_update("rotate")
    new = await until(order.login, old.__ne__)
    assert (broker.accepts(old), broker.accepts(new)) == (True, True)

    await order.apply(rotation={"gracePeriod": "3s"})  # the run's timer ends the overlap
    await until(lambda: not broker.accepts(old))
    assert broker.accepts(await order.login())
    await order.delete()
    await order.reads()


async def test_referring_order_waits_for_its_parent_and_blocks_the_parents_deletion(
    cluster: Cluster, broker: Broker
) -> None:
    parent, child = Example(cluster, unique("parent")), Example(cluster, unique("child"))
    await child.apply(parentRef={"name": parent.name})
    await child.reads("WaitingForParent", "WaitingForAccount", "NotAllReady")
    assert await child.secret() == {}
    await parent.apply()
    await child.reads(*READY)

    await parent.delete()
    await parent.reads("ReferencedByAccounts", "Delivered", "NotAllReady")
    assert broker.accepts(await parent.login())
    await child.delete()
    await parent.reads()
