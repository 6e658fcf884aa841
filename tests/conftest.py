"""Marks each test with the name of its folder, and checks that it needs no more than that folder promises.

A service that cannot start is a test error, never a skip.
"""

from __future__ import annotations

import gc
import os

import pytest

from tests import ROOT
from worker.runtime.start import allow_deep_objects

pytest_plugins = [
    "tests.support.temporal",
    "tests.support.api_stack",
    "tests.support.deploy.fixtures",
    "tests.support.flows.server",
    "tests.support.stack.fixtures",
    "tests.support.telemetry",
]

SERVERS = {"temporal_env", "clock_env", "api_stack", "real_stack"}
"""The fixtures that start a Temporal server or a cluster."""
ALLOWED = {
    "unit": set(),
    "temporal": {"temporal_env", "clock_env"},
    "api": {"temporal_env", "api_stack"},
    "e2e": {"real_stack"},
    "prove": SERVERS,
}


allow_deep_objects()


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items):
    for item in items:
        folder = item.path.relative_to(ROOT / "tests").parts[0]
        item.add_marker(folder)
        if beyond := SERVERS.intersection(item.fixturenames) - ALLOWED[folder]:
            raise pytest.UsageError(f"{item.nodeid} needs {', '.join(beyond)}: it does not belong in tests/{folder}")
    long_files = {item.path for item in items if item.get_closest_marker("long")}
    items.sort(key=lambda item: item.path not in long_files)
    # Modules and tests live until the end, so the garbage collector need not visit them again.
    gc.collect()
    gc.freeze()
    if any(item.get_closest_marker(name) for item in items for name in ("api", "e2e")):
        _take_own_share()


def _take_own_share():
    """Linux shares the processor among sessions. Each part of a stack has one, and would starve the test process."""
    if "PYTEST_XDIST_WORKER" in os.environ and os.getsid(0) != os.getpid():
        os.setsid()


@pytest.fixture(autouse=True)
def _no_public_authorities(request, monkeypatch):
    """These tests start many programs and download nothing. Loading the authorities is a sixth of each start."""
    if request.path.parent.name in ("cli", "tools", "watcher", "upgrades"):
        monkeypatch.setenv("SSL_CERT_FILE", os.devnull)
