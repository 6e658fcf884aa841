"""Runs the static checks and the phases of `tests/phases.py`, one after another.

A phase's stacks start empty and are stopped when it ends. A failed wait takes minutes, so a phase on clusters stops at
its second failure, and a failed phase ends the run. Only `make test-rest` repeats a test: a phase's single failure,
once. The summary names that test.
"""

from __future__ import annotations

import argparse
import asyncio
import fcntl
import os
import sys
import time
import xml.etree.ElementTree as ElementTree
from collections.abc import Awaitable, Callable, Sequence
from contextlib import nullcontext, suppress
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path

import psutil
import pytest

from deploy.local import preflight, stack
from deploy.local.files import alone
from deploy.local.part import PartError
from deploy.local.processes import GO_RUNTIME
from deploy.local.show import shown
from tests import ROOT
from tests.phases import INSTANCES, PHASES, QUICK, TIERS, Phase
from tests.support.stack.leaks import LeakError
from tests.support.stack.session import shared_stack

BIN = Path(sys.executable).parent
CACHE = Path(".pytest_cache")
CLEANUP = " (cleanup)"
MOST_FAILURES = 10
MOST_FAILURES_ON_CLUSTERS = 2

CHECKS = {
    "lint": (BIN / "ruff", "check", "--quiet", "."),
    "format": (BIN / "ruff", "format", "--check", "--quiet", "."),
    "imports": (BIN / "lint-imports",),
    "types": (sys.executable, "-m", "mypy", "--no-error-summary"),
}


@dataclass
class Results:
    """Test ids by outcome. A phase or check that broke down counts as one failed test."""

    passed: list[str] = field(default_factory=list)
    failed: list[str] = field(default_factory=list)
    skipped: list[str] = field(default_factory=list)
    repeated: list[str] = field(default_factory=list)
    limits: list[str] = field(default_factory=list)

    def add(self, other: Results) -> None:
        for name, ids in vars(self).items():
            ids.extend(getattr(other, name))


def read_report(report: Path, exit_code: int, phase: str) -> Results:
    """A test that failed and then failed its cleanup is listed twice, as pytest counts it twice."""
    results = Results()
    for case in ElementTree.parse(report).iter("testcase") if report.exists() else ():
        test = f"{case.get('classname', '').replace('.', '/')}.py::{case.get('name')}"
        if any(error.get("message", "").startswith("failed on teardown") for error in case.iter("error")):
            results.failed.append(test + CLEANUP)
        elif case.find("failure") is not None or case.find("error") is not None:
            results.failed.append(test)
        elif case.find("skipped[@type='pytest.xfail']") is not None:
            results.limits.append(test)
        elif case.find("skipped") is not None:
            results.skipped.append(test)
        else:
            results.passed.append(test)
    if exit_code and not results.failed:
        results.failed.append(f"phase {phase}: pytest ended with {exit_code}")
    return results


def pytest_arguments(phase: Phase) -> list[str]:
    paths = dict.fromkeys(f"tests/{path.partition('::')[0]}" for path in phase.paths)
    arguments = [*paths, f"--phase={phase.name}", "--durations=10"]
    if phase.splits_files:
        arguments += ["--dist=load", "--maxschedchunk=1"]
    else:
        arguments += ["--dist=loadfile", "--no-loadscope-reorder"]
    return [*arguments, *phase.options]


async def run_pytest(phase: Phase, *arguments: str) -> tuple[Results, int]:
    """Returns the results and pytest's exit code."""
    report = CACHE / phase.name / "report.xml"
    report.unlink(missing_ok=True)
    try:
        async with shared_stack(phase.instance) if phase.shares_stack else nullcontext():
            variables = {**os.environ, "C5C3_STACK_TEST_INSTANCE": phase.instance}
            if not phase.clusters:
                # Limits the threads of the Temporal servers. A phase on clusters may build programs on all cores.
                variables = GO_RUNTIME | variables
            process = await asyncio.create_subprocess_exec(
                sys.executable, "-m", "pytest", *pytest_arguments(phase), *arguments,
                "-o", f"cache_dir={report.parent}", f"--junitxml={report}",
                env=variables,
            )  # fmt: skip
            try:
                exit_code = await process.wait()
            finally:
                await process.wait()  # after Ctrl-C, pytest still cleans up
    finally:
        await asyncio.gather(*(stack.down(name) for name in instances(phase.instance)))
    return read_report(report, exit_code, phase.name), exit_code


async def run_phase(phase: Phase, *, keep_going: bool) -> Results:
    if is_running(phase):
        print("waiting until another run has finished this phase", flush=True)
    async with alone(lock_of(phase)):
        return await run_tests(phase, keep_going=keep_going)


