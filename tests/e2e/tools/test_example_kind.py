"""A kind that the product does not know is served by its declaration alone, on the real stack."""

from __future__ import annotations

import asyncio
import json
import sys
from base64 import b64decode
from collections.abc import AsyncIterator
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest_asyncio

from activities.clients.kube.cluster import Cluster, Object
from activities.clients.kube.clusters import Clusters, connect_management
from activities.clients.openbao.sessions import OpenBao
from deploy.local import kube
from tests.support.example_kind import KORC_GROUP, REGISTRY, RESOURCE, marks
from tests.support.stack.stage import Stage, unique
from tests.support.waiting import until
from tests.support.watcher.running import running
from watcher.engine import Engine
from watcher.queue.signals import TemporalSignaller
from watcher.queue.workqueue import Rates
from worker import assembly
from worker.settings import WorkerSettings
from workflows.api.kinds import SECRET
from workflows.reconcile.order import OrderRef

NAMESPACE, QUEUE, NO_TARGETS = "team-a", "example", "default"
READY = ["GroupProvisioned", "Delivered", "AllReady"]
DEFINITION: Object = {
    "apiVersion": "apiextensions.k8s.io/v1",
    "kind": "CustomResourceDefinition",
    "metadata": {"name": f"{RESOURCE.plural}.{RESOURCE.group}"},
    "spec": {
        "group": RESOURCE.group,
        "names": {"kind": RESOURCE.kind, "plural": RESOURCE.plural},
        "scope": "Namespaced",
        "versions": [
            {
                "name": RESOURCE.version,
                "served": True,
                "storage": True,
                "subresources": {"status": {}},
                "schema": {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}},
            }
        ],
    },
}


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

    async def groups(self) -> list[str]:
        found = await self.cluster.list(KORC_GROUP, "openstack", labels=marks(self.ref, "").labels)
        return [each.get("status", {}).get("id") for each in found["items"]]

    async def reads(self, *reasons: str) -> None:
        """Waits for these reasons at the current generation. Without reasons it waits until the order is gone."""

        async def holds() -> bool:
            live = await self.live()
            status = live.get("status", {})
            current = status.get("observedGeneration") == live.get("metadata", {}).get("generation")
            return current and tuple(each["reason"] for each in status.get("conditions", ())) == reasons

        await until(holds, seconds=180)

    async def delivers_its_only_group(self) -> bool:
        return await self.groups() == [b64decode((await self.secret()).get("data", {}).get("group_id", "")).decode()]

    async def delete(self) -> None:
        await self.cluster.delete(RESOURCE, NAMESPACE, self.name, (await self.live())["metadata"]["uid"])


@pytest_asyncio.fixture(scope="module", loop_scope="session")
async def cluster(real_stack: Stage) -> AsyncIterator[Cluster]:
    """The management cluster, with a worker and a watcher for the example's registry."""
    await kube.apply(real_stack.stack, "management", [DEFINITION])
    await kube.served(real_stack.stack, "management", [DEFINITION["metadata"]["name"]])
    management = await connect_management(kube.kubeconfig(real_stack.stack, "management"))
    clusters, client = Clusters(management, NO_TARGETS), real_stack.temporal
    activities = assembly.activities_over(clusters, OpenBao(), REGISTRY)
    async with (
        assembly.build(client, WorkerSettings(task_queue=QUEUE), REGISTRY.workflows, activities),
        running(
            Engine(management, TemporalSignaller(client, QUEUE), NO_TARGETS, REGISTRY, rates=Rates(fold_child=0.5))
        ),
    ):
        yield management
    await clusters.close()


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


async def test_it_is_created_listed_repaired_edited_and_deleted(real_stack: Stage, cluster: Cluster) -> None:
    order = Example(cluster, unique("group"))
    await order.apply()
    await order.reads(*READY)
    assert await order.delivers_its_only_group()
    (first,) = await order.groups()
    assert first in str(await real_stack.keystone.request("GET", "/groups"))
    history = await real_stack.temporal.get_workflow_handle(order.ref.workflow_id).fetch_history()
    steps = (event.activity_task_scheduled_event_attributes.activity_type.name for event in history.events)
    assert set(steps) >= {"admit", "provision_group", "deliver_group", "report"}

    listed = await command(real_stack, "list", "--cluster", "management", "--kind", "examplegroups")
    assert (order.name, True) in [(each["name"], each["ready"]) for each in listed["orders"]]

    meta = (await order.secret())["metadata"]
    await cluster.delete(SECRET, NAMESPACE, meta["name"], meta["uid"])
    await until(order.delivers_its_only_group)

    await order.apply(revision=2)
    await order.reads(*READY)
    await until(order.delivers_its_only_group)
    assert await order.groups() != [first]

    await order.delete()
    await order.reads()
    assert (await order.groups(), await order.secret()) == ([], {})
    assert order.name not in str(await real_stack.keystone.request("GET", "/groups"))


async def test_a_reference_wakes_its_source_and_holds_its_target(cluster: Cluster) -> None:
    parent, child = Example(cluster, unique("parent")), Example(cluster, unique("child"))
    await child.apply(parentRef={"name": parent.name})
    await child.reads("WaitingForParent", "WaitingForGroup", "NotAllReady")
    assert await child.secret() == {}
    await parent.apply()
    await child.reads(*READY)

    await parent.delete()
    await parent.reads("ReferencedByGroups", "Delivered", "NotAllReady")
    assert await parent.delivers_its_only_group()
    await child.delete()
    await parent.reads()


async def test_a_date_ends_the_wait(real_stack: Stage, cluster: Cluster) -> None:
    order = Example(cluster, unique("dated"))
    await order.apply()
    await order.reads(*READY)
    await order.apply(expires=(datetime.now(UTC) + timedelta(days=1)).isoformat())
    await order.reads(*READY)

    async def has_timer() -> bool:
        history = await real_stack.temporal.get_workflow_handle(order.ref.workflow_id).fetch_history()
        return any(event.HasField("timer_started_event_attributes") for event in history.events)

    await until(has_timer)
    await order.apply(expires=(datetime.now(UTC) + timedelta(seconds=3)).isoformat())
    await order.reads("Expired", "WaitingForGroup", "NotAllReady")
    await order.delete()
    await order.reads()
