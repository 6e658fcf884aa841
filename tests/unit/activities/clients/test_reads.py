"""A shared read is never older than the moment that its caller names."""

import asyncio
import time
from dataclasses import replace
from datetime import timedelta

import pytest
from temporalio.testing import ActivityEnvironment

from activities.api.kubernetes.kinds import CONTROL_PLANE, Kind
from activities.clients.errors import ClusterError
from activities.clients.kube.cluster import Object
from tests.support.fakes.apiserver import FakeApiServer

PLANE = (CONTROL_PLANE, "openstack", "cp")


class Counting(FakeApiServer):
    """Answers each read with its number."""

    count = 0
    down = False

    async def get(self, kind: Kind, namespace: str | None, name: str) -> Object:
        self.count += 1
        await asyncio.sleep(0)
        if self.down:
            raise ClusterError("reading", 503, "Unavailable", "")
        return {"read": self.count}


async def test_cached_read_is_shared_only_with_callers_that_accept_its_age() -> None:
    server, begun = Counting(), time.monotonic()
    first, second = (asyncio.create_task(server.reads.after(begun, *PLANE)) for _ in range(2))
    await asyncio.sleep(0)
    first.cancel()
    assert await second == await server.reads.after(begun, *PLANE) == {"read": 1}
    assert await server.reads.after(time.monotonic(), *PLANE) == {"read": 2}


async def test_failed_read_is_not_cached() -> None:
    server, begun = Counting(), time.monotonic()
    server.down = True
    with pytest.raises(ClusterError):
        await server.reads.after(begun, *PLANE)
    server.down = False
    assert await server.reads.after(begun, *PLANE) == {"read": 2}


@pytest.mark.parametrize(("queued", "read"), [(0, 2), (60, 1)])
async def test_an_activity_uses_a_read_made_while_it_was_queued(queued: int, read: int) -> None:
    server, env = Counting(), ActivityEnvironment()
    env.info = replace(env.info, started_time=env.info.started_time + timedelta(seconds=queued))
    await server.reads.since_scheduled(*PLANE)
    assert await env.run(server.reads.since_scheduled, *PLANE) == {"read": read}
