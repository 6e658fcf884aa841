"""Measures the product among growing numbers of Ready orders. Exits with 1 if a limit is missed.

Worker and watcher have their default settings. Processor time without a named part is that of worker, watcher and
Temporal together; `management` is the API server.
"""

import argparse
import asyncio
import os
import sys
import time

from tests.scale.measure import measure
from tests.scale.report import Figure, number, report
from tests.scale.site import installed


async def run(options: argparse.Namespace) -> bool:
    began, results = time.monotonic(), dict[int, list[Figure]]()
    async with installed(options.instance, options.delay, options.failures) as site:
        for size in sorted(set(options.sizes)):
            async for figure in measure(site, size, options.rounds, options.checks):
                print(f"{size}: {figure.what}: {number(figure.value)} {figure.detail}", file=sys.stderr)
                results.setdefault(size, []).append(figure)
    table, kept = report(results)
    print(
        f"\n{table}\n\n{time.monotonic() - began:.0f} s on {os.cpu_count()} cores, load {os.getloadavg()[1]:.1f};"
        f" the simulators answered after {options.delay:g} s and failed {site.simulators.failed} times"
    )
    return kept


def main() -> int:
    parser = argparse.ArgumentParser(
        "python -m tests.scale", description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter
    )
    parser.add_argument("--sizes", type=int, nargs="+", default=[100, 1000, 10_000], help="numbers of orders")
    parser.add_argument("--rounds", type=int, default=3, help="repetitions of new orders and plane edit, for a median")
    parser.add_argument("--checks", type=int, help="end a cold start after this many orders; the rest get no workflow")
    parser.add_argument("--delay", type=float, default=0.05, help="seconds until a simulated controller reacts")
    parser.add_argument("--failures", type=float, default=0.0, help="the share of its reconciliations that fail")
    parser.add_argument("--instance", default="scale", help="the instance of the stack; its data is deleted")
    options = parser.parse_args()
    if min(*options.sizes, options.rounds, options.delay) <= 0 or not 0 <= options.failures < 1:
        parser.error("--sizes, --rounds and --delay must be positive, and --failures at least 0 and below 1")
    return 0 if asyncio.run(run(options)) else 1


if __name__ == "__main__":
    sys.exit(main())
