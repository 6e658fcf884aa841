"""Runs one phase of `tests/phases.py`. Its stacks start empty, and are stopped when it ends.

A failed wait takes minutes, so a phase on clusters stops at its second failure. Only `make test-rest` repeats a test: a
phase's single failure, once.
"""

import asyncio
import fcntl
import json
import os
import sys
import tempfile
from collections.abc import Sequence
from contextlib import nullcontext, suppress
from pathlib import Path

import psutil
import pytest

from deploy.local import stack
from deploy.local.files import alone
from deploy.local.part import PartError
from deploy.local.processes import GO_RUNTIME
from tests.phases import PHASES, Phase
from tests.proof import Collected, Proof
from tests.results import CLEANUP, Results, after_repeating, read_report
from tests.support.stack.leaks import LeakError
from tests.support.stack.session import search_if_interrupted, shared_stack

CACHE = Path(".pytest_cache")
MOST_FAILURES = 10
MOST_FAILURES_ON_CLUSTERS = 2
_MARK = "C5C3_STACK_PHASE_LOCK"
"""Identifies a phase's pytest and all that it starts, except the parts of stacks, which inherit no variables."""


async def run_phase(phase: Phase, *, keep_going: bool, proof: Proof | None = None) -> Results:
    """Runs all tests of the phase, or those that `proof` does not have yet."""
    if is_running(phase):
        print("waiting until another run has finished this phase", flush=True)
    async with alone(phase.file("lock")):
        await stop_leftovers(phase)
        if proof is None:
            await _forget_stacks(phase)
            return await _run_tests(phase, keep_going=keep_going)
        if proof.pending():
            print("checking the results of the interrupted run", flush=True)
            for failure in await _confirm(phase, proof):
                print(f"the tests of the interrupted run are repeated, because this failed: {failure}", flush=True)
        left = len(proof.unproven())
        print(f"{len(proof) - left} of {len(proof)} tests have already passed on this code", flush=True)
        if not left:
            return Results()
        options = proof.begin()
        await _forget_stacks(phase)
        try:
            results = await _run_tests(phase, *options, keep_going=keep_going)
        except LeakError:
            proof.discard_pending()
            raise
        if outdated := proof.count_outdated():
            print(f"{outdated} passes do not count, because files were changed during the run", flush=True)
        results.failed += await _confirm(phase, proof)
        return results


async def _forget_stacks(phase: Phase) -> None:
    await asyncio.gather(*(stack.down(name, forget=True) for name in phase.instances()))


async def _confirm(phase: Phase, proof: Proof) -> list[str]:
    """Records the pending passes if the stacks that they ran on pass the audit. Returns the audit's failures."""
    failures = await _audit(phase) if phase.audits and proof.has_pending_on_stacks() else []
    if failures:
        proof.discard_pending()
    else:
        proof.confirm_pending()
    return failures


async def _audit(phase: Phase) -> list[str]:
    searches = await asyncio.gather(*map(search_if_interrupted, phase.instances()), return_exceptions=True)
    if errors := [f"leak search of {phase.name}: {error}" for error in searches if error]:
        return errors
    tests = [f"tests/{path}" for path in phase.audits]
    # The empty -k and -m override PYTEST_ADDOPTS.
    options = (f"--audit={phase.name}", "-k", "", "-m", "")
    results, _ = await _pytest(phase, CACHE / phase.name / "audit", *tests, *options)
    return results.failed


async def _run_tests(phase: Phase, *options: str, keep_going: bool) -> Results:
    arguments = [*options, f"--numprocesses={phase.processes if phase.processes > 1 else 0}"]
    if not keep_going:
        arguments.append(f"--maxfail={MOST_FAILURES_ON_CLUSTERS if phase.clusters else MOST_FAILURES}")
    first, exit_code = await _run_once(phase, *arguments)
    # With more failures or another exit code, pytest may have left tests out.
    is_single_failure = len(first.failed) == 1 and exit_code == pytest.ExitCode.TESTS_FAILED
    if not (is_single_failure and phase.repeats):
        return first
    if first.failed[0].endswith(CLEANUP):
        return first  # an earlier test may have caused it, as with a leaked secret, so this test would pass alone
    print(f"\n== {phase.name}: the failed test runs once more", flush=True)
    second, _ = await _run_once(phase, "--numprocesses=0", "--last-failed", "--last-failed-no-failures=none")
    return after_repeating(first, second)


