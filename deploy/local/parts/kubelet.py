"""Provides the command `in-pod`, with Placement and a port for it. `standins/kubelet.py` describes the command."""

import shlex
import sys
from pathlib import Path

from deploy.local import processes, services
from deploy.local.part import Part, Stack
from deploy.local.provide import venvs

POD = "pod"
"""The name under which `processes` finds the commands that `in-pod` runs."""

_REPOSITORY = Path(__file__).parents[3]


def command(stack: Stack) -> Path:
    """The script `in-pod`, in the folder that `python -m deploy.local env` adds to the PATH."""
    return stack.folder / "bin" / "in-pod"


def placement_address(stack: Stack) -> str:
    return f"127.0.0.1:{stack.ports['placement']}"


class Kubelet(Part):
    name = "standin-kubelet"
    needs = ("planes",)
    port_names = ("placement",)
    later = True

    async def configure(self, stack: Stack) -> None:
        image = await venvs.provide(stack.home, "placement")
        words = [
            *("env", f"PYTHONPATH={_REPOSITORY}"),
            *(f"{processes.FOLDER_MARK}={stack.folder}", f"{processes.PART_MARK}={POD}"),
            *(sys.executable, "-P", "-m", "deploy.local.standins.kubelet"),
            f"--image={image}",
            f"--database-service={services.mariadb_service(stack)}",
            f"--database-address={services.reachable(stack, services.mariadb_service(stack))}",
        ]
        script = command(stack)
        script.parent.mkdir(exist_ok=True)
        script.write_text(f'#!/bin/sh\nexec {shlex.join(words)} "$@"\n')
        script.chmod(0o755)

    def exports(self, stack: Stack) -> dict[str, str]:
        return {"PLACEMENT_ADDRESS": placement_address(stack)}


PARTS = (Kubelet(),)
