"""Every test has one phase, a failing run stops early, and a repeated test is never hidden."""

import pytest
import yaml

from deploy.local import stack
from deploy.local.files import alone
from tests import ROOT, run
from tests.phases import PHASES, PROVE, QUICK, REST
from tests.results import Results, after_repeating, read_report, summary
from tests.run_phase import clear_earlier_runs, run_phase
from tests.support.pages import rows
from tests.support.small_suite import phase_with

__all__ = ["phase_with"]  # a fixture

FAILS = "def test_{}(): assert False\n"
FAILS_ONCE = (
    "def test_flaky():\n    with open('tries', 'a') as tries:\n        assert tries.write('x') < tries.tell()\n"
)
LEAKS = """
import pytest
@pytest.fixture(scope="session")
def log():
    yield (lines := [])
    assert not lines
def test_first(log): log.append("password")
def test_last(log): pass
"""


def phases_of(test, *markers):
    return [phase for phase in PHASES.values() if phase.has(test, markers) and not phase.borrows]


@pytest.mark.parametrize("markers", [(), ("prove",), ("alone",), ("in_memory",), ("prove", "alone")], ids=str)
def test_a_new_test_in_any_file_has_exactly_one_phase(markers):
    for file in (ROOT / "tests").rglob("test_*.py"):
        if file.parent.name == "pods":
            continue  # `make test-pods` runs that whole folder
        (phase,) = phases_of(f"{file.relative_to(ROOT / 'tests')}::test_new", *markers)
        assert phase in PROVE or "prove" not in markers, file
        assert not (phase.shares_stack and ("alone" in markers or "outages" in file.parts)), file


def test_every_path_of_a_phase_exists():
    """Otherwise a renamed test would leave CI unnoticed, and fall to `make prove`."""
    for phase in PHASES.values():
        for path in phase.paths:
            file, _, name = path.partition("::")
            assert (ROOT / "tests" / file).exists(), path
            assert not name or f"def {name}(" in (ROOT / "tests" / file).read_text(), path


def test_one_kind_runs_the_long_stories_that_make_test_leaves_out():
    test = "unit/kinds/mariadbdatabase/test_stories.py::test_any"
    assert [phase.name for phase in phases_of(test)] == ["no-cluster"]
    assert any(PHASES[phase.name].has(test, ()) for phase in run.phases_of_kind("mariadbdatabase"))


def test_the_page_on_testing_lists_the_phases_in_their_order():
    section = (ROOT / "docs" / "testing.md").read_text().partition("## Phases")[2].partition("\n#")[0]
    _, _, *listed = (name.strip("`") for *_, name, _ in rows(section))
    assert listed == [phase.name for phase in (*QUICK, *REST, *PROVE)]


def test_nightly_workflow_has_a_job_for_each_phase_and_skips_nothing():
    job = yaml.safe_load((ROOT / ".github/workflows/prove.yml").read_text())["jobs"]["prove"]
    assert job["strategy"]["matrix"]["phase"] == [phase.name for phase in PROVE]
    assert "PHASES=${{ matrix.phase }} AGAIN=1" in job["steps"][-1]["run"]


def test_no_phase_takes_the_stacks_of_another_for_its_own():
    for phase in PHASES.values():
        assert [other.name for other in PHASES.values() if other.instance.startswith(phase.instance)] == [phase.name]


@pytest.mark.parametrize(("keep_going", "failed"), [(False, 2), (True, 3)])
async def test_phase_on_clusters_stops_at_its_second_failure_and_repeats_nothing(phase_with, keep_going, failed):
    phase = phase_with("broken", FAILS_ONCE + FAILS.format("second") + FAILS.format("third"), repeats=True)
    results = await run_phase(phase, keep_going=keep_going)
    assert (len(results.failed), results.passed) == (failed, [])


@pytest.mark.parametrize(("repeats", "counts"), [(True, (1, 0)), (False, (0, 1))])
async def test_single_failure_is_repeated_only_in_a_phase_that_repeats(phase_with, repeats, counts):
    results = await run_phase(phase_with("flaky", FAILS_ONCE, repeats=repeats), keep_going=False)
    assert (len(results.repeated), len(results.failed)) == counts


async def test_failed_cleanup_of_a_session_is_not_hidden_by_repeating_its_last_test(phase_with):
    results = await run_phase(phase_with("leaky", LEAKS, repeats=True), keep_going=False)
    assert results.failed == ["tests/test_leaky.py::test_last (cleanup)"]


def test_neither_make_test_nor_make_prove_repeats_a_test():
    assert [phase.name for phase in (*QUICK, *PROVE) if phase.repeats] == []


async def test_failed_phase_ends_the_run_and_the_later_phases_are_named(phase_with, capsys):
    phases = [phase_with(name, FAILS.format("it"), clusters=False) for name in ("first", "later")]
    results = await run.run_phases(phases, checks=False, keep_going=False)
    assert results.failed == ["tests/test_first.py::test_it"]
    assert capsys.readouterr().out.splitlines()[-1].split() == ["later", "not", "run"]


async def test_a_new_run_stops_the_stacks_of_a_killed_run_and_spares_a_running_phase(tmp_path, monkeypatch):
    monkeypatch.setenv("C5C3_STACK_HOME", str(tmp_path))
    running, killed = PHASES["orders"], PHASES["operations"]
    marks = [stack.open_stack(f"{phase.instance}-gw0").folder / "run" / "up" for phase in (running, killed)]
    for file in (*marks, killed.file("lock")):
        file.touch()
    async with alone(running.file("lock")):
        await clear_earlier_runs()
    assert [mark.exists() for mark in marks] == [True, False]


def test_test_that_passes_only_at_the_second_try_is_named_in_the_summary():
    first = Results(passed=["steady"], failed=["flaky", "broken", "not run again"])
    results = after_repeating(first, Results(passed=["flaky"], failed=["broken"]))
    assert summary(results, 61).splitlines()[1:] == [
        "passed only at the second try: flaky",
        "failed: broken",
        "failed: not run again",
        "2 passed, 2 failed, 0 skipped, 1 repeated in 1 min 1 s",
    ]


def test_a_phase_that_breaks_down_without_a_report_fails(tmp_path):
    assert read_report(tmp_path / "report.xml", 3, "api").failed == ["phase api: pytest ended with 3"]
