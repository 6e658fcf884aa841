"""The options of `run`, and its settings: those of worker and watcher, except the ones for an external Temporal."""

from __future__ import annotations

import argparse
import os
from dataclasses import dataclass
from pathlib import Path

from watcher.settings import WatcherSettings
from worker.settings import PREFIX, TEMPORAL_LOGIN, WorkerSettings

TEMPORAL_PORT = 7233
UI_PORT = 8233
HTTP_PORT = 8080

UNUSED = ("temporal_address", *TEMPORAL_LOGIN, "leader_election", "deployment_name", "build_id")
_OTHER_NAMES = ("TEMPORAL_DEPLOYMENT_NAME", "TEMPORAL_WORKER_BUILD_ID")


class RunSettings(WorkerSettings, WatcherSettings):
    """The settings of `c5c3-orders run`, which are the worker's and the watcher's together."""


@dataclass(frozen=True)
class RunOptions:
    """The command's options. A port is None if it was not given.

    ignored  the variables that were set, and that `run` does not use
    """

    kubeconfig: Path | None
    context: str | None
    take_over: bool
    port: int | None
    ui: bool
    ui_port: int | None
    ignored: list[str]


def add_options(parser: argparse.ArgumentParser) -> None:
    add = parser.add_argument
    add("--kubeconfig", type=Path, metavar="FILE", help="default: C5C3_KUBECONFIG, then as kubectl finds it")
    add("--context", metavar="NAME", help="default: the kubeconfig's current context")
    add("--take-over", action="store_true", help="replace a stopped installation that has an external Temporal")
    add("--port", type=port, help=f"of Temporal, 0 for a free one (default: {TEMPORAL_PORT} if that is free)")
    add("--ui-port", type=port, metavar="PORT", help=f"of its UI, likewise (default: {UI_PORT} if that is free)")
    add("--no-ui", dest="ui", action="store_false", help="do not start Temporal's UI, which has no login")


def port(text: str) -> int:
    """Parses a port number. The function's name appears in argparse's message about a bad value."""
    if not 0 <= int(text) <= 65535:
        raise ValueError(text)
    return int(text)


def drop_unused() -> list[str]:
    """Deletes the variables that `run` ignores from the environment, so that none is validated. Returns their names."""
    unused = {*(PREFIX + name.upper() for name in UNUSED), *_OTHER_NAMES}
    names = sorted(name for name, value in os.environ.items() if name.upper() in unused and value)
    for name in names:
        del os.environ[name]
    return names
