"""A temporary checkout with a few tests, for the tests of the test runner."""

import subprocess

import pytest

from tests import ROOT
from tests.phases import Phase

_CONFTEST = """
def pytest_addoption(parser):
    parser.addoption("--phase")
    parser.addoption("--audit")
"""


@pytest.fixture
def phase_with(tmp_path, monkeypatch):
    """Changes to the checkout. Returns a function that adds a file of tests, and returns a phase with that file."""
    checkout = tmp_path / "checkout"
    (checkout / "tests").mkdir(parents=True)
    (checkout / "conftest.py").write_text(_CONFTEST)
    (checkout / ".gitignore").write_text("__pycache__\n.pytest_cache\n")
    subprocess.run(["git", "init", "--quiet", checkout], check=True)
    monkeypatch.chdir(checkout)
    monkeypatch.setenv("C5C3_STACK_HOME", str(tmp_path))
    monkeypatch.setenv("PYTHONPATH", str(ROOT))
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    monkeypatch.setenv("PYTEST_PLUGINS", "xdist.plugin")
    monkeypatch.delenv("PYTEST_XDIST_WORKER", raising=False)

    def phase(name, source, **fields):
        (checkout / "tests" / f"test_{name}.py").write_text(source)
        return Phase(name, (f"test_{name}.py",), borrows=True, **fields)

    return phase
