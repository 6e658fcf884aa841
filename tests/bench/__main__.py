"""`python -m tests.bench`: time and cost of orders and their deletion, compared with the same children by hand.

Both methods alternate on the real stack within one run, so background load affects both. Compare the ratios. The first
rounds warm the stack up and are discarded. Run it on an otherwise idle machine.
"""

from __future__ import annotations

import argparse
import asyncio
import json
import os
import platform
import secrets
import statistics
import sys
import time
from collections import Counter
from collections.abc import Awaitable
from dataclasses import asdict, dataclass, replace
from itertools import product
from pathlib import Path
from typing import Any

import psutil
from temporalio.client import Client

from deploy.local import stack
from deploy.local.part import PartError, Stack
from deploy.local.parts.operator import SYSTEM
from tests.bench import history
from tests.bench.desk import PATIENCE, USER, Desk, Unexpected
from tests.bench.services import ServiceDesk
from tests.bench.table import Row, printed
from tests.bench.usage import Usage
from tests.support import audit

DESKS: dict[str, type[Desk]] = {"project": Desk, "service": ServiceDesk}
PARTS = ("planes", "controllers-management", "controllers-target", "worker", "watcher")
RESULTS = Path(__file__).parent / "results"
WARM_UP = 2
PHASES = ("Ready", "deleted")
WAYS = ("by hand", "ordered")
PRODUCT = ("worker", "watcher", "temporal")


@dataclass(frozen=True)
class Limits:
    """A kind's limits: ratios to the manual method, requests and events per order, and processor time to one alone."""

    one: float
    batch: float
    requests: int
    events: int
    resync: int = 12
    processor: float = 1.2


LIMITS = {"project": Limits(1.3, 1.2, 15, 40), "service": Limits(1.25, 1.25, 55, 40)}


@dataclass(frozen=True)
class Took:
    """One phase of a round: its duration, processor seconds by part, and the operator's requests by verb and kind.

    stolen  the share of the processor that the host of a virtual machine withheld meanwhile
    """

    seconds: float
    processor: dict[str, float]
    requests: dict[str, int]
    stolen: float

    def __str__(self) -> str:
        return f"{self.seconds:.2f} s" + (f" ({self.stolen:.0%} stolen by the host)" if self.stolen >= 0.05 else "")


class Bench:
    """One run on one instance."""

    def __init__(self, here: Stack, desk: Desk, client: Client) -> None:
        self.here, self.desk, self.client, self.log = here, desk, client, audit.Audit(here)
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

        try:
            ready = await self._phase(create())
        finally:
            deleted = await self._phase(self.desk.clear(batch))
        return {"Ready": ready, "deleted": deleted}

    async def _phase(self, timed: Awaitable[float]) -> Took:
        mark, begun = self.log.mark(), time.time()
        psutil.cpu_times_percent()  # the next call reports the time since this one
        async with Usage(self.here, every=PATIENCE) as usage:  # no part restarts, so two samples suffice
            seconds = await timed
        stolen = getattr(psutil.cpu_times_percent(), "steal", 0) / 100
        sent = Counter(f"{each.verb} {each.resource}" for each in self._sent(mark, begun))
        return Took(seconds, usage.told(), dict(sent), stolen)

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
                _say(f"{'warm-up ' if number < 0 else ''}{count} {way}: {times}")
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


async def measure(
    kind: str, instance: str, runs: int, batches: list[int], rounds: int, *, plain: bool
) -> dict[str, Any]:
    here = await stack.up(instance, [*PARTS, *(["stores", "standin-roleassignment"] if kind == "service" else [])])
    load = os.getloadavg()
    async with DESKS[kind](here, plain=plain) as desk:
        bench = Bench(here, desk, await history.connect(here))
        found: dict[str, Any] = {"kind": kind, "plain": plain, "machine": _machine(), "load_before": load}
        found["one"] = await bench.compare(1, runs, WARM_UP)
        found["cost"] = await bench.cost(min(5, runs))
        found["batches"] = [await bench.compare(count, rounds, 0) for count in batches]
    return found | {"load_after": os.getloadavg()}


def rows(found: dict[str, Any]) -> list[Row]:
    limits, one, cost = LIMITS[found["kind"]], found["one"], found["cost"]
    made = [row for each in (one, *found["batches"]) for phase in PHASES for row in _rows(each, phase, one, limits)]
    named = "one alone: requests that name it, its children or its claims"
    return [
        *made,
        Row.counted(named, max(cost["requests"]), limits.requests, max(cost["by_hand"])),
        Row.counted("  all requests until it is idle", max(cost["requests_all"])),
        Row.counted("  events in Temporal until it is idle", max(cost["events"]), limits.events),
        Row.counted("  events of a reconciliation that changes nothing", max(cost["resync"]), limits.resync),
    ]


def _rows(compared: dict[str, Any], phase: str, one: dict[str, Any], limits: Limits) -> list[Row]:
    """The medians of one phase: its duration, and requests and processor time per order."""
    count, rounds, alone = compared["count"], compared["ordered"], compared is one
    by_hand, ordered = (statistics.median(each[phase]["seconds"] for each in compared[way]) for way in WAYS)
    requests = statistics.median(sum(each[phase]["requests"].values()) for each in rounds) / count
    limit = limits.batch if not alone else limits.one if phase == "Ready" else None
    what = "  processor time per order, and its ratio to one alone"
    spent = Row.seconds(what, _spent(one, phase), _spent(compared, phase), None if alone else limits.processor)
    return [
        Row.seconds(
            f"{count} {'alone' if alone else 'at once'} {phase}, median of {len(rounds)}", by_hand, ordered, limit
        ),
        Row.counted("  requests per order", round(requests, 1), None if alone else limits.requests),
        replace(spent, by_hand=""),
    ]


def _spent(compared: dict[str, Any], phase: str) -> float:
    """Processor seconds of worker, watcher and Temporal per order."""
    rounds = (sum(each[phase]["processor"][part] for part in PRODUCT) for each in compared["ordered"])
    return float(statistics.median(rounds) / compared["count"])


def details(found: dict[str, Any], field: str, ways: tuple[str, ...]) -> str:
    """The means of `processor` or `requests` per order, one line for each size, phase and method."""
    lines = []
    for compared, phase, way in product((found["one"], *found["batches"]), PHASES, ways):
        total, orders = Counter[str](), compared["count"] * len(compared[way])
        for each in compared[way]:
            total.update(each[phase][field])
        means = ", ".join(f"{name} {round(value / orders, 2):g}" for name, value in sorted(total.items()))
        lines.append(f"  {compared['count']:>3} {phase}, {way}: {means}")
    return "\n".join(lines)


def _machine() -> dict[str, Any]:
    return {"cores": os.cpu_count(), "python": platform.python_version(), "system": platform.system()}


def _say(text: str) -> None:
    print(f"  {text}", file=sys.stderr, flush=True)


def _counts(text: str) -> list[int]:
    return [int(each) for each in text.split(",") if each and int(each) > 0]


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.bench", description=__doc__)
    parser.add_argument("--kind", choices=sorted(DESKS), default="project", help="what is ordered (project)")
    parser.add_argument("--runs", type=int, default=20, help="rounds of one order at a time (20)")
    parser.add_argument("--batch", type=_counts, default=[10, 200], help="sizes of batches, as in 10,200")
    parser.add_argument("--rounds", type=int, default=3, help="rounds of each batch (3)")
    parser.add_argument("--plain", action="store_true", help="by hand, name users and services at their creation")
    parser.add_argument("--requests", action="store_true", help="also print the requests by verb and kind")
    parser.add_argument("--instance", default="bench", metavar="NAME")
    parser.add_argument("--save", action="store_true", help=f"write the numbers to {RESULTS.name}/KIND.json")
    parser.add_argument("--down", action="store_true", help="take the instance down afterwards")
    args = parser.parse_args()
    if min(args.runs, args.rounds) < 1:
        parser.error("--runs and --rounds must be at least 1")
    try:
        found = asyncio.run(measure(args.kind, args.instance, args.runs, args.batch, args.rounds, plain=args.plain))
    except (PartError, Unexpected) as error:
        print(f"error: {error}", file=sys.stderr)
        return 1
    finally:
        if args.down:
            asyncio.run(stack.down(args.instance))
    table = rows(found)
    print(printed(table))
    print(f"\nprocessor seconds of each part per order:\n{details(found, 'processor', WAYS)}")
    if args.requests:
        print(f"\nrequests per order:\n{details(found, 'requests', ('ordered',))}")
    load = f"load {found['load_before'][0]:.1f} before, {found['load_after'][0]:.1f} after"
    print(f"\n{found['machine']['cores']} cores, {load}; the first rounds warm up and are not in the medians.")
    if args.save:
        RESULTS.mkdir(exist_ok=True)
        (RESULTS / f"{args.kind}.json").write_text(json.dumps(found, indent=1) + "\n")
    return 0 if all(row.kept for row in table) else 2


if __name__ == "__main__":
    sys.exit(main())
