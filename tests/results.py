"""The results of a run of `tests/run.py`, read from pytest's reports."""

import xml.etree.ElementTree as ElementTree
from dataclasses import dataclass, field
from pathlib import Path

CLEANUP = " (cleanup)"


@dataclass
class Results:
    """Test ids by outcome. A phase or check that broke down counts as one failed test."""

    passed: list[str] = field(default_factory=list)
    failed: list[str] = field(default_factory=list)
    skipped: list[str] = field(default_factory=list)
    repeated: list[str] = field(default_factory=list)
    limits: list[str] = field(default_factory=list)
    unproven: list[str] = field(default_factory=list)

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


def after_repeating(first: Results, second: Results) -> Results:
    """A test that failed at first counts as passed only if the second run has passed that very test."""
    mended = [test for test in first.failed if test in second.passed]
    failed = [test for test in dict.fromkeys(first.failed + second.failed) if test not in mended]
    return Results(first.passed + mended, failed, first.skipped, repeated=mended, limits=first.limits)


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
    if results.unproven:
        counts += f", {len(results.unproven)} unproven"
    return "\n".join(["", *lines, f"{counts} in {duration(seconds)}"])
