"""Finds and merges the user's kubeconfig files as kubectl does.

They are trusted, so unlike a registration's kubeconfig they may use plugins and local files.
"""

import os
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any

from activities.clients.kube.kubeconfig import BadKubeconfig, read

if TYPE_CHECKING:
    from activities.clients.kube.cluster import Cluster

_SECTIONS = {"clusters": "cluster", "contexts": "context", "users": "user"}
_FILES = ("certificate-authority", "client-certificate", "client-key", "tokenFile")


async def connect(kubeconfig: Path | None, context: str | None, *, person: bool = True) -> Cluster:
    """Connects by `kubeconfig`, else KUBECONFIG or ~/.kube/config, else the pod's ServiceAccount.

    person  False for a program that serves orders, whose standard error is a log
    """
    # Import the Kubernetes client only here, because it is slow to load and `namespace` does not need it.
    from activities.clients.kube.clusters import connect_management, connect_trusted

    paths = _paths(kubeconfig)
    if merge_files(paths):
        return await connect_trusted(
            lambda: merge_files(paths) or {}, context, "the kubeconfig", Path(), interactive=person
        )
    if kubeconfig or context or "KUBERNETES_SERVICE_HOST" not in os.environ:
        raise BadKubeconfig(f"there is no kubeconfig {paths}: specify one with --kubeconfig or KUBECONFIG")
    return await connect_management(None)


def namespace(kubeconfig: Path | None, context: str | None) -> str:
    """Returns the namespace of this context, or of the current one. Empty if it has none or cannot be read."""
    with suppress(BadKubeconfig):
        content = merge_files(_paths(kubeconfig)) or {}
        for entry in content.get("contexts", ()):
            if str(entry["name"]) == str(context or content.get("current-context")):
                return str(entry["context"].get("namespace") or "")
    return ""


def options(kubeconfig: Path | None, context: str | None) -> tuple[str, ...]:
    """Returns the options with which kubectl or another command of ours reaches the same cluster."""
    given = {"--kubeconfig": kubeconfig, "--context": context}
    return tuple(f"{option}={value}" for option, value in given.items() if value)


def _paths(kubeconfig: Path | None) -> str:
    return str(kubeconfig or os.environ.get("KUBECONFIG") or "~/.kube/config")


def merge_files(paths: str) -> dict[str, Any] | None:
    """Merges the files, or returns None if none exists. As in kubectl, the first definition of a name wins."""
    files = [Path(os.path.expanduser(path)) for path in paths.split(os.pathsep) if path]
    result: dict[str, Any] = {}
    for file in files:
        if _is_missing(file):
            continue
        try:
            content = read(file)
            for section, key in _SECTIONS.items():
                known = {entry["name"] for entry in result.setdefault(section, [])}
                result[section] += [
                    {"name": entry["name"], key: _resolve_paths(entry.get(key) or {}, file.parent)}
                    for entry in content.get(section) or []
                    if entry["name"] not in known
                ]
            if current := content.get("current-context"):
                result.setdefault("current-context", current)
        except AttributeError, TypeError:
            raise BadKubeconfig(f"the kubeconfig {file} cannot be read: a name, path or plugin is malformed") from None
    return result or None


def _is_missing(file: Path) -> bool:
    """`Path.exists` would also skip an inaccessible file, and so select the cluster of the next one."""
    try:
        file.stat()
    except OSError as error:
        return isinstance(error, FileNotFoundError | NotADirectoryError)
    return False


def _resolve_paths(fields: dict[str, Any], folder: Path) -> dict[str, Any]:
    """Returns a cluster's or user's fields with their paths resolved against `folder`, where the kubeconfig is."""
    resolved: dict[str, Any] = {
        key: str(folder / value) if key in _FILES and value else value for key, value in fields.items()
    }
    plugin = resolved.get("exec") or {}
    command = plugin.get("command") or ""
    # Resolve the command only if it is a path, because a bare name is looked up in PATH.
    if os.sep in command:
        resolved["exec"] = {**plugin, "command": str(folder / command)}
    return resolved