async def run_tests(phase: Phase, *, keep_going: bool) -> Results:
    await asyncio.gather(*(stack.down(name, forget=True) for name in instances(phase.instance)))
    arguments = [f"--numprocesses={phase.processes if phase.processes > 1 else 0}"]
    if not keep_going:
        arguments.append(f"--maxfail={MOST_FAILURES_ON_CLUSTERS if phase.clusters else MOST_FAILURES}")
    first, exit_code = await run_pytest(phase, *arguments)
    # With more failures or another exit code, pytest may have left tests out.
    is_single_failure = len(first.failed) == 1 and exit_code == pytest.ExitCode.TESTS_FAILED
    if not (is_single_failure and phase.repeats):
        return first
    if first.failed[0].endswith(CLEANUP):
        return first  # an earlier test may have caused it, as with a leaked secret, so this test would pass alone
    print(f"\n== {phase.name}: the failed test runs once more", flush=True)
    second, _ = await run_pytest(phase, "--numprocesses=0", "--last-failed", "--last-failed-no-failures=none")
    return after_repeating(first, second)


def after_repeating(first: Results, second: Results) -> Results:
    """A test that failed at first counts as passed only if the second run has passed that very test."""
    mended = [test for test in first.failed if test in second.passed]
    failed = [test for test in dict.fromkeys(first.failed + second.failed) if test not in mended]
    return Results(first.passed + mended, failed, first.skipped, repeated=mended, limits=first.limits)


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


def instances(prefix: str) -> list[str]:
    return sorted(folder.name for folder in (stack.home() / "instances").glob(f"{prefix}*"))


def lock_of(phase: Phase) -> Path:
    """A run holds this lock during the phase, because all checkouts of a user have the same instances."""
    return stack.home() / "instances" / f".{phase.instance}.lock"


def is_running(phase: Phase) -> bool:
    if not lock_of(phase).exists():
        return False
    with lock_of(phase).open() as file:
        try:
            fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
        except BlockingIOError:
            return True
    return False


async def clear_earlier_runs() -> None:
    """Stops the stacks of runs that were killed before they could."""
    running = tuple(phase.instance for phase in PHASES.values() if is_running(phase))
    for name in instances(INSTANCES):
        if not name.startswith(running):
            await stack.down(name)
    for name in instances("tests-"):
        pid = name.removeprefix("tests-")
        if pid.isdecimal() and not psutil.pid_exists(int(pid)):
            await stack.down(name, forget=True)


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


async def run_phases(phases: Sequence[Phase], *, checks: bool, keep_going: bool) -> Results:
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
        work[phase.name] = partial(run_phase, phase, keep_going=keep_going)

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


def duration(seconds: float) -> str:
    minutes, rest = divmod(round(seconds), 60)
    return f"{minutes} min {rest} s"


def summary(results: Results, seconds: float) -> str:
    lines = [f"passed only at the second try: {test}" for test in results.repeated]
    lines += [f"failed: {test}" for test in results.failed]
    counts = f"{len(results.passed)} passed, {len(results.failed)} failed, {len(results.skipped)} skipped"
    if results.limits:
        counts += f", {len(results.limits)} known limits"
    if results.repeated:
        counts += f", {len(results.repeated)} repeated"
    return "\n".join(["", *lines, f"{counts} in {duration(seconds)}"])


def phases_of_kind(kind: str) -> list[Phase]:
    """Returns the quick phases without a cluster, restricted to the kind's folders."""
    folders = {"unit": f"unit/kinds/{kind}", "steps": f"api/steps/{kind}"}
    return [
        replace(PHASES[name], paths=(folder,), processes=2, splits_files=True)
        for name, folder in folders.items()
        if (ROOT / "tests" / folder).is_dir()
    ]


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.run", description=__doc__)
    parser.add_argument("tier", choices=TIERS)
    parser.add_argument("phases", nargs="*", help="run only these phases, without the static checks")
    parser.add_argument("--keep-going", action="store_true", help="run every test, however many fail")
    kinds = sorted(
        file.parent.name for file in ROOT.glob("workflows/*/workflow.py") if file.with_name("kind.py").exists()
    )
    parser.add_argument("--kind", type=str.lower, choices=kinds, help="run only the quick tests of this kind")
    given = parser.parse_args()
    if given.kind and (given.tier != "quick" or given.phases):
        parser.error("KIND works only with `make test`, and without PHASES")
    names = [phase.name for phase in TIERS[given.tier]]
    for name in given.phases:
        if name not in names:
            parser.error(f"this command has no phase {name!r}; choose from {', '.join(names)}")
    phases = [PHASES[name] for name in given.phases] or TIERS[given.tier]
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
        results = asyncio.run(run_phases(phases, checks=checks, keep_going=given.keep_going))
    except KeyboardInterrupt:
        print("\ninterrupted; fetched and built programs stay for the next run", file=sys.stderr)
        return 130
    if phases is QUICK and not results.failed:
        print("\n`make test-rest` has the longer tests.")
    print(summary(results, time.monotonic() - began))
    return 1 if results.failed else 0


if __name__ == "__main__":
    sys.exit(main())
