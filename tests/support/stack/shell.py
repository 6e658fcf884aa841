"""Runs the commands of a page as a person would."""

import asyncio
import contextlib
import os
import shlex
import signal
import tempfile
from collections.abc import Sequence
from pathlib import Path

import pytest

from deploy.local import kube
from deploy.local.environment import write_command
from deploy.local.parts import external_plane, kubelet, mariadb, openbao, temporal
from tests import ROOT
from tests.support import shown
from tests.support.pages import Block
from tests.support.stack.stage import Stage

SECONDS = 180.0


def for_openbao(stage: Stage) -> dict[str, str]:
    """The variables with which `bao` reaches OpenBao as its administrator."""
    return {**openbao.OpenBao().exports(stage.stack), "BAO_TOKEN": openbao.connection(stage.stack).token}


class Shell:
    """A person's shell: the programs that the pages name, pointed at the stack."""

    def __init__(self, stage: Stage, home: Path, **variables: str) -> None:
        write_command(home)
        tools = [home / "c5c3-orders", kube.tool("kubectl"), kube.tool("temporal"), openbao.program()]
        tools.append(stage.stack.folder / "bin" / "openstack")
        self._environment = {
            "PATH": os.pathsep.join([*(str(tool.parent) for tool in tools), "/usr/local/bin", "/usr/bin", "/bin"]),
            "HOME": str(home),
            "PYTHONPATH": str(ROOT),
            "KUBECONFIG": str(kube.kubeconfig(stage.stack, "management")),
            "TEMPORAL_ADDRESS": temporal.address(stage.stack),
            "OS_CLIENT_CONFIG_FILE": str(external_plane.admin_file(stage.stack)),
            **mariadb.MariaDB().exports(stage.stack),
            **kubelet.Kubelet().exports(stage.stack),
            **variables,
        }

    async def follow(self, blocks: Sequence[Block], seconds: float = SECONDS) -> str:
        """Runs the blocks in one shell and returns their output. Fails if the page shows another output."""
        with tempfile.TemporaryDirectory() as folder:
            workplace = shlex.quote(str(shown.workplace(Path(folder))))
            outputs = shown.split(await self.run(f"cd {workplace}\n{shown.script(blocks)}", seconds=seconds))
        differences = shown.differences(blocks, outputs)
        assert not differences, "\n".join(differences)
        return "".join(outputs)

    async def run(self, text: str, stdin: str = "", seconds: float = SECONDS) -> str:
        """Returns the output. Fails with the output if a command fails or times out."""
        process = await asyncio.create_subprocess_exec(
            "bash", "-euo", "pipefail", "-c", text, env=self._environment, cwd=ROOT, start_new_session=True,
            stdin=asyncio.subprocess.PIPE, stdout=asyncio.subprocess.PIPE, stderr=asyncio.subprocess.STDOUT,
        )  # fmt: skip
        try:
            output, _ = await asyncio.wait_for(process.communicate(stdin.encode()), seconds)
        except TimeoutError:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            pytest.fail(f"did not end within {seconds:.0f} s:\n{text}")
        assert process.returncode == 0, f"{text}\nended with {process.returncode}:\n{output.decode()}"
        return output.decode()
