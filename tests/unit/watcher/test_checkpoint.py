"""A cold start signals the orders that changed meanwhile before the other Ready orders."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import pytest

from activities.clients.kube.cluster import Cluster
from tests.support import clock
from tests.support.fakes.scripted_apiserver import ScriptedApiServer, serving
from tests.support.waiting import until
from tests.support.watcher.objects import Recorder, child, order, plane, ready, ref, secret
from tests.support.watcher.running import running
from watcher.engine import Engine
from watcher.queue.checkpoint import FINGERPRINTS, NAME
from watcher.queue.workqueue import Rates
from workflows.registry import REGISTRY

NAMES = "abcdefghijkl"
Installation = tuple[ScriptedApiServer, Cluster]


@pytest.fixture
@asynccontextmanager
async def installation() -> AsyncIterator[Installation]:
    async with serving() as (server, cluster):
        server.objects = [ready(order(name, name, finalizers=["c5c3.io/keystoneproject-teardown"])) for name in NAMES]
        server.of("projects").objects = [child(name, of=ref(name, name), status="True") for name in NAMES]
        server.of("controlplanes").objects = [plane()]
        yield server, cluster


async def cold_start(server: ScriptedApiServer, cluster: Cluster) -> list[str]:
    signaller = Recorder()
    async with running(Engine(cluster, signaller, "c5c3-clusters", REGISTRY, rates=Rates(cold=200), namespace="own")):
        await until(lambda: len(signaller.signals) == len(NAMES) and server.of("leases").said)
    return [each.name for each in signaller.signalled]


@clock.virtual
async def test_every_sort_of_change_goes_first(installation: Installation) -> None:
    server, _ = installation
    server.of("secrets").objects = [secret("g-credentials", namespace="g")]
    await cold_start(*installation)
    server.of("secrets").objects = []
    server.of("controlplanes").objects[0]["spec"]["namespaceAssignments"].append({"namespace": "h"})
    server.objects[8]["metadata"]["annotations"] = {"c5c3.io/paused": "true"}
    server.objects[9]["metadata"]["finalizers"] = []
    server.of("projects").objects[10]["metadata"]["generation"] = 2
    del server.of("projects").objects[11]
    assert set((await cold_start(*installation))[:6]) == set("ghijkl")


@clock.virtual
async def test_an_unchanged_checkpoint_is_not_written(installation: Installation) -> None:
    await cold_start(*installation)
    await cold_start(*installation)
    assert len(installation[0].of("leases").said) == 1


@clock.virtual
async def test_without_a_usable_checkpoint_recent_writes_and_lost_children_go_first(installation: Installation) -> None:
    server, _ = installation
    server.of("leases").objects = [{"metadata": {"name": NAME, "annotations": {FINGERPRINTS: "x"}}}]
    server.of("projects").objects[10]["metadata"]["resourceVersion"] = "99"
    del server.of("projects").objects[11]
    assert (await cold_start(*installation))[:2] == ["k", "l"]
