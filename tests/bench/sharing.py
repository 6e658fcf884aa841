"""`python -m tests.bench.sharing`: what tenants and workers cost each other, as ratios of one run.

turns    one namespace's new project and its rotation, alone and behind another namespace's new users and rotations
workers  a batch of KeystoneServices by the script of `make bench`, with one worker, and with two

Run it on an otherwise idle machine. The instance starts empty and is removed afterwards.
"""

import argparse
import asyncio
import statistics
import time
from collections import Counter
from contextlib import nullcontext
from functools import partial

from temporalio.client import Client
from temporalio.contrib.pydantic import pydantic_data_converter

from deploy.local import kube, stack
from deploy.local.keystone_api import KeystoneAPI
from deploy.local.part import Stack
from deploy.local.parts import temporal
from tests.bench import history
from tests.bench.__main__ import PARTS
from tests.bench.rounds import PHASES, Bench
from tests.bench.services import ServiceDesk
from tests.support.stack.stage import CP, Stage, condition, unique
from tests.support.stack.tenants import Ordered
from tests.support.stack.workers import second_worker
from tests.support.waiting import until

INSTANCE = "sharing"
PATIENCE = 1800.0


async def workers(here: Stack, count: int, rounds: int) -> None:
    ways = ("by hand", "one worker", "two workers")
    times: dict[tuple[str, str], list[float]] = {(way, phase): [] for way in ways for phase in PHASES}
    async with ServiceDesk(here) as desk:
        bench = Bench(here, desk, await history.connect(here))
        await bench.round(2, order=True)
        for number in range(rounds):
            for way in reversed(ways) if number % 2 else ways:
                async with second_worker(here) if way == "two workers" else nullcontext():
                    for phase, took in (await bench.round(count, order=way != "by hand")).items():
                        print(f"  {way}, {phase}: {took}", flush=True)
                        times[way, phase].append(took.seconds)
    for phase in PHASES:
        script, one, two = (statistics.median(times[way, phase]) for way in ways)
        print(
            f"{count} {phase}: by hand {script:.1f} s, one worker {one:.1f} s, two workers {two:.1f} s; two take"
            f" {two / one:.2f} times as long as one (goal 1.1), and {two / script:.2f} as the script (goal 1.25)"
        )


async def profile(stage: Stage, order: Ordered) -> str:
    """The time that the order's tasks have waited for a worker, and the time of each."""
    events = (await stage.temporal.get_workflow_handle(order.workflow_id).fetch_history()).events
    at = {event.event_id: event.event_time.ToNanoseconds() / 1e9 for event in events}
    seconds: Counter[str] = Counter()
    for event in events:
        for task in ("activity", "workflow"):
            if event.HasField(field := f"{task}_task_completed_event_attributes"):
                ended = getattr(event, field)
                name = events[ended.scheduled_event_id - 1].activity_task_scheduled_event_attributes.activity_type.name
                seconds["queued"] += at[ended.started_event_id] - at[ended.scheduled_event_id]
                seconds[name or "workflow tasks"] += at[event.event_id] - at[ended.started_event_id]
    return ", ".join(f"{name} {took:.2f} s" for name, took in seconds.items())


async def turns(stage: Stage, count: int, rounds: int) -> None:
    def order(kind: str, namespace: str) -> Ordered:
        return Ordered(stage, kind, unique("turn"), namespace, "management", CP, {})

    user, crowd = order("KeystoneUser", "team-b"), [order("KeystoneUser", "team-a") for _ in range(count)]

    async def timed(one: Ordered) -> float:
        """Applies the order, and waits until it is Ready with its generation."""

        def is_done(live) -> bool:
            ready, wanted = condition(live, "Ready"), one.spec.get("passwordGeneration")
            is_current = (ready.get("status"), ready.get("observedGeneration")) == (
                "True",
                live["metadata"]["generation"],
            )
            return is_current and wanted in (None, live["status"].get("passwordGeneration"))

        began = time.monotonic()
        await one.place()
        await until(one.live, is_done, PATIENCE, 0.05)
        return time.monotonic() - began

    async def measured() -> tuple[float, float]:
        projects, rotations = [], []
        for _ in range(rounds):
            project = order("KeystoneProject", "team-b")
            projects.append(await timed(project))
            print(f"  a project, {projects[-1]:.2f} s: {await profile(stage, project)}", flush=True)
            user.spec["passwordGeneration"] = user.spec.get("passwordGeneration", 1) + 1
            rotations.append(await timed(user))
        return statistics.median(projects), statistics.median(rotations)

    async def waiting(generation: int) -> int:
        found = await kube.items(stage.stack, "management", user.resource, "team-a")
        return sum(each["status"].get("passwordGeneration") != generation for each in found)

    await timed(user)
    await timed(order("KeystoneProject", "team-b"))
    alone = await measured()
    print(f"alone: a project {alone[0]:.2f} s, a rotation {alone[1]:.2f} s", flush=True)
    for generation, what in enumerate(("new users", "rotations"), 1):
        for each in crowd:
            each.spec["passwordGeneration"] = generation
        await kube.apply(stage.stack, "management", [each.body for each in crowd])
        project, rotation = await measured()
        print(
            f"behind {count} {what}, of which {await waiting(generation)} were still waiting afterwards: a project"
            f" {project:.2f} s ({project / alone[0]:.1f} times), a rotation {rotation:.2f} s"
            f" ({rotation / alone[1]:.1f} times); the goal is 3",
            flush=True,
        )
        if generation == 1:
            await until(partial(waiting, 1), lambda left: not left, PATIENCE, 10)


async def run(what: str, count: int | None, rounds: int) -> None:
    await stack.down(INSTANCE, forget=True)
    try:
        here = await stack.up(INSTANCE, [*PARTS, "stores", "standin-roleassignment"])
        if what == "workers":
            await workers(here, count or 50, rounds)
            return
        client = await Client.connect(temporal.address(here), data_converter=pydantic_data_converter)
        async with second_worker(here), KeystoneAPI(here) as keystone:
            await turns(Stage(here, client, keystone, []), count or 500, rounds)
    finally:
        await stack.down(INSTANCE, forget=True)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(prog="python -m tests.bench.sharing", description=__doc__)
    parser.formatter_class = argparse.RawDescriptionHelpFormatter
    parser.add_argument("what", choices=("turns", "workers"))
    parser.add_argument("--count", type=int, help="the size of a batch (500 users, 50 services)")
    parser.add_argument("--rounds", type=int, default=3, help="the figures are medians of this many (3)")
    asyncio.run(run(**vars(parser.parse_args())))
