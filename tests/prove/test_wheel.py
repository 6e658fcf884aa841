"""The product serves an order from an environment that has the public packages `watcher` and `workflows`.

The packages come from the package index. The git URL installs the last commit, not the working tree.
"""

import asyncio
import os
import subprocess
import sys
from collections.abc import Callable
from contextlib import AsyncExitStack
from pathlib import Path

import pytest

from deploy.local import kube
from deploy.local.parts import product, temporal
from tests import ROOT
from tests.support.stack.stage import Order, Stage

pytestmark = pytest.mark.timeout(1800)

THEIRS = "from workflows import Workflow; import watcher.version, watcher.common.exception"
SANDBOXED = """
import asyncio, sys, c5c3_orders
sys.path[:0] = c5c3_orders.__path__
from temporalio.client import Client
from temporalio.contrib.pydantic import pydantic_data_converter
from temporalio.worker import Replayer
from workflows.keystoneproject.workflow import KeystoneProject

async def replay(address, workflow_id):
    history = await (await Client.connect(address)).get_workflow_handle(workflow_id).fetch_history()
    await Replayer(workflows=[KeystoneProject], data_converter=pydantic_data_converter).replay_workflow(history)

asyncio.run(replay(*sys.argv[1:]))
"""
"""A client's program, which puts our folder first (docs/how-to/temporal-client.md). A Replayer uses the sandbox."""


def pip(scripts: Path, *words: str) -> None:
    subprocess.run([sys.executable, "-m", "pip", "--quiet", "--python", scripts / "python", *words], check=True)


@pytest.fixture(scope="module")
def scripts(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The `bin` of a virtual environment with the two public packages."""
    folder = tmp_path_factory.mktemp("environment")
    subprocess.run([sys.executable, "-m", "venv", "--without-pip", folder], check=True)
    pip(folder / "bin", "install", "--no-compile", "python-watcher", "llama-index-workflows")
    return folder / "bin"


@pytest.mark.parametrize("source", ["wheel", "git"])
async def test_wheel_serves_an_order_beside_the_public_watcher_and_workflows_packages(
    source: str, wheel: Path, scripts: Path, real_stack: Stage, place: Callable[..., Order], tmp_path: Path
) -> None:
    here = real_stack.stack
    bare = {"PATH": os.defpath, "HOME": str(tmp_path)}
    person = {"KUBECONFIG": str(kube.kubeconfig(here, "management")), "TEMPORAL_ADDRESS": temporal.address(here)}

    async def run(program: str, *words: str) -> str:
        argv = [str(scripts / program), *words]
        return await asyncio.to_thread(
            lambda: subprocess.check_output(argv, env=bare | person, cwd=tmp_path, text=True, timeout=300)
        )

    requirement = str(wheel) if source == "wheel" else f"git+{ROOT.as_uri()}"
    await asyncio.to_thread(pip, scripts, "install", "--no-compile", requirement)
    (tmp_path / "worker.py").write_text("raise SystemExit('a file of the current folder')")
    async with real_stack.without("worker", "watcher"), AsyncExitStack() as running:
        for part in product.PARTS:
            settings = {name: value for name, value in part.process(here).env.items() if name.startswith("C5C3_")}
            process = await asyncio.create_subprocess_exec(
                scripts / "c5c3-orders", part.name, env=bare | settings, cwd=tmp_path
            )
            running.push_async_callback(process.wait)
            running.callback(process.terminate)
        order = await place(source).place()
        await order.is_ready(240)
        assert len(await order.rows()) == 1
        for verb in ("resync", "explain"):
            assert "Ready" in await run("c5c3-orders", verb, "KeystoneProject", f"{order.namespace}/{order.name}")
        await run("python", "-c", SANDBOXED, temporal.address(here), order.workflow_id)
        await order.delete()
        await order.gone()
    await run("python", "-c", THEIRS)
    await asyncio.to_thread(pip, scripts, "uninstall", "--yes", "c5c3-orders")
    await run("python", "-c", THEIRS)
