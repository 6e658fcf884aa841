"""`python -m tests.bench`: time and cost of orders, compared with a script that applies the same children.

Both methods alternate on the real stack within one run, so background load affects both. Compare the ratios. The first
rounds warm the stack up and are discarded. Run it on an otherwise idle machine. With `--against COMMIT`, the orders are
compared with those of another commit too.
"""

import argparse
import asyncio
import json
import os
import platform
import statistics
import subprocess
import sys
from collections import Counter
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, nullcontext
from dataclasses import dataclass, replace
from itertools import product
from pathlib import Path
from typing import Any

from deploy.local import stack
from deploy.local.part import PartError, Stack
from tests.bench import against, history, keystone, production, round_trips, trace
from tests.bench.desk import Desk, Unexpected
from tests.bench.rounds import PHASES, WARM_UP, WAYS, Bench
from tests.bench.services import ServiceDesk
from tests.bench.table import Row, printed
from tests.bench.teams import TeamDesk
from tests.support.request_counts import EXPECTED, TEAM_UNTIL_READY

DESKS: dict[str, type[Desk]] = {"project": Desk, "service": ServiceDesk, "team": TeamDesk}
PARTS = ("planes", "controllers-management", "controllers-target", "worker", "watcher")
RESULTS = Path(__file__).parent / "results"
PRODUCT = ("worker", "watcher", "temporal")


@dataclass(frozen=True)
class Limits:
    """A kind's limits: ratios to the manual method, requests and events per order, and processor time to one alone."""

    one: float | None
    batch: float | None
    requests: int
    events: int
    resync: int = 12
    processor: float = 1.2


LIMITS = {
    "project": Limits(1.3, 1.2, EXPECTED["KeystoneProject"].until_ready + 1, 40),
    "service": Limits(1.25, 1.25, EXPECTED["KeystoneService"].until_ready, 40),
    # A team's manual method delivers nothing, so the ratios to it have no limit. The events are its credential's.
    "team": Limits(None, None, TEAM_UNTIL_READY + 12, 80, resync=25),
}


async def up(kind: str, instance: str) -> Stack:
    return await stack.up(instance, [*PARTS, *(["stores", "standin-roleassignment"] if kind != "project" else [])])


@asynccontextmanager
async def opened(args: argparse.Namespace) -> AsyncIterator[Bench]:
    async with production.conditions(args.instance) if args.profile == "production" else nullcontext():
        here = await up(args.kind, args.instance)
        async with DESKS[args.kind](here, plain=args.plain) as desk:
            yield Bench(here, desk, await history.connect(here))


async def measure_against(args: argparse.Namespace) -> str:
    """The table that compares the checkout with the commit."""
    async with opened(args) as bench:
        rounds = await against.compare(bench, args.against, [*[1] * args.runs, *args.batch], args.rounds)
    return printed(against.rows(*rounds), columns=(args.against, "checkout"))


async def traced(args: argparse.Namespace) -> str:
    async with opened(args) as bench:
        return await trace.timeline(bench)


async def measure(args: argparse.Namespace) -> dict[str, Any]:
    found: dict[str, Any] = {"kind": args.kind, "plain": args.plain, "profile": args.profile, "machine": _machine()}
    async with opened(args) as bench:
        found["load_before"] = os.getloadavg()
        found["one"] = await bench.compare(1, args.runs, WARM_UP)
        found["cost"] = await bench.cost(min(5, args.runs))
        found["batches"] = [await bench.compare(count, args.rounds, 0) for count in args.batch]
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
    actions = statistics.median(each[phase]["actions"] for each in rounds) / count
    limit = limits.batch if not alone else limits.one if phase == "Ready" else None
    what = "  processor time per order, and its ratio to one alone"
    spent = Row.seconds(what, _spent(one, phase), _spent(compared, phase), None if alone else limits.processor)
    return [
        Row.seconds(
            f"{count} {'alone' if alone else 'at once'} {phase}, median of {len(rounds)}", by_hand, ordered, limit
        ),
        Row.counted("  requests per order", round(requests, 1), None if alone else limits.requests),
        Row.counted("  Temporal actions per order", round(actions, 1)),
        *keystone.rows(*([each[phase]["keystone"] for each in compared[way]] for way in WAYS), count),
        replace(spent, baseline=""),
    ]


def _spent(compared: dict[str, Any], phase: str) -> float:
    """Processor seconds of worker, watcher and Temporal per order."""
    rounds = (sum(each[phase]["processor"][part] for part in PRODUCT) for each in compared["ordered"])
    return float(statistics.median(rounds) / compared["count"])


def details(found: dict[str, Any], field: str, ways: tuple[str, ...]) -> str:
    """The means of `processor`, `requests` or `keystone` per order, one line for each size, phase and method."""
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


def _counts(text: str) -> list[int]:
    return [int(each) for each in text.split(",") if each and int(each) > 0]


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.bench", description=__doc__)
    parser.add_argument("--kind", choices=sorted(DESKS), default="project", help="what is ordered (project)")
    parser.add_argument(
        "--profile",
        choices=("loopback", "production"),
        default="loopback",
        help="production adds 20 ms of latency to the API server, Temporal and Keystone, and real password hashing",
    )
    parser.add_argument("--trace", action="store_true", help="only print a timeline of one order's API requests")
    parser.add_argument(
        "--round-trips",
        nargs="*",
        choices=round_trips.SCENARIOS,
        metavar="SCENARIO",
        help=f"only count sequential round trips: {', '.join(round_trips.SCENARIOS)} (all)",
    )
    parser.add_argument("--runs", type=int, default=20, help="rounds of one order at a time (20)")
    parser.add_argument("--batch", type=_counts, default=[10, 200], help="sizes of batches, or 0 for none (10,200)")
    parser.add_argument("--rounds", type=int, default=3, help="rounds of each batch (3)")
    parser.add_argument("--against", metavar="COMMIT", help="compare with this commit, in as many turns as --rounds")
    parser.add_argument("--plain", action="store_true", help="let the script skip the rename that prevents adoption")
    parser.add_argument("--requests", action="store_true", help="also list the API server's and Keystone's requests")
    parser.add_argument("--instance", default="bench", metavar="NAME", help="the instance of the local stack (bench)")
    parser.add_argument("--save", action="store_true", help=f"write the numbers to {RESULTS.name}/KIND.json")
    parser.add_argument("--down", action="store_true", help="take the instance down afterwards")
    args = parser.parse_args()
    if min(args.runs, args.rounds) < 1:
        parser.error("--runs and --rounds must be at least 1")
    try:
        if args.round_trips is not None:
            scenarios = args.round_trips or list(round_trips.SCENARIOS)
            print(asyncio.run(round_trips.count(args.instance, scenarios, args.rounds, args.against, args.trace)))
            return 0
        if args.against or args.trace:
            print(asyncio.run(traced(args) if args.trace else measure_against(args)))
            return 0
        found = asyncio.run(measure(args))
    except (PartError, Unexpected, subprocess.CalledProcessError) as error:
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
        print(f"\nKeystone's requests per order:\n{details(found, 'keystone', WAYS)}")
    load = f"load {found['load_before'][0]:.1f} before, {found['load_after'][0]:.1f} after"
    print(f"\n{found['machine']['cores']} cores, {load}; the first rounds warm up and are not in the medians.")
    if args.save:
        RESULTS.mkdir(exist_ok=True)
        (RESULTS / f"{args.kind}.json").write_text(json.dumps(found, indent=1) + "\n")
    return 0 if all(row.kept for row in table) else 2


if __name__ == "__main__":
    sys.exit(main())
