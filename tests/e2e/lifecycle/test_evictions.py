"""The worker evicts pods through a real API server. The tests play the kubelet and the workloads' controllers."""

import asyncio
from contextlib import asynccontextmanager
from datetime import UTC, datetime, timedelta
from functools import partial

import pytest

from activities.workloads.consumers import EVICT
from deploy.local import kube
from tests.support import pods
from tests.support.stack.stage import condition, unique, until

pytestmark = pytest.mark.timeout(300)

GRACE = {"gracePeriod": "40s"}


class Workloads:
    """The workloads of one test in team-a."""

    def __init__(self, stage, cluster):
        self.stage, self.cluster, self.stem, self.created = stage, cluster, unique("web"), []

    async def create(self, plural, body):
        await kube.apply(self.stage.stack, self.cluster, [body])
        self.created.append((plural, body["metadata"]["name"]))
        return await kube.get(self.stage.stack, self.cluster, plural, "team-a", body["metadata"]["name"])

    async def controller(self, kind, replicas):
        name = f"{self.stem}-{kind.lower()}"
        if kind == "Deployment":
            await self.create("deployments.apps", pods.controller(kind, name, "team-a", replicas))
            kind, name = "ReplicaSet", f"{name}-{pods.HASH}"
        return await self.create(f"{kind.lower()}s.apps", pods.controller(kind, name, "team-a", replicas))

    async def start(self, name, owner, orders, *, age=60, ready=True, annotations=None):
        secrets = [f"{order.name}-credentials" for order in orders]
        await self.create("pods", pods.pod(f"{self.stem}-{name}", owner, *secrets, annotations=annotations))
        await self.report(name, age=age, ready=ready)

    async def report(self, name, *, age=0, ready=True):
        status = {"status": pods.running(datetime.now(UTC) - timedelta(seconds=age), ready=ready)}
        await kube.patch(self.stage.stack, self.cluster, "pods", "team-a", f"{self.stem}-{name}", status, "status")

    async def names(self):
        names = [pod["metadata"]["name"] for pod in await kube.items(self.stage.stack, self.cluster, "pods", "team-a")]
        return {name.removeprefix(f"{self.stem}-") for name in names if name.startswith(self.stem)}


@asynccontextmanager
async def workloads(stage, cluster):
    made = Workloads(stage, cluster)
    try:
        yield made
    finally:
        for plural, name in reversed(made.created):
            await stage.delete(cluster, plural, "team-a", name)


async def reports(order, reason):
    live = await until(order.live, lambda live: condition(live, "WorkloadsCurrent").get("reason") == reason)
    assert condition(live, "Ready")["status"] == "True"
    return condition(live, "WorkloadsCurrent")["message"]


@pytest.mark.parametrize("cluster", ["management", "target"])
async def test_three_orders_evict_one_pod_of_each_workload_until_its_replacement_is_ready(real_stack, tenants, cluster):
    tenant = tenants(cluster=cluster)
    tenant.credential.spec["rotation"] = GRACE
    more = [tenant.order(tenant.credential.kind, f"{tenant.name}-{n}", **tenant.pair, rotation=GRACE) for n in (2, 3)]
    orders = [tenant.credential, *more]
    await tenant.ready()
    async with workloads(real_stack, cluster) as it:
        web = await it.controller("Deployment", 2)
        await it.start("a", web, orders)
        await it.start("b", web, orders)
        for kind in ("ReplicaSet", "DaemonSet"):
            await it.start(kind.lower(), await it.controller(kind, 1), orders[:1])
        stateful = await it.controller("StatefulSet", 2)
        await it.start("opted-out", stateful, orders[1:2], annotations={EVICT: "false"})
        await it.start("stateful", stateful, orders[1:2])

        await asyncio.gather(*(order.handle.execute_update("rotate") for order in orders))
        await until(it.names, lambda names: names == {"b", "opted-out"})
        await it.start("c", web, orders, age=0, ready=False)
        await reports(orders[2], "Evicting")
        await asyncio.gather(*(order.resync() for order in orders))
        assert await it.names() == {"b", "c", "opted-out"}

        budget = {"minAvailable": 1, "selector": {"matchLabels": {"app": f"{it.stem}-deployment"}}}
        meta = {"name": it.stem, "namespace": "team-a"}
        body = {"apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": meta, "spec": budget}
        await it.create("poddisruptionbudgets.policy", body)
        await it.report("c")
        status = partial(reports, orders[2], "PodsNotEvicted")
        assert f"Pod {it.stem}-b " in await until(status, lambda message: "disruption budget" in message)

        await real_stack.delete(cluster, "poddisruptionbudgets.policy", "team-a", it.stem)
        await reports(orders[2], "NoReplacedCredentials")
        assert await it.names() == {"c", "opted-out"}
        await until(partial(reports, orders[1], "PodsNotEvicted"), lambda message: EVICT in message)
