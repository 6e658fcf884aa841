"""Runs the static checks and the phases of `tests/phases.py`, one after another. A failed phase ends the run.

`make prove` skips the tests that have already passed on the same code. Every other command runs all of its tests.
"""

import argparse
import asyncio
import os
import sys
import time
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from pathlib import Path

from deploy.local import preflight, stack
from deploy.local.files import alone
from deploy.local.part import PartError
from deploy.local.show import shown
from tests import ROOT
from tests.phases import PHASES, PROVE, QUICK, TIERS, Phase
from tests.proof import Proof
from tests.results import Results, duration, summary
from tests.run_phase import clear_earlier_runs, read_proofs, run_phase
from tests.support.stack.leaks import LeakError

BIN = Path(sys.executable).parent
MOST_NAMED = 10
"""The number of unproven tests that are named for each phase."""

CHECKS = {
    "lint": (BIN / "ruff", "check", "--quiet", "."),
    "format": (BIN / "ruff", "format", "--check", "--quiet", "."),
    "imports": (BIN / "lint-imports",),
    "types": (sys.executable, "-m", "mypy", "--no-error-summary"),
}


async def run_check(name: str) -> Results:
    """A check's output is shown only if it fails."""
    process = await asyncio.create_subprocess_exec(
        *CHECKS[name], stdout=asyncio.subprocess.PIPE, stderr=asyncio.subprocess.STDOUT
    )
    output, _ = await process.communicate()
    print(f"{name}: {'FAILED' if process.returncode else 'ok'}", flush=True)
    if not process.returncode:
        return Results()
    print(output.decode(errors="replace"), flush=True)
    return Results(failed=[f"check {name}"])


async def run_checks() -> Results:
    results = Results()
    for checked in await asyncio.gather(*map(run_check, CHECKS)):
        results.add(checked)
    return results


async def check_machine() -> Results:
    with shown() as progress:
        await preflight.run(progress)
    return Results()


async def provide_programs() -> Results:
    await clear_earlier_runs()
    with shown() as progress:
        await stack.provide_programs(progress)
    print(f"Each phase starts and stops its own servers. Logs of whole stacks stay in {stack.home() / 'instances'}.")
    return Results()


async def run_phases(
    phases: Sequence[Phase], *, checks: bool, keep_going: bool, proofs: Mapping[str, Proof] | None = None
) -> Results:
    """Prints the time of each phase when it ends, and all times once more at the end."""
    work: dict[str, Callable[[], Awaitable[Results]]] = {}
    needs_stack = any(phase.clusters for phase in phases)
    if needs_stack:
        work["preflight"] = check_machine
    if checks:
        work["checks"] = run_checks
    if needs_stack:
        work["programs"] = provide_programs
    for phase in phases:
        work[phase.name] = partial(run_phase, phase, keep_going=keep_going, proof=(proofs or {}).get(phase.name))

    results, times = Results(), dict.fromkeys(work, "not run")
    for number, (name, run) in enumerate(work.items(), 1):
        print(f"\n== {name} ({number} of {len(work)})", flush=True)
        began = time.monotonic()
        try:
            results.add(await run())
        except (PartError, LeakError) as error:
            results.failed.append(f"phase {name}: {error}")
        times[name] = duration(time.monotonic() - began)
        print(f"== {name} took {times[name]}", flush=True)
        if results.failed and not keep_going:
            break
    print("", *(f"{name:<20}{took:>12}" for name, took in times.items()), sep="\n")
    return results


async def prove(selected: Sequence[Phase], *, keep_going: bool, again: bool) -> Results:
    """Runs the unproven tests of the selected phases, and prints what is left in all phases, even after Ctrl-C."""
    proofs = await read_proofs(PROVE)
    for phase in selected if again else ():
        async with alone(phase.file("lock")):
            proofs[phase.name].forget()
    try:
        results = await run_phases(selected, checks=False, keep_going=keep_going, proofs=proofs)
        proofs = await read_proofs(PROVE)  # someone may have added a test during the run
    finally:
        lines = [line for name, proof in proofs.items() for line in describe_unproven(name, proof)]
        print("\nUnproven on this code:" if lines else "\nAll phases are proven on this code.", *lines, sep="\n")
    results.unproven = [test for phase in selected for test in proofs[phase.name].unproven()]
    return results


def describe_unproven(name: str, proof: Proof) -> list[str]:
    if not (tests := proof.unproven()):
        return []
    line = f"{name:<20}{len(tests)} of {len(proof)} tests"
    if pending := proof.pending():
        line += f", of which {len(pending)} have passed and wait for the next run to check them"
    is_short = len(tests) <= MOST_NAMED and len(tests) < len(proof)
    return [line, *(f"  {test}" for test in tests if is_short)]


def phases_of_kind(kind: str) -> list[Phase]:
    """Returns the phases without a cluster, restricted to the kind's folders."""
    folders = {"kind": f"unit/kinds/{kind}", "steps": f"api/steps/{kind}"}
    return [
        replace(PHASES[name], paths=(folder,), processes=2, splits_files=True)
        for name, folder in folders.items()
        if (ROOT / "tests" / folder).is_dir()
    ]


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.run", description=__doc__)
    parser.add_argument("tier", choices=TIERS)
    parser.add_argument("phases", nargs="*", help="run only these phases, or all `outages`, without the static checks")
    parser.add_argument("--keep-going", action="store_true", help="run every test, however many fail")
    parser.add_argument("--again", action="store_true", help="forget what these phases of `make prove` have proven")
    kinds = sorted(file.parent.name for file in ROOT.glob("activities/kinds/*/kind.py"))
    parser.add_argument("--kind", type=str.lower, choices=kinds, help="run only this kind's tests that need no server")
    given = parser.parse_args()
    if given.kind and (given.tier != "quick" or given.phases):
        parser.error("KIND works only with `make test`, and without PHASES")
    tier, chosen = TIERS[given.tier], []
    for name in given.phases:
        if not (named := [phase for phase in tier if name in (phase.name, phase.name.partition("-")[0])]):
            parser.error(f"this command has no phase {name!r}; choose from {', '.join(phase.name for phase in tier)}")
        chosen += named
    phases = list(dict.fromkeys(chosen)) or tier
    checks = given.tier in ("check", "quick", "all") and not given.phases
    if given.kind:
        phases, checks = phases_of_kind(given.kind), False
        if not phases:
            parser.error(f"tests/unit/kinds/{given.kind} does not exist")
    if sys.platform == "linux":
        # Inherited by all servers: a process that wakes up does not interrupt another, which saves context switches.
        with suppress(OSError):
            os.sched_setscheduler(0, os.SCHED_BATCH, os.sched_param(0))
    began = time.monotonic()
    try:
        if tier is PROVE:
            results = asyncio.run(prove(phases, keep_going=given.keep_going, again=given.again))
        else:
            results = asyncio.run(run_phases(phases, checks=checks, keep_going=given.keep_going))
    except KeyboardInterrupt:
        advice = "Run the same command to resume" if tier is PROVE else "The next run reuses the downloaded binaries"
        print(f"\nInterrupted. {advice}.", file=sys.stderr)
        return 130
    except PartError as error:
        print(f"error: {error}", file=sys.stderr)
        return 1
    if phases is QUICK and not results.failed:
        print("\n`make test-rest` has the longer tests.")
    print(summary(results, time.monotonic() - began))
    return 1 if results.failed or results.unproven else 0


if __name__ == "__main__":
    sys.exit(main())
