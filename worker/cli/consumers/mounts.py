"""Finds the keys of Secrets that a container has mounted with `subPath` or `subPathExpr`.

The kubelet updates a mounted Secret by writing new files and switching a link. A `subPath` mount is bound to the file
that the link pointed to, so it keeps the previous content. The kubelet binds it again whenever the container starts.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator
from fnmatch import fnmatchcase
from pathlib import PurePosixPath

from activities.clients.kube.cluster import Object


def sub_path_keys(pod_spec: Object, container: Object, keys: Collection[str]) -> Iterator[tuple[str, str]]:
    """Yields the name of a Secret and one of `keys` for each file that a `subPath` mount may contain."""
    volumes = {volume["name"]: volume for volume in pod_spec.get("volumes", ())}
    for mount in container.get("volumeMounts", ()):
        pattern = _sub_path_pattern(mount, container)
        for secret, items in _secret_sources(volumes.get(mount["name"], {})):
            # Without `items`, each key is a file of the same name.
            files = [(item["key"], item["path"]) for item in items] or [(key, key) for key in keys]
            for key, path in files:
                if key in keys and _is_within(path, pattern):
                    yield secret, key


def _sub_path_pattern(mount: Object, container: Object) -> str:
    """Returns the mounted path, with `*` for each variable whose value is not in the pod's spec.

    For a mount of the whole volume, it returns `.`, which matches no file.
    """
    values = {variable["name"]: variable.get("value", "*") for variable in container.get("env", ())}
    expanded = re.sub(r"\$\(([^)]+)\)", lambda match: values.get(match[1], "*"), mount.get("subPathExpr", ""))
    return str(PurePosixPath(mount.get("subPath") or expanded))


def _secret_sources(volume: Object) -> Iterator[tuple[str, list[Object]]]:
    """Yields the name and the `items` of each Secret in a secret volume or a projected volume."""
    if secret := volume.get("secret"):
        yield secret.get("secretName", ""), secret.get("items", [])
    for source in volume.get("projected", {}).get("sources") or ():
        if secret := source.get("secret"):
            yield secret.get("name", ""), secret.get("items", [])


def _is_within(path: str, pattern: str) -> bool:
    """True if the pattern matches the file or one of its directories."""
    file = str(PurePosixPath(path))
    return fnmatchcase(file, pattern) or fnmatchcase(file, f"{pattern}/*")
