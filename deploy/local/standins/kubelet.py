"""Runs a command as the container of a pod, because the local stack has no kubelet.

The command gets the container's `env` and none of the caller's variables. Secrets are read with the caller's kubectl,
and each mounted Secret is written to its `mountPath`. The Service of the MariaDB is replaced by its local address,
because there is no cluster DNS. Placement's virtual environment stands in for the image.
"""

import argparse
import base64
import functools
import json
import os
import re
import subprocess
import sys
from pathlib import Path
from typing import Any

import yaml

from deploy.local.files import write_secret
from deploy.local.processes import FOLDER_MARK, PART_MARK, START_MARK

Object = dict[str, Any]


class CannotStart(Exception):
    """The container cannot be started. The message names the cause."""


def _read_pod(file: Path) -> Object:
    try:
        pod = yaml.safe_load(file.read_bytes())
    except yaml.YAMLError:
        pod = None
    if not isinstance(pod, dict) or not pod.get("containers"):
        raise CannotStart(f"{file} is not a pod spec: use the output of `c5c3-orders new service --env`")
    return pod


@functools.cache
def _read_secret(namespace: str, name: str) -> dict[str, bytes]:
    """Reads each Secret only once, so that a rotation cannot mix the keys of two logins."""
    command = ["kubectl", "get", "secret", name, "--namespace", namespace, "--output=json"]
    done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
    if done.returncode:
        raise CannotStart(done.stderr.strip())
    return {key: base64.b64decode(value) for key, value in json.loads(done.stdout).get("data", {}).items()}


def _expand(value: str, variables: dict[str, str]) -> str:
    """Replaces each `$(NAME)` of an earlier variable, and `$$` with `$`, as the kubelet does."""
    return re.sub(r"\$\$|\$\(([^)]+)\)", lambda match: variables.get(match[1], match[0]) if match[1] else "$", value)


def _variables(pod: Object, namespace: str) -> dict[str, str]:
    variables: dict[str, str] = {}
    for entry in pod["containers"][0].get("env", []):
        if "value" in entry:
            variables[entry["name"]] = _expand(str(entry["value"]), variables)
            continue
        reference = entry["valueFrom"]["secretKeyRef"]
        secret = _read_secret(namespace, reference["name"])
        if reference["key"] in secret:
            variables[entry["name"]] = secret[reference["key"]].decode()
        elif not reference.get("optional"):
            raise CannotStart(f"Secret {namespace}/{reference['name']} has no key {reference['key']}")
    return variables


def _mount(pod: Object, namespace: str, folder: Path) -> None:
    """Writes the mounted Secrets. They must be below `folder`, because the paths are those of this machine."""
    secret_names = {volume["name"]: volume["secret"]["secretName"] for volume in pod.get("volumes", [])}
    for mount in pod["containers"][0].get("volumeMounts", []):
        path = Path(mount["mountPath"]).resolve()
        if not path.is_relative_to(folder):
            raise CannotStart(
                f"{path} is not under {folder}; generate the orders and the pod spec with --mount-path {folder}/secrets"
            )
        for key, value in _read_secret(namespace, secret_names[mount["name"]]).items():
            write_secret(path / key, value)


def main() -> None:
    parser = argparse.ArgumentParser(prog="in-pod", description=__doc__)
    # The instance's script `in-pod` sets these three.
    for option in ("--image", "--database-service", "--database-address"):
        parser.add_argument(option, required=True, help=argparse.SUPPRESS)
    parser.add_argument("-n", "--namespace", required=True, help="the namespace of the Secrets")
    parser.add_argument("file", type=Path, help="the output of `c5c3-orders new service --env`")
    parser.add_argument("program")
    parser.add_argument("arguments", nargs=argparse.REMAINDER)
    args = parser.parse_args()

    # With the marks, `make down` ends the command too.
    env = {name: os.environ[name] for name in (FOLDER_MARK, PART_MARK, START_MARK) if name in os.environ}
    env["SPT_NOENV"] = "1"  # or gunicorn overwrites the marks with its title
    env["PATH"] = os.pathsep.join([f"{args.image}/bin", os.defpath])
    try:
        pod = _read_pod(args.file)
        _mount(pod, args.namespace, args.file.resolve().parent)
        for name, value in _variables(pod, args.namespace).items():
            env[name] = value.replace(f"@{args.database_service}/", f"@{args.database_address}/")
        os.execvpe(args.program, [args.program, *args.arguments], env)
    except (CannotStart, OSError) as error:
        sys.exit(f"error: {args.program} cannot be started: {error}")


if __name__ == "__main__":
    main()
