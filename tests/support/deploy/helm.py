"""Runs the pinned Helm and indexes rendered objects by kind and name.

Helm keeps its files only in the given folder.
"""

import json
import os
import shutil
import subprocess
from pathlib import Path
from typing import Any

import yaml

from deploy.local import stack
from deploy.local.provide import programs
from tests import ROOT

Object = dict[str, Any]
DEPLOY = ROOT / "deploy"
PRODUCT = DEPLOY / "chart"
ACCESS = DEPLOY / "target-cluster-access"
NAMESPACE = "c5c3-system"
NEEDED: Object = {"image": {"repository": "registry.example/c5c3-orders"}, "temporal": {"address": "temporal:7233"}}
"""The least values of an installation with an external Temporal."""
STANDALONE: Object = {"temporal": {"address": ""}}


class Helm:
    """The program, with a folder for its cache and for the files of values."""

    def __init__(self, program: Path, folder: Path) -> None:
        self.program = program
        self.folder = folder

    def run(self, *words: str | Path, kubeconfig: Path | None = None, values: Object | None = None) -> str:
        """Returns the output. Raises CalledProcessError, with the message in `stderr`, on failure."""
        if values is not None:
            file = self.folder / "values.json"
            file.write_text(json.dumps(values))
            words = (*words, "--values", file)
        homes = {name: str(self.folder) for name in ("HELM_CACHE_HOME", "HELM_CONFIG_HOME", "HELM_DATA_HOME")}
        # Never use a cluster from the environment.
        cluster = {"KUBECONFIG": str(kubeconfig or self.folder / "no-kubeconfig")}
        done = subprocess.run(
            [self.program, *words], env={**os.environ, **homes, **cluster}, capture_output=True, text=True,
            timeout=240, check=False,
        )  # fmt: skip
        if done.returncode:
            raise subprocess.CalledProcessError(
                done.returncode, [str(word) for word in words], done.stdout, done.stderr
            )
        return done.stdout

    def refusal(self, *words: str | Path, kubeconfig: Path | None = None, values: Object | None = None) -> str:
        """Helm's error messages, one per line."""
        try:
            said = self.run(*words, kubeconfig=kubeconfig, values=values)
        except subprocess.CalledProcessError as error:
            return str(error.stderr)
        raise AssertionError(f"helm accepted {words}: {said[:300]}")

    def render(self, chart: Path, values: Object, *words: str, namespace: str = NAMESPACE) -> list[Object]:
        """The objects that a release would hold, hooks included."""
        text = self.run("template", "c5c3-orders", chart, "--namespace", namespace, *words, values=values)
        return [one for one in yaml.load_all(text, yaml.CSafeLoader) if one]


async def built(folder: Path) -> Helm:
    """The pinned Helm; the first time it is built, which takes minutes."""
    return Helm(await programs.provide(stack.home(), "helm"), folder)


def named(objects: list[Object]) -> dict[tuple[str, str], Object]:
    """Indexes objects by kind and name, which must be unique."""
    found = {(one["kind"], one["metadata"]["name"]): one for one in objects}
    assert len(found) == len(objects)
    return found


def notes(helm: Helm, values: Object, folder: Path, chart: Path = PRODUCT) -> str:
    """Helm shows notes only with a cluster, so they are rendered as an object in a copy of the chart."""
    shutil.copytree(chart, folder)
    (folder / "templates" / "NOTES.txt").rename(folder / "notes")
    shown = '{{ tpl (.Files.Get "notes") . | quote }}'
    (folder / "templates" / "said.yaml").write_text(
        f"kind: ConfigMap\nmetadata: {{name: said}}\ndata: {{it: {shown}}}\n"
    )
    (said,) = helm.render(folder, values, "--show-only", "templates/said.yaml")
    return str(said["data"]["it"])


def variables(deployment: Object) -> dict[str, str]:
    """The program's environment variables, except those from the downward API."""
    (container,) = deployment["spec"]["template"]["spec"]["containers"]
    return {one["name"]: one["value"] for one in container["env"] if "valueFrom" not in one}


def merged(*values: Object) -> Object:
    """Merges values as Helm does."""
    out: Object = {}
    for each in values:
        for key, value in each.items():
            out[key] = merged(out.get(key, {}), value) if isinstance(value, dict) else value
    return out
