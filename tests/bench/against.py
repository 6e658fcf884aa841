"""Compares this checkout with another commit: `make bench ARGS="--against COMMIT"`.

Both run on one stack, in turns, so that a change of the machine's speed affects both. Each turn starts worker and
watcher from its source tree, warms them up, and then measures every batch size. The script takes a turn as well.
"""

import asyncio
import statistics
from collections import defaultdict
from collections.abc import Sequence
from pathlib import Path
from tempfile import TemporaryDirectory

from deploy.local import stack
from deploy.local.part import Stack
from tests.bench import keystone
from tests.bench.rounds import PHASES, WARM_UP, Bench, Took, say
from tests.bench.table import Row
from tests.support import releases
from tests.support.releases import CHECKOUT

PROGRAMS = ("worker", "watcher")

Rounds = dict[int, list[dict[str, Took]]]
"""The rounds of one source tree, by the number of orders in a round."""


async def compare(bench: Bench, commit: str, sizes: Sequence[int], turns: int) -> tuple[Rounds, Rounds, Rounds]:
    """Returns the rounds of the commit, the checkout and the script. `sizes` lists the rounds of one turn."""
    with TemporaryDirectory() as folder:
        other = Path(folder)
        await releases.extract(commit, other)
        rounds: dict[Path, Rounds] = {other: defaultdict(list), CHECKOUT: defaultdict(list)}
        script: Rounds = defaultdict(list)
        try:
            for turn in range(turns):
                for tree in (other, CHECKOUT) if turn % 2 else (CHECKOUT, other):
                    await _take_turn(bench, tree, commit if tree == other else "checkout", sizes, rounds[tree])
                await _measure(bench, "script", sizes, script, order=False)
        finally:
            await switch_to(bench.here, CHECKOUT)
    return rounds[other], rounds[CHECKOUT], script


async def _take_turn(bench: Bench, tree: Path, label: str, sizes: Sequence[int], rounds: Rounds) -> None:
    await switch_to(bench.here, tree)
    for _ in range(WARM_UP):
        await bench.round(1, order=True)
    await _measure(bench, label, sizes, rounds, order=True)


async def _measure(bench: Bench, label: str, sizes: Sequence[int], rounds: Rounds, *, order: bool) -> None:
    for count in sizes:
        phases = await bench.round(count, order=order)
        say(f"{label}, {count}: " + ", ".join(f"{phase} {took}" for phase, took in phases.items()))
        rounds[count].append(phases)


async def switch_to(here: Stack, tree: Path) -> None:
    """The CRDs stay those of the checkout, because an earlier commit's would drop fields of stored objects."""
    await asyncio.gather(*(stack.stop_part(here, program) for program in PROGRAMS))
    await releases.apply_manifests(here, tree, definitions=False)
    with releases.programs_from(tree):
        await asyncio.gather(*(stack.start_part(here, program) for program in PROGRAMS))


def rows(theirs: Rounds, ours: Rounds, script: Rounds) -> list[Row]:
    """The medians of duration, requests, actions and processor time, for each batch size and phase."""
    table = []
    for count in ours:
        for phase in PHASES:
            before = _medians([phases[phase] for phases in theirs[count]], count)
            after = _medians([phases[phase] for phases in ours[count]], count)
            manual = statistics.median(phases[phase].seconds for phases in script[count])
            ratio_before, ratio_after = (round(each["seconds"] / manual, 2) for each in (before, after))
            table += [
                Row.seconds(f"{count} {phase}, median of {len(ours[count])}", before["seconds"], after["seconds"]),
                Row.counted(f"  ratio to the script's {manual:.2f} s", ratio_after, baseline=ratio_before),
                Row.counted("  requests per order", after["requests"], baseline=before["requests"]),
                Row.counted("  Temporal actions per order", after["actions"], baseline=before["actions"]),
                *keystone.rows(*([phases[phase].keystone for phases in tree[count]] for tree in (theirs, ours)), count),
                Row.seconds("  processor time of worker and watcher per order", before["cpu"], after["cpu"]),
            ]
    return table


def _medians(rounds: Sequence[Took], count: int) -> dict[str, float]:
    requests = statistics.median(sum(took.requests.values()) for took in rounds)
    cpu = statistics.median(sum(took.processor[program] for program in PROGRAMS) for took in rounds)
    return {
        "seconds": statistics.median(took.seconds for took in rounds),
        "requests": round(requests / count, 1),
        "actions": round(statistics.median(took.actions for took in rounds) / count, 1),
        "cpu": cpu / count,
    }
