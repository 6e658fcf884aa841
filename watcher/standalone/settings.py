"""The options of `run`, and its settings: those of worker and watcher, except the ones for an external Temporal."""

import os
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from click import BadParameter, IntRange, Option

from activities.clients import text_files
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


def _namespaces(text: str) -> str:
    """Checks one namespace, or several with commas between them."""
    if not all(text_files.NAMESPACE.fullmatch(name.strip()) for name in text.split(",")):
        raise BadParameter(f"{text!r} is not a namespace name. Specify only the namespace, such as my-cloud")
    return text


def _port(flag: str, owner: str, default: int) -> Option:
    text = f"{owner} port, 0 for a free one. Default: {default} if that is free."
    return Option([flag], type=IntRange(0, 65535), metavar="PORT", help=text)


OPTIONS = (
    Option(
        ["--serve"],
        multiple=True,
        type=_namespaces,
        metavar="NAMESPACE",
        help="The namespace of your ControlPlane. Repeatable. Default: C5C3_SERVE_PLANES.",
    ),
    Option(["--no-backup"], is_flag=True, help="Deliver credentials without backing them up to OpenBao."),
    Option(
        ["--kubeconfig"], type=Path, metavar="FILE", help="Default: C5C3_KUBECONFIG, KUBECONFIG, or ~/.kube/config."
    ),
    Option(["--context"], metavar="NAME", help="The kubeconfig context. Default: the current context."),
    Option(["--take-over"], is_flag=True, help="Replace a stopped installation that has an external Temporal."),
    _port("--port", "Temporal's", TEMPORAL_PORT),
    _port("--ui-port", "The UI's", UI_PORT),
    Option(["--no-ui"], is_flag=True, help="Do not start the Temporal UI, which has no authentication."),
)


def take_settings(options: dict[str, Any]) -> dict[str, Any]:
    """Removes the options that stand for a setting, and returns their values by setting name."""
    values: dict[str, Any] = {}
    if served := options.pop("serve"):
        values["serve_planes"] = ",".join(served)
    if options.pop("no_backup"):
        values["backup"] = False
    return values


def drop_unused() -> list[str]:
    """Deletes the variables that `run` ignores from the environment, so that none is validated. Returns their names."""
    unused = {*(PREFIX + name.upper() for name in UNUSED), *_OTHER_NAMES}
    names = sorted(name for name, value in os.environ.items() if name.upper() in unused and value)
    for name in names:
        del os.environ[name]
    return names
