"""Installs a release from the git history, or this checkout, on the whole stack, as Helm would."""

import asyncio
import os
import subprocess
import sys
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass
from pathlib import Path

import psutil

from deploy.local import kube, processes
from deploy.local.part import Stack
from deploy.local.parts import openbao, product, temporal
from deploy.local.parts.crds import load
from tests.support import releases
from tests.support.deploy.openbao import contents
from tests.support.stack.stage import PLANES, Object, Stage
from tests.support.worker.program import Program, free_port

PREVIOUS = "a9c9a9d4"
"""A rollback to this release is supported."""
RELEASE_0_9 = "f37c5d4e"
RELEASE_0_8 = "ae5e556d"
RELEASE_0_7 = "3ba19da1"
RELEASE_0_6 = "7afbcbf1"
RELEASE_0_5 = "e51107b6"
RELEASE_0_4 = "93f78cae"
RELEASE_0_3 = "3d252e16"
RELEASE_0_2 = "968f8e4e"
EARLIER = ("f554969", "cd71183", "bfe1838")

_KORCS_LOGIN = ("secrets", "openstack-ext", "cp-ext-admin-password-cloud")


@dataclass(frozen=True)
class Release:
    """A source tree."""

    tree: Path

    def serves(self, kind: str) -> bool:
        """`RevokeRequest` stands for the command `revoke`."""
        return (self.tree / "workflows" / kind.lower()).exists()

    async def run(self, stage: Stage, *words: str, **variables: str) -> bytes:
        """Runs this release's command line as the cluster's administrator, and returns its output."""
        environment = {key: value for key, value in os.environ.items() if not key.startswith("OS_")}
        environment["KUBECONFIG"] = str(kube.kubeconfig(stage.stack, "management"))
        environment["TEMPORAL_ADDRESS"] = temporal.address(stage.stack)
        command = [sys.executable, "-m", "worker.cli", *words]
        done = await asyncio.to_thread(
            subprocess.run, command, cwd=self.tree, env=environment | variables, capture_output=True
        )
        assert done.returncode == 0, (done.stdout + done.stderr).decode()
        return done.stdout


CHECKOUT = Release(releases.CHECKOUT)


async def install(stage: Stage, release: Release) -> None:
    """Replaces OpenBao's policies, the CRDs and the rights, and then the programs."""
    here, began = stage.stack, time.time()
    await asyncio.to_thread(_set_up_policies, here, release)
    await releases.apply_manifests(here, release.tree)
    await kube.apply(here, "management", load(*(release.tree / "deploy/crds/upstream").glob("*.yaml")))
    with releases.programs_from(release.tree):
        await stage.start("worker", "watcher")
    for program in ("worker", "watcher"):
        running = processes.running(here, program)
        assert running is not None
        assert Path(psutil.Process(running.pid).cwd()) == release.tree
    stage.provoke(began, time.time())  # the replaced programs have run with the rights of their successors


def _set_up_policies(here: Stack, release: Release) -> None:
    """Runs the release's command. An older release has no --minimal, so the policies that it adds are deleted again."""
    bao, pair = openbao.connection(here), openbao.client_pair(here)
    command = [
        sys.executable, "-m", "deploy.openbao", "setup-policies", f"--url={bao.url}", "--token-file=-",
        f"--cert={pair.certificate}", f"--key={pair.key}", f"--ca={openbao.authority_pair(here).certificate}",
    ]  # fmt: skip
    if release == CHECKOUT:
        command.append("--minimal")
    before = contents(bao)
    subprocess.run(command, cwd=release.tree, input=bao.token.encode(), check=True)
    added = contents(bao) - before
    assert release != CHECKOUT or not added
    for path in added:
        bao.client().delete(path)


@asynccontextmanager
async def installed(stage: Stage, commit: str, folder: Path) -> AsyncIterator[Release]:
    """The release serves at the start of the block. After it, this checkout serves the stack's planes as before."""
    here = stage.stack
    await releases.extract(commit, folder)
    release = Release(folder)
    await kube.wait(here, "management", PLANES, "openstack-ext", "cp-ext", kube.condition("Ready", "True"), 180)
    planes = await kube.items(here, "management", PLANES)
    if commit in EARLIER:
        # They read a clouds.yaml only from K-ORC's Secret, and only if that lacks the plane's label.
        await _label_login(stage, None)
    try:
        await install(stage, release)
        yield release
    finally:
        await install(stage, CHECKOUT)
        await _label_login(stage, "cp-ext")
        await _apply_again(stage, planes)


@asynccontextmanager
async def second_worker(stage: Stage, release: Release, folder: Path) -> AsyncIterator[None]:
    """Runs the release's worker beside the stack's, on the same task queue, as during a rolling update."""
    logs = folder / "second-worker"
    logs.mkdir()
    settings = dict(product.Program("worker").process(stage.stack).env)
    worker = Program(
        logs, settings | {"PYTHONPATH": str(release.tree), "C5C3_HTTP_ADDRESS": f"127.0.0.1:{free_port()}"}
    )
    await worker.start()
    try:
        await worker.wait_for_readyz(200)
        yield
    finally:
        await worker.kill()


async def _label_login(stage: Stage, plane: str | None) -> None:
    change = {"metadata": {"labels": {"c5c3.io/controlplane-name": plane}}}
    await kube.patch(stage.stack, "management", *_KORCS_LOGIN, change)


async def _apply_again(stage: Stage, planes: list[Object]) -> None:
    """Restores the fields that an older CRD has dropped."""
    for plane in planes:
        where = (stage.stack, "management", PLANES, plane["metadata"]["namespace"], plane["metadata"]["name"])
        if await kube.get(*where):
            await kube.patch(*where, {"spec": plane["spec"]})
