"""The plugin behind `--in-memory`: the tests of the steps run unchanged, on fake API servers and the virtual clock.

That proves no schema, right or race. Tests of those are marked `real_server`, and `make prove` runs the others on real
servers too.
"""

import asyncio
from collections.abc import AsyncIterator, Callable, Iterator
from typing import override

import pytest
import pytest_asyncio

from activities.clients.kube.cluster import Cluster
from activities.clients.kube.clusters import Clusters
from tests.support import clock
from tests.support.fakes.apiserver import FakeApiServer
from tests.support.hooks import Validated
from tests.support.world import NAMESPACE, REGISTRATIONS, TARGET, World

_CLOCK = clock.Clock()
_LOOPS = {"in-memory": lambda: clock.Loop(_CLOCK)}


class _Clusters(Clusters):
    """Reaches the target cluster without a registration."""

    def __init__(self, management: Cluster, target: Cluster) -> None:
        super().__init__(management, REGISTRATIONS)
        self._target = Validated(target)

    @override
    async def get(self, name: str) -> Cluster:
        return self._target if name == TARGET else await super().get(name)


def pytest_asyncio_loop_factories() -> dict[str, Callable[[], clock.Loop]]:
    return _LOOPS


@pytest.fixture(scope="session", autouse=True)
def _virtual_time() -> Iterator[None]:
    with clock.read_from(_CLOCK):
        yield


@pytest_asyncio.fixture
async def world() -> AsyncIterator[World]:
    """Replaces the fixture of the real servers. This world has no stack and no audit log."""
    admin, target = FakeApiServer(), FakeApiServer(TARGET)
    plane_ns, order_ns = "plane-in-memory", "orders-in-memory"
    for cluster, name in ((admin, plane_ns), (admin, order_ns), (target, order_ns)):
        await cluster.create(NAMESPACE, {"metadata": {"name": name}})
    clusters = _Clusters(admin, target)
    collectors = [asyncio.create_task(cluster.keep_collecting()) for cluster in (admin, target)]
    yield World(
        stack=None, admin=admin, target=target, clusters=clusters, plane_ns=plane_ns, order_ns=order_ns, audit=None
    )
    for collector in collectors:
        collector.cancel()
    await clusters.close()
    await target.close()
