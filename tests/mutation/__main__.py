"""Removes one guard or operand at a time, and lists the removals that no quick test notices."""

import argparse
import hashlib
import multiprocessing
import sys
from collections import Counter
from pathlib import Path

import pytest

from tests import ROOT
from tests.mutation.mutants import Mutant, find
from tests.mutation.runner import Results, Runner

_STEPS = (f"activities/{layer}" for layer in ("api", "delivery", "engine", "keystone", "mariadb", "revoke"))
_TOO_LONG = (
    "--ignore=tests/unit/stories/test_year.py",
    "--deselect=tests/unit/stories/test_ownership.py::test_more_random_stories_keep_the_invariants",
    "--deselect=tests/unit/kinds/keystoneapplicationcredential/test_generations.py::test_more_random_events",
)
UNIT_TESTS = ("workflows", *_STEPS, "kinds", "stories")
SUITES = (
    ("-m", "not prove", *_TOO_LONG, *(f"tests/unit/{path}" for path in UNIT_TESTS)),
    ("--phase=steps", "--in-memory", "tests/api/steps"),
)
OPTIONS = ("-qq", "--timeout=0", "--tb=native", "--assert=plain", "--capture=sys", "-p", "no:cacheprovider")


def run_suite(suite: tuple[str, ...], mutants: list[Mutant], log: Path, budget: float) -> None:
    with log.with_suffix(".out").open("a") as sys.stdout:
        code = pytest.main([*OPTIONS, *suite], plugins=[Runner(mutants, Results(log), budget)])
    sys.exit(code)


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m tests.mutation", description=__doc__)
    parser.add_argument("files", nargs="+", help="the modules to mutate, relative to the repository")
    parser.add_argument("--budget", type=float, default=10, help="seconds of tests for each mutant in each phase")
    parser.add_argument("-k", default="", help="use only the tests that match this pytest expression")
    options = parser.parse_args()

    mutants = [mutant for file in options.files for mutant in find(file)]
    digest = hashlib.sha256(b"".join((ROOT / file).read_bytes() for file in options.files)).hexdigest()
    log = ROOT / "build" / "mutants" / f"{digest[:12]}.jsonl"
    log.parent.mkdir(parents=True, exist_ok=True)
    print(f"Testing {len(mutants)} mutants, which takes minutes. Progress: {log.with_suffix('.out')}", flush=True)
    for suite in SUITES:
        arguments = ((*suite, "-k", options.k), mutants, log, options.budget)
        process = multiprocessing.get_context("fork").Process(target=run_suite, args=arguments)
        process.start()
        process.join()
        if process.exitcode not in (pytest.ExitCode.OK, pytest.ExitCode.NO_TESTS_COLLECTED):
            sys.exit(f"error: pytest failed, see {log.with_suffix('.out')}")

    results = Results(log)
    for test in sorted(results.failing):
        print(f"not used, because it does not pass without a mutant: {test}")
    outcomes = {mutant: results.outcome(mutant.name) for mutant in mutants}
    for mutant, outcome in outcomes.items():
        if outcome != "killed":
            print(f"{mutant.path}:{mutant.span[0]}: {outcome}: {mutant.change}")
    print(", ".join(f"{outcome}: {count}" for outcome, count in Counter(outcomes.values()).most_common()))


if __name__ == "__main__":
    main()
