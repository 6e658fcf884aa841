"""Runs worker and watcher from another commit of this repository on the local stack."""

import asyncio
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from unittest import mock

from deploy.local import kube
from deploy.local.part import Process, Stack
from deploy.local.parts import operator, product
from deploy.local.parts.crds import load

CHECKOUT = product.REPOSITORY


async def extract(commit: str, folder: Path) -> None:
    """Writes the commit's files into the folder."""
    archive = await asyncio.to_thread(subprocess.check_output, ["git", "archive", commit], cwd=CHECKOUT)
    await asyncio.to_thread(subprocess.run, ["tar", "x"], cwd=folder, input=archive, check=True)


async def apply_manifests(stack: Stack, tree: Path, *, definitions: bool = True) -> None:
    """Applies the tree's rights, and its CRDs unless `definitions` is False, to both clusters."""
    for cluster in ("target", "management"):
        with mock.patch.object(operator, "DEPLOY", tree / "deploy"):
            files = [file for file in operator.manifests(cluster) if definitions or file.parent.name != "crds"]
        await kube.apply(stack, cluster, load(*filter(Path.exists, files)))


@contextmanager
def programs_from(tree: Path) -> Iterator[None]:
    """A worker or watcher that the stack starts in this block runs the tree's code."""
    with mock.patch.object(product, "REPOSITORY", tree), mock.patch.object(product, "Process", _with_known_settings):
        yield


def _with_known_settings(argv: tuple[str, ...], settings: dict[str, str], tree: Path) -> Process:
    """A release that serves no planes refuses their settings."""
    if tree != CHECKOUT and "worker" in argv:
        # The page on rollbacks advises this for little processor time, and several stacks share the machine.
        settings = {"C5C3_MAX_CONCURRENT_WORKFLOW_TASKS": "4", **settings}
    serves_planes = (tree / "workflows" / "controlplane").exists()
    return Process(argv, {key: value for key, value in settings.items() if serves_planes or "PLANES" not in key}, tree)
