"""`python -m tests.bench.postgresql`: teams on Temporal's development server, and on two real servers with PostgreSQL.

One stack's worker and watcher use both in turns, so that nothing else differs.
"""

import argparse
import asyncio
import os
import statistics
from unittest import mock

from deploy.local import stack
from deploy.local.parts import temporal
from tests.bench import history
from tests.bench.__main__ import up
from tests.bench.against import PROGRAMS
from tests.bench.rounds import PHASES, WARM_UP, Bench, say
from tests.bench.table import Row, printed
from tests.bench.teams import TeamDesk

INSTANCES = ("bench-development", "bench-postgresql")


async def take_turn(bench, address, teams):
    await asyncio.gather(*(stack.stop_part(bench.here, program) for program in PROGRAMS))
    with mock.patch.dict(os.environ, C5C3_STACK_TEMPORAL=address):
        await asyncio.gather(*(stack.start_part(bench.here, program) for program in PROGRAMS))
    for _ in range(WARM_UP):
        await bench.round(1, order=True)
    return await bench.round(teams, order=True)


async def compare(teams, rounds):
    here = await up("team", INSTANCES[0])
    stack.open_stack(INSTANCES[1], clustered=True)
    servers = {"development": here, "PostgreSQL": await stack.up(INSTANCES[1], ["temporal"])}
    results = {name: [] for name in servers}
    async with TeamDesk(here) as desk:
        bench = Bench(here, desk, await history.connect(here))
        for number in range(rounds):
            for name in reversed(servers) if number % 2 else servers:
                phases = await take_turn(bench, temporal.address(servers[name]), teams)
                say(f"{name}: " + ", ".join(f"{phase} {took}" for phase, took in phases.items()))
                results[name].append(phases)

    rows = []
    for phase in PHASES:
        medians = [statistics.median(phases[phase].seconds for phases in results[name]) for name in servers]
        rows.append(Row.seconds(f"{teams} teams {phase}, median of {rounds}", *medians))
    print(printed(rows, columns=tuple(servers)))


async def main(teams, rounds):
    try:
        await compare(teams, rounds)
    finally:
        await asyncio.gather(*(stack.down(instance, forget=True) for instance in INSTANCES))


if __name__ == "__main__":
    parser = argparse.ArgumentParser(prog="python -m tests.bench.postgresql", description=__doc__)
    parser.add_argument("--teams", type=int, default=20, help="at once (20)")
    parser.add_argument("--rounds", type=int, default=3, help="on each server (3)")
    asyncio.run(main(**vars(parser.parse_args())))
