"""The rounds of a benchmark: each creates a batch of orders, or their children by hand, and deletes it again."""

import asyncio
import secrets
import sys
import time
from collections import Counter
from collections.abc import Awaitable
from dataclasses import asdict, dataclass
from typing import Any

import psutil
from temporalio.client import Client

from deploy.local.part import Stack
from deploy.local.parts.operator import SYSTEM
from tests.bench import history, keystone
from tests.bench.desk import PATIENCE, USER, Desk
from tests.bench.usage import Usage
from tests.support import audit

WARM_UP = 2
PHASES = ("Ready", "deleted")
WAYS = ("by hand", "ordered")


@dataclass(frozen=True)
class Took:
    """One phase of a round: its duration, processor seconds by part, and the operator's requests by verb and kind.

    actions   those that Temporal Cloud would bill. They and the requests are counted until two seconds after the phase
    keystone  the requests that Keystone has received in that time, by their type
    stolen    the share of the processor that the host of a virtual machine withheld meanwhile
    """

    seconds: float
    processor: dict[str, float]
    requests: dict[str, int]
    actions: int
    keystone: dict[str, int]
    stolen: float

    def __str__(self) -> str:
        return f"{self.seconds:.2f} s" + (f" ({self.stolen:.0%} stolen by the host)" if self.stolen >= 0.05 else "")


class Bench:
    """One run on one instance."""

    def __init__(self, here: Stack, desk: Desk, client: Client) -> None:
        self.here = here
        self.desk = desk
        self.client = client
        self.log = audit.Audit(here)
        self.run = f"b{secrets.token_hex(3)}"
        self._used = 0

    def names(self, count: int) -> tuple[str, list[str]]:
        """A unique batch name and the names of its orders."""
        self._used += 1
        batch = f"{self.run}-{self._used}"
        return batch, [f"{batch}-{number}" for number in range(count)]

    async def round(self, count: int, *, order: bool) -> dict[str, Took]:
        """Creates one batch with one method, then deletes it."""
        batch, names = self.names(count)

        async def create() -> float:
            return max(await (self.desk.ordered if order else self.desk.by_hand)(names, batch))

        # Each phase ends with a pause, which matters: Temporal delays the teardown in a workflow's first second.
        try:
            ready = await self._phase(create())
        finally:
            deleted = await self._phase(self.desk.clear(batch))
        return {"Ready": ready, "deleted": deleted}

    async def _phase(self, timed: Awaitable[float]) -> Took:
        port = self.here.ports["temporal-metrics"]
        before = await history.actions(port)
        mark, begun = self.log.mark(), time.time()
        keystone_mark = keystone.mark(self.here)
        psutil.cpu_times_percent()  # the next call reports the time since this one
        async with Usage(self.here, every=PATIENCE) as usage:  # no part restarts, so two samples suffice
            seconds = await timed
        stolen = getattr(psutil.cpu_times_percent(), "steal", 0) / 100
        await asyncio.sleep(2)  # the server publishes its counters once a second
        actions = await history.actions(port) - before
        sent = Counter(f"{each.verb} {each.resource}" for each in self._sent(mark, begun))
        return Took(
            seconds, usage.told(), dict(sent), actions, keystone.requests_since(self.here, keystone_mark), stolen
        )

    def _sent(self, mark: int, begun: float) -> list[audit.Request]:
        """The operator's requests, without leader election and without the ends of earlier watches."""
        return [each for each in self.log.since(mark, audit.OPERATOR) if each.at >= begun and each.namespace != SYSTEM]

    async def compare(self, count: int, rounds: int, warm_up: int) -> dict[str, Any]:
        """Runs rounds of both methods, alternating which goes first."""
        found: dict[str, Any] = {"count": count, "ordered": [], "by hand": []}
        for number in range(-warm_up, rounds):
            for way in reversed(WAYS) if number % 2 else WAYS:
                phases = await self.round(count, order=way == "ordered")
                times = ", ".join(f"{phase} {took}" for phase, took in phases.items())
                say(f"{'warm-up ' if number < 0 else ''}{count} {way}: {times}")
                if number >= 0:
                    found[way].append({phase: asdict(took) for phase, took in phases.items()})
        return found

    async def cost(self, orders: int) -> dict[str, Any]:
        """Counts requests and events of one order at a time: until it is idle, then for a no-op reconciliation."""
        found: dict[str, list[int]] = {"requests": [], "requests_all": [], "events": [], "resync": [], "by_hand": []}
        verbs: list[str] = []
        for _ in range(orders):
            batch, (name,) = self.names(1)
            mark, begun = self.log.mark(), time.time()
            await self.desk.ordered([name], batch)
            id_ = self.desk.reference(name).workflow_id
            events = await history.quiet(self.client, id_)
            mine = self._sent(mark, begun)
            named = audit.naming(mine, self.desk.named([name]), token=name)
            found["requests"].append(len(named))
            found["requests_all"].append(len(mine))
            found["events"].append(events)
            verbs = [f"{request.verb} {request.resource}" for request in named]
            await self.client.get_workflow_handle(id_).signal("changed")
            found["resync"].append(await history.quiet(self.client, id_) - events)
            await self.desk.clear(batch)
            batch, (name,) = self.names(1)
            mark = self.log.mark()
            await self.desk.by_hand([name], batch)
            found["by_hand"].append(len(audit.writes(audit.of(self.log.since(mark), USER))))
            await self.desk.clear(batch)
        return {**found, "which": verbs}


def say(text: str) -> None:
    print(f"  {text}", file=sys.stderr, flush=True)