async def _run_once(phase: Phase, *arguments: str) -> tuple[Results, int]:
    if phase.splits_files:
        distribution = ("--dist=load", "--maxschedchunk=1")
    else:
        distribution = ("--dist=loadfile", "--no-loadscope-reorder")
    selection = (*_paths(phase), f"--phase={phase.name}", "--durations=10", *distribution, *phase.options)
    try:
        async with shared_stack(phase.instance) if phase.shares_stack else nullcontext():
            return await _pytest(phase, CACHE / phase.name, *selection, *arguments)
    finally:
        await asyncio.gather(*map(stack.down, phase.instances()))


def _paths(*phases: Phase) -> list[str]:
    return list(dict.fromkeys(f"tests/{path.partition('::')[0]}" for phase in phases for path in phase.paths))


async def _pytest(phase: Phase, cache: Path, *arguments: str) -> tuple[Results, int]:
    """Returns the results and pytest's exit code."""
    report = cache / "report.xml"
    report.unlink(missing_ok=True)
    variables = {**os.environ, "C5C3_STACK_TEST_INSTANCE": phase.instance, _MARK: str(phase.file("lock"))}
    if not phase.clusters:
        # Limits the threads of the Temporal servers. A phase on clusters may build programs on all cores.
        variables = GO_RUNTIME | variables
    process = await asyncio.create_subprocess_exec(
        sys.executable, "-m", "pytest", *arguments, "-o", f"cache_dir={cache}", f"--junitxml={report}", env=variables
    )
    try:
        exit_code = await process.wait()
    finally:
        await process.wait()  # after Ctrl-C, pytest still cleans up
    return read_report(report, exit_code, phase.name), exit_code


async def read_proofs(phases: Sequence[Phase]) -> dict[str, Proof]:
    """Lists the tests of these phases, and returns the record of each phase."""
    with tempfile.NamedTemporaryFile() as listing:
        process = await asyncio.create_subprocess_exec(
            sys.executable, "-m", "pytest", *_paths(*phases), "--collect-only", "-qqq",
            "-p", "tests.support.recorder", f"--list={listing.name}",
            env=os.environ | {"PYTEST_ADDOPTS": ""},  # a test that the variable deselects is still unproven
            stdout=asyncio.subprocess.PIPE, stderr=asyncio.subprocess.STDOUT,
        )  # fmt: skip
        output, _ = await process.communicate()
        if process.returncode:
            raise PartError(f"pytest cannot collect the tests:\n{output.decode(errors='replace')}")
        collected = [Collected(**fields) for fields in json.load(listing)]
    return {phase.name: Proof(phase, collected) for phase in phases}


def is_running(phase: Phase) -> bool:
    """A run holds a lock during the phase, because all checkouts of a user have the same instances."""
    with suppress(FileNotFoundError), phase.file("lock").open() as file:
        try:
            fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
        except BlockingIOError:
            return True
    return False


async def stop_leftovers(phase: Phase) -> None:
    """Stops the test processes of a killed run, and then its stacks, because a test would restart their parts."""
    for process in psutil.process_iter():
        with suppress(psutil.Error):
            if process.environ().get(_MARK) == str(phase.file("lock")):
                process.kill()
    await asyncio.gather(*map(stack.down, phase.instances()))


async def clear_earlier_runs() -> None:
    """Stops what killed runs have left behind."""
    for phase in PHASES.values():
        if phase.instances() and not is_running(phase):
            await stop_leftovers(phase)
    for folder in (stack.home() / "instances").glob("tests-*"):
        pid = folder.name.removeprefix("tests-")
        if pid.isdecimal() and not psutil.pid_exists(int(pid)):
            await stack.down(folder.name, forget=True)
