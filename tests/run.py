"""`make check`, `make test` and `make test-all`: the static checks, then phases of tests, one after another.

A phase runs at most three pytest processes. Its stacks start empty and are stopped when it ends, so the machine never
carries more than three. Only the phases beyond `make test` repeat a failed test, once, and each such test is named.
"""

from __future__ import annotations

import argparse
import asyncio
import os
import sys
import time
import xml.etree.ElementTree as ElementTree
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

import psutil

from deploy.local import stack
from deploy.local.part import PartError
from deploy.local.processes import GO_RUNTIME
from deploy.local.show import shown

BIN = Path(sys.executable).parent
CACHE = Path(".pytest_cache")
INSTANCES = "phase-"
"""The prefix of the phases' stacks. Their folders stay until the next run, for the logs."""

CHECKS = {
    "lint": (BIN / "ruff", "check", "--quiet", "."),
    "format": (BIN / "ruff", "format", "--check", "--quiet", "."),
    "imports": (BIN / "lint-imports",),
    "types": (sys.executable, "-m", "mypy", "--no-error-summary"),
}


@dataclass(frozen=True)
class Phase:
    """One run of pytest. On clusters, each process has a stack of its own."""

    name: str
    folders: tuple[str, ...]
    processes: int
    clusters: bool = True
    repeats: bool = False

    @property
    def instance(self) -> str:
        return INSTANCES + self.name


CORE_STEPS = ("gates", "claims", "paused", "users", "assignments", "credentials")
PURE = Phase("pure", ("unit/workflows", "unit/kinds", "unit/docs"), processes=1, clusters=False)
QUICK = (
    Phase("no-cluster", ("unit", "temporal"), processes=2, clusters=False),
    Phase("admission-and-steps", ("api/admission", *(f"api/steps/test_{name}.py" for name in CORE_STEPS)), processes=1),
    Phase("life-cycles", ("e2e/lifecycle",), processes=1),
)
REST = (
    Phase("api", ("api",), processes=3, repeats=True),
    Phase("whole-stack", ("e2e",), processes=2, repeats=True),
    Phase("outages", ("e2e/bare", "e2e/outages"), processes=3, repeats=True),
    Phase("chaos", ("e2e/chaos",), processes=1),
    Phase("audit", ("e2e/audit",), processes=1),
)
TIERS = {"check": (PURE,), "quick": QUICK, "rest": REST, "all": (*QUICK, *REST)}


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


def selection(phase: Phase) -> list[str]:
    """The phase's folders, without the subfolders that have a phase of their own."""
    others = [folder for other in (*QUICK, *REST) for folder in other.folders]
    inner = [folder for folder in others if folder.startswith(tuple(f"{outer}/" for outer in phase.folders))]
    return [*(f"tests/{folder}" for folder in phase.folders), *(f"--ignore=tests/{folder}" for folder in inner)]


def read_report(report: Path, exit_code: int, phase: str) -> Results:
    results = Results()
    for case in ElementTree.parse(report).iter("testcase") if report.exists() else ():
        test = f"{case.get('classname', '').replace('.', '/')}.py::{case.get('name')}"
        if case.find("failure") is not None or case.find("error") is not None:
            results.failed.append(test)
        elif case.find("skipped[@type='pytest.xfail']") is not None:
            results.limits.append(test)
        elif case.find("skipped") is not None:
            results.skipped.append(test)
        else:
            results.passed.append(test)
    results.failed = list(dict.fromkeys(results.failed))  # a test and its cleanup may both fail
    if exit_code and not results.failed:
        results.failed.append(f"phase {phase}: pytest ended with {exit_code}")
    return results


async def run_pytest(phase: Phase, *arguments: str) -> Results:
    report = CACHE / phase.name / "report.xml"
    report.unlink(missing_ok=True)
    # Limits the threads of the Temporal servers. A phase on clusters may build programs, which needs all cores.
    variables = {**({} if phase.clusters else GO_RUNTIME), **os.environ, "C5C3_STACK_TEST_INSTANCE": phase.instance}
    process = await asyncio.create_subprocess_exec(
        sys.executable, "-m", "pytest", *selection(phase), "-m", "not prove", *arguments,
        "-o", f"cache_dir={report.parent}", f"--junitxml={report}",
        env=variables,
    )  # fmt: skip
    try:
        return read_report(report, await process.wait(), phase.name)
    finally:
        await process.wait()
        await asyncio.gather(*(stack.down(name) for name in instances(phase.instance)))


async def run_phase(phase: Phase) -> Results:
    await asyncio.gather(*(stack.down(name, forget=True) for name in instances(phase.instance)))
    if phase.processes > 1:
        first = await run_pytest(phase, "-n", str(phase.processes), "--dist", "loadfile", "--no-loadscope-reorder")
    else:
        first = await run_pytest(phase, "-v", "--no-header")  # a line for each file
    if not (first.failed and phase.repeats):
        return first
    print(f"\n== {phase.name}: the {len(first.failed)} failed tests run once more", flush=True)
    second = await run_pytest(phase, "--last-failed", "--last-failed-no-failures=none")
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


async def clear_earlier_runs() -> None:
    """Stops the stacks of runs that were killed before they could."""
    for name in instances(INSTANCES):
        await stack.down(name)
    for name in instances("tests-"):
        pid = name.removeprefix("tests-")
        if pid.isdecimal() and not psutil.pid_exists(int(pid)):
            await stack.down(name, forget=True)


async def run_tier(tier: str) -> Results:
    results, phases = Results(), TIERS[tier]
    if tier != "rest":
        print("== static checks", flush=True)
        for checked in await asyncio.gather(*map(run_check, CHECKS)):
            results.add(checked)
        if results.failed:
            return results
    if any(phase.clusters for phase in phases):
        await clear_earlier_runs()
        with shown() as progress:
            await stack.provide_programs(progress)
        print(
            f"\nEach phase starts and stops its own servers. Logs of whole stacks stay in {stack.home() / 'instances'}."
        )
    for number, phase in enumerate(phases, 1):
        print(f"\n== phase {number} of {len(phases)}: {phase.name}", flush=True)
        results.add(await run_phase(phase))
    return results


def summary(results: Results, seconds: float) -> str:
    lines = [f"passed only at the second try: {test}" for test in results.repeated]
    lines += [f"failed: {test}" for test in results.failed]
    counts = f"{len(results.passed)} passed, {len(results.failed)} failed, {len(results.skipped)} skipped"
    if results.limits:
        counts += f", {len(results.limits)} known limits"
    if results.repeated:
        counts += f", {len(results.repeated)} repeated"
    minutes, rest = divmod(round(seconds), 60)
    return "\n".join(["", *lines, f"{counts} in {minutes} min {rest} s"])


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.run", description=__doc__)
    parser.add_argument("tier", choices=TIERS)
    tier = parser.parse_args().tier
    if sys.platform == "linux":
        # Inherited by all servers: a process that wakes up does not interrupt another, which saves context switches.
        with suppress(OSError):
            os.sched_setscheduler(0, os.SCHED_BATCH, os.sched_param(0))
    began = time.monotonic()
    try:
        results = asyncio.run(run_tier(tier))
    except PartError as error:
        print(f"error: {error}", file=sys.stderr)
        return 1
    except KeyboardInterrupt:
        print("\ninterrupted; fetched and built programs stay for the next run", file=sys.stderr)
        return 130
    if tier == "quick":
        print("\n`make test-rest` has the longer tests.")
    print(summary(results, time.monotonic() - began))
    return 1 if results.failed else 0


if __name__ == "__main__":
    sys.exit(main())
