"""After any sequence of events, an order's status matches the world and its deletion leaves nothing."""

import asyncio
import contextlib
import random
from collections.abc import Callable

import pytest
from temporalio.service import RPCError

from activities.api.planes.controlplane import PAUSED
from activities.api.steps.payloads import FINISHED
from activities.clients.errors import ClusterError, Conflict
from tests.support.flows.flow import Flow
from tests.support.flows.server import Serve
from tests.support.flows.world import FakeWorld, waiting
from tests.support.waiting import until

_FORBIDDEN = ClusterError("asking", 403, "Forbidden", "no right")


class Fate:
    """Events that can happen to an order. Each is signalled as the watcher would."""

    def __init__(self, world: FakeWorld, seed: int) -> None:
        self.world = world
        self.random = random.Random(seed)
        self.births = 1

    def happen(self) -> None:
        happenings: list[Callable[[], None]] = [
            self.finds_something, self.changes_plane, self.is_edited, self.is_deleted, self.is_born, self.breaks,
            self.heals, self.is_let_go,
        ]  # fmt: skip
        self.random.choice(happenings)()

    def finds_something(self) -> None:
        found = (self.world.provisioned(), waiting("it"), waiting("else", requeue_after=0.3), _FORBIDDEN)
        self.world.find = self.random.choice(found)

    def changes_plane(self) -> None:
        annotations = {PAUSED: "true"} if self.random.random() < 0.2 else {}
        self.world.plane(assigned=self.random.random() < 0.7, ready=self.random.random() < 0.7, annotations=annotations)

    def is_edited(self) -> None:
        if (live := self.world.live) is not None:
            annotations = {PAUSED: "true"} if self.random.random() < 0.2 else {}
            self.world.touch(generation=live["metadata"]["generation"] + 1, annotations=annotations)

    def is_deleted(self) -> None:
        if (live := self.world.live) is not None and not live["metadata"].get("deletionTimestamp"):
            self.world.delete()

    def is_born(self) -> None:
        if self.world.live is None or self.random.random() < 0.1:
            self.births += 1
            self.world.order(uid=f"uid-{self.births}", finalized=False)

    def breaks(self) -> None:
        broken = self.random.choice(("get keystoneprojects", "get controlplanes", "patch keystoneprojects"))
        self.world.home.refuse[broken] = self.random.choice((_FORBIDDEN, Conflict("asking", 409, "Conflict", "moved")))

    def heals(self) -> None:
        self.world.home.refuse.clear()

    def is_let_go(self) -> None:
        self.world.remove = self.random.choice((FINISHED, FakeWorld.left("a child"), _FORBIDDEN))

    def ends_well(self) -> None:
        self.heals()
        self.world.plane()
        self.world.find, self.world.remove = self.world.provisioned(), FINISHED
        if self.world.live is not None:
            self.world.touch(annotations={})


async def comes_to(flow: Flow, holds: Callable[[], object]) -> None:
    """Waits, and skips only a teardown's wait for late writes. Skipping a poll would hide a lost signal."""

    async def holds_or_skip() -> object:
        if not holds() and await flow.awaits_late_writes():
            with contextlib.suppress(RPCError):  # the run has just ended
                await flow.outlive_earlier_runs()
        return holds()

    await until(holds_or_skip)


@pytest.mark.parametrize("seed", [0, 1, 2, *(pytest.param(seed, marks=pytest.mark.prove) for seed in (3, 4, 5))])
async def test_after_random_events_the_status_is_correct_and_the_deletion_completes(serve: Serve, seed: int) -> None:
    world = FakeWorld(f"any-{seed}")
    fate = Fate(world, seed)
    async with serve(world) as flow:
        await flow.send_signal()
        for _ in range(40):
            fate.happen()
            await flow.send_signal()
            if fate.random.random() < 0.1:
                with contextlib.suppress(RPCError):  # a closed run accepts no signals
                    await flow.resync()
            await asyncio.sleep(fate.random.choice((0, 0, 0.02, 0.1)))
        fate.ends_well()
        await flow.send_signal()
        live = world.live
        if live is not None and live["metadata"].get("deletionTimestamp"):
            await comes_to(flow, lambda: world.live is None)
        if world.live is None:
            world.order(uid="the-last", finalized=False)
            await flow.send_signal()
        assert world.live is not None
        generation = world.live["metadata"]["generation"]
        await comes_to(flow, lambda: world.condition("Ready").get("status") == "True")
        await comes_to(flow, lambda: world.condition("Ready")["observedGeneration"] == generation)
        await until(lambda: not world.running)
        assert world.live["metadata"]["finalizers"]

        world.delete()
        await flow.send_signal()
        await comes_to(flow, lambda: world.live is None)
        await flow.ended()
        assert world.overlaps == [], "no two steps of one order at once"
        releases = [number for number, call in enumerate(world.calls) if call == "release"]
        assert all("remove_project" in world.calls[max(0, number - 8) : number] for number in releases)
