"""The billable actions of one order in a day, by the Temporal server's own counter. `-s` prints them."""

import asyncio
import socket
from collections.abc import AsyncIterator
from dataclasses import replace

import pytest
import pytest_asyncio
from temporalio.testing import WorkflowEnvironment
from temporalio.worker import UnsandboxedWorkflowRunner

from activities.api.kubernetes.kinds import KORC_PROJECT
from activities.api.planes.controlplane import PAUSED
from activities.api.steps.decision import Write, WriteOperation
from activities.clients.errors import ClusterError, OpenBaoError
from tests.bench import history
from tests.support.flows import server
from tests.support.flows.databases import DatabaseWorld
from tests.support.flows.server import clock_server, serving
from tests.support.flows.world import FakeWorld, waiting
from tests.support.waiting import until
from workflows import loop
from workflows.loop import LONG_HISTORY

pytestmark = [pytest.mark.prove, pytest.mark.timeout(900)]

ONLY_POLLING = ("no-plane", "paused", "waits-on-target")

Metered = tuple[WorkflowEnvironment, int]


@pytest_asyncio.fixture(scope="module", loop_scope="session")
async def metered() -> AsyncIterator[Metered]:
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    async with clock_server("--metrics-port", str(port)) as env:
        yield env, port


async def actions(port: int) -> int:
    await asyncio.sleep(2)
    counted = await history.actions(port)
    assert counted
    return counted


def world_in(state: str) -> FakeWorld:
    if state == "openbao-sealed":
        database = DatabaseWorld(state)
        database.database = OpenBaoError("sealed", 503)
        return database
    world = FakeWorld(state, cluster="edge-1" if state.endswith("on-target") else "")
    if state == "no-plane":
        world.order(plane="typo")
    if state == "paused":
        world.order(annotations={PAUSED: "true"})
    if state == "waits-on-target":
        world.find = waiting("K-ORC")
    if state == "collides":
        probe = Write(operation=WriteOperation.CREATE, kind=KORC_PROJECT, name="probe")
        world.find = replace(waiting("taken", reason="ProjectCollision"), writes=(probe,))
    if state == "refused":
        world.find = ClusterError("applying Project", 422, "Invalid", "the name is too long")
    if state in ("fails", "deletion-fails"):
        world.find = world.remove = ClusterError("writing Project", 500, "InternalError", "a webhook is down")
    if state == "deletion-fails":
        world.delete()
    return world


@pytest.mark.parametrize(
    ("state", "most"),
    [("ready", 0), ("ready-on-target", 150), ("no-plane", 180), ("paused", 150), ("waits-on-target", 180),
     ("openbao-sealed", 500), ("collides", 500), ("refused", 500), ("fails", 500), ("deletion-fails", 500)],
)  # fmt: skip
async def test_billable_actions_per_day_stay_within_the_budget_of_each_state(
    metered: Metered, state: str, most: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    if state in ONLY_POLLING:
        # Each skip of time adds an event, and a day of those would make the run continue as new.
        monkeypatch.setattr(loop, "LONG_HISTORY", 10 * LONG_HISTORY)
        monkeypatch.setattr(server, "sandbox", UnsandboxedWorkflowRunner)  # a sandbox imports the limit again
    (env, port), world = metered, world_in(state)
    async with serving(env, world) as flow:
        await flow.send_signal()
        await until(lambda: world.condition("Ready"))
        await (flow.settled() if most else flow.idle(1))
        before = await actions(port)
        for _ in range(24):
            await flow.pass_time(hours=1)
        spent = await actions(port) - before
        if state in ONLY_POLLING:
            assert len(await flow.events()) <= LONG_HISTORY, "the run would also continue as new in real time"
        await flow.stop()
    print(f"\n{state}: {spent} actions")
    least = 200 if state in ("openbao-sealed", "collides") else most / 2
    assert least <= spent <= most
