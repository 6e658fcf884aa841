"""`make test`: lint, format and imports, then types and every test except the long runs, in three parallel groups.

Tests mostly wait, so several processes run each group, each on its own stack. Tests that check the whole run come last.
Arguments go to pytest, as in `make test ARGS="-k teardown"`, or `ARGS="-n 1"` for one process per group. A run first
deletes the stacks of earlier runs; built programs stay. With --again a failed test is run once more, and counts as
failed only if it fails again, because a real API server may stall for a minute on two shared cores.
"""

from __future__ import annotations

import asyncio
import os
import sys
import time
import xml.etree.ElementTree as ElementTree
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

import psutil

from deploy.local import stack
from deploy.local.part import PartError
from deploy.local.processes import GO_RUNTIME
from deploy.local.show import shown
from tests import check
from tests.e2e.fixtures import instances

CACHE = Path(".pytest_cache")
WITHOUT_A_CLUSTER, ON_THE_STACK = "without a cluster", "on the stack"
STACKS = 4 if psutil.virtual_memory().total > 20 * 1024**3 else 3
"""Each whole stack takes about 2.5 GB."""
GROUPS = {
    WITHOUT_A_CLUSTER: ("-m", "not prove and not real and not api and not last", "-n", "2", "--dist", "loadfile"),
    "on API servers": ("-m", "api and not prove and not real and not last", "-n", "2", "--dist", "loadfile"),
    ON_THE_STACK: ("-m", "real and not prove and not last", "-n", str(STACKS), "--dist", "loadfile"),
}
LAST = {"looking back": ("-m", "last")}
WHOLE = "TESTS_WHOLE"
"""Set by this program alone: without it, tests that look back at the whole run are skipped."""
_ONLY_FAILED = ("--last-failed", "--last-failed-no-failures=none")
NO_TESTS = 5  # pytest's exit code where a group has nothing that was asked for


@dataclass(frozen=True)
class Ran:
    """How a group ended."""

    code: int
    passed: int = 0
    failed: int = 0
    skipped: int = 0


async def run(group: str, arguments: list[str]) -> Ran:
    """Runs one group; its output is printed when it has ended."""
    folder = CACHE / group.replace(" ", "-")
    folder.mkdir(parents=True, exist_ok=True)
    report = folder / "report.xml"
    report.unlink(missing_ok=True)
    # For the Temporal servers of the flow tests. The other groups may have to build programs, which needs all cores.
    variables = {**(GO_RUNTIME if group == WITHOUT_A_CLUSTER else {}), **os.environ, WHOLE: "1"}
    began = time.monotonic()
    process = await asyncio.create_subprocess_exec(
        sys.executable, "-m", "pytest", *(GROUPS | LAST)[group], "-o", f"cache_dir={folder}", f"--junitxml={report}",
        "--durations=8", *arguments,
        stdout=asyncio.subprocess.PIPE, stderr=asyncio.subprocess.STDOUT, env=variables,
    )  # fmt: skip
    output, _ = await process.communicate()
    if group == ON_THE_STACK:  # an idle stack takes its share of the machine all the same
        await asyncio.gather(*(stack.down(name) for name in instances()))
    print(f"\n== {group}: {time.monotonic() - began:.0f} s\n{output.decode(errors='replace')}", flush=True)
    return _read(process.returncode or 0, report)


def _read(code: int, report: Path) -> Ran:
    if not report.exists():
        return Ran(0 if code == NO_TESTS else code, failed=0 if code == NO_TESTS else 1)
    suite = ElementTree.parse(report).getroot().find("testsuite")
    if suite is None:
        return Ran(code)
    total, skipped = int(suite.get("tests", 0)), int(suite.get("skipped", 0))
    failed = int(suite.get("failures", 0)) + int(suite.get("errors", 0))
    return Ran(0 if code == NO_TESTS else code, max(0, total - skipped - failed), failed, skipped)


async def _forget_earlier() -> None:
    """Forgets the instance that the tests share, and those of runs that were killed before they could."""
    for left in (stack.home() / "instances").glob("tests-*"):
        pid = left.name.removeprefix("tests-")
        if pid.isdecimal() and not psutil.pid_exists(int(pid)):
            await stack.down(left.name, forget=True)
    for name in instances():
        await stack.down(name, forget=True)


async def _provide_programs() -> None:
    """Beside running tests a build gets a small share of the processor, while the stacks that wait for it stay idle."""
    with shown() as progress:
        await stack.provide_programs(progress)


async def _compile() -> None:
    """Collects the tests before the first run, or each process would compile all modules. The groups report errors."""
    if not CACHE.exists():
        command = (sys.executable, "-m", "pytest", "--collect-only")
        await (await asyncio.create_subprocess_exec(*command, stdout=asyncio.subprocess.DEVNULL)).wait()


async def _all(arguments: list[str], *, again: bool) -> int:
    await _forget_earlier()
    types = asyncio.create_task(asyncio.to_thread(check.run, "types"))
    if not arguments:
        await asyncio.gather(_provide_programs(), _compile())
    ran = dict(zip(GROUPS, await asyncio.gather(*(run(group, arguments) for group in GROUPS)), strict=True))
    if again:
        for group, first in ran.items():
            if first.code:
                print(f"\n{first.failed} failed {group}; once more, only what failed:", flush=True)
                second = await run(group, [*_ONLY_FAILED, *arguments])
                mended = max(0, first.failed - second.failed)
                ran[group] = Ran(second.code, first.passed + mended, second.failed, first.skipped)
    if not arguments:
        ran |= {group: await run(group, arguments) for group in LAST}
    passed, failed, skipped = (
        sum(getattr(each, what) for each in ran.values()) for what in ("passed", "failed", "skipped")
    )
    untyped = await types
    print(f"\n{passed} passed, {failed} failed, {skipped} skipped")
    return 1 if untyped or failed or any(each.code for each in ran.values()) else 0


def main() -> int:
    arguments = sys.argv[1:]
    again = "--again" in arguments
    if check.run("lint", "format", "imports"):
        return 1
    if sys.platform == "linux":
        # Inherited by all servers: a process that wakes up does not interrupt another, which saves context switches.
        with suppress(OSError):
            os.sched_setscheduler(0, os.SCHED_BATCH, os.sched_param(0))
    try:
        return asyncio.run(_all([each for each in arguments if each != "--again"], again=again))
    except PartError as error:
        print(f"error: {error}", file=sys.stderr)
        return 1
    except KeyboardInterrupt:
        print("\ninterrupted; fetched and built programs stay for the next run", file=sys.stderr)
        return 130


if __name__ == "__main__":
    sys.exit(main())
