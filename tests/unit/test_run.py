"""The phases of `make test-all` run every test file once, and a repeated test is never hidden."""

from tests import ROOT, run


def files_of(phase):
    arguments = run.selection(phase)
    ignored = [ROOT / each.removeprefix("--ignore=") for each in arguments if each.startswith("--")]
    chosen = [ROOT / each for each in arguments if not each.startswith("--")]
    assert all(path.exists() for path in chosen)
    found = [file for path in chosen for file in ([path] if path.is_file() else path.rglob("test_*.py"))]
    return [file for file in found if not any(file.is_relative_to(path) for path in ignored)]


def test_every_file_outside_prove_is_in_exactly_one_phase():
    files = [file for file in (ROOT / "tests").rglob("test_*.py") if not file.is_relative_to(ROOT / "tests" / "prove")]
    assert sorted(file for phase in run.TIERS["all"] for file in files_of(phase)) == sorted(files)


def test_quick_test_tier_retries_no_test_and_runs_one_stack_at_a_time():
    assert [phase for phase in run.TIERS["quick"] if phase.repeats or (phase.clusters and phase.processes > 1)] == []


def test_test_that_passes_only_at_the_second_try_is_named_in_the_summary():
    first = run.Results(passed=["steady"], failed=["flaky", "broken", "not run again"])
    results = run.after_repeating(first, run.Results(passed=["flaky"], failed=["broken"]))
    assert run.summary(results, 61).splitlines()[1:] == [
        "passed only at the second try: flaky",
        "failed: broken",
        "failed: not run again",
        "2 passed, 2 failed, 0 skipped, 1 repeated in 1 min 1 s",
    ]


def test_a_phase_that_breaks_down_without_a_report_fails(tmp_path):
    assert run.read_report(tmp_path / "report.xml", 3, "api").failed == ["phase api: pytest ended with 3"]
