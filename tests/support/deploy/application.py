"""A user's Temporal application that has installed the wheel. Its modules have the same names as our packages."""

import os
import subprocess
import sysconfig
import venv
import zipfile

from tests import ROOT
from tests.support.pages import blocks

PAGE = ROOT / "docs" / "how-to" / "temporal-client.md"
WORKFLOWS = """
from c5c3_orders.client import Order
from temporalio import workflow


@workflow.defn
class Nightly:
    @workflow.run
    async def run(self, order: str) -> None:
        await workflow.get_external_workflow_handle(order).signal(Order.resync)
"""


class Application:
    """Has the manual's `resync.py`, and a virtual environment that borrows the dependencies of the tests."""

    def __init__(self, wheel, folder):
        self.folder = folder
        venv.create(folder / ".venv", symlinks=True)
        (site,) = folder.glob(".venv/lib/*/site-packages")
        (site / "dependencies.pth").write_text(sysconfig.get_path("purelib"))
        with zipfile.ZipFile(wheel) as archive:
            archive.extractall(site)
        (script,) = blocks(PAGE, "python")
        (folder / "resync.py").write_text(script.text)
        (folder / "workflows.py").write_text(WORKFLOWS)
        for name in ("activities", "worker", "watcher"):
            (folder / f"{name}.py").write_text(f"raise SystemExit('the client has imported {name}.py')")

    def python(self, *arguments):
        argv = [self.folder / ".venv" / "bin" / "python", *arguments]
        done = subprocess.run(
            argv, cwd=self.folder, env={"PATH": os.defpath}, capture_output=True, text=True, timeout=240, check=False
        )
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout
