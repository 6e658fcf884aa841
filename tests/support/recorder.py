"""The pytest plugin behind `tests/proof.py`. It lists the tests, runs only the wanted ones, and records each pass."""

import json
import os
from pathlib import Path

import pytest

SESSION_FAILED = "session-failed"
"""Recorded in place of a key if a session's cleanup fails, because any test of that session may be the cause."""


def pytest_addoption(parser):
    parser.addoption("--list", type=Path, help="write the collected tests to this file")
    parser.addoption("--only", type=Path, help="run only the tests in this JSON file, which has a key for each")
    parser.addoption("--record", type=Path, help="append the key of each test that passes to this file")


def pytest_configure(config):
    if only := config.getoption("only"):
        config.pluginmanager.register(_Recorder(json.loads(only.read_text()), config.getoption("record")))


def pytest_collection_finish(session):
    if file := session.config.getoption("list"):
        file.write_text(json.dumps([_describe(item) for item in session.items]))


def _describe(item):
    """Returns the fields of `proof.Collected`."""
    scopes = {fixture.scope for fixtures in item._fixtureinfo.name2fixturedefs.values() for fixture in fixtures}
    return {
        "test": item.nodeid,
        "markers": [marker.name for marker in item.iter_markers()],
        "shares_fixture": not scopes.isdisjoint(("module", "class")),
        "uses_stack": "real_stack" in item.fixturenames,
    }


class _Recorder:
    def __init__(self, keys, record):
        self.keys, self.record, self.passed = keys, record, set()

    @pytest.hookimpl(trylast=True)
    def pytest_collection_modifyitems(self, config, items):
        config.hook.pytest_deselected(items=[item for item in items if item.nodeid not in self.keys])
        items[:] = [item for item in items if item.nodeid in self.keys]

    def pytest_runtest_logreport(self, report):
        """A test counts once its cleanup has passed too. A known limit counts, and a skipped test does not."""
        if "PYTEST_XDIST_WORKER" in os.environ:
            return  # the main process gets the same report
        if report.when == "call" and (report.passed or hasattr(report, "wasxfail")):
            self.passed.add(report.nodeid)
        elif report.when == "teardown" and report.passed and report.nodeid in self.passed:
            self._append(self.keys[report.nodeid])

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_teardown(self, nextitem):
        try:
            return (yield)
        except Exception, pytest.fail.Exception:
            if nextitem is None:
                self._append(SESSION_FAILED)
            raise

    def _append(self, line):
        with self.record.open("a") as file:
            file.write(f"{line}\n")
