"""`c5c3-orders run` as a process, on ports of its own."""

import asyncio
import os
import signal
import subprocess
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path

import psutil

from deploy.local import kube
from tests import ROOT
from tests.support.waiting import until
from tests.support.worker.program import free_port

COMMAND = (sys.executable, "-m", "worker.cli", "run")


class Run:
    """Starts at once. Its output is appended to `log`, and `environment` is all that it inherits."""

    def __init__(
        self, log: Path, environment: Mapping[str, str], *words: str, command: Sequence[str | Path] = COMMAND
    ) -> None:
        self.port = free_port()
        self.address = f"127.0.0.1:{self.port}"
        self.http = f"127.0.0.1:{free_port()}"
        self._log = log
        self._offset = log.stat().st_size if log.exists() else 0
        defaults = {"PATH": str(kube.tool("temporal").parent), "PYTHONPATH": str(ROOT)}
        with log.open("ab") as output:
            self.process = subprocess.Popen(
                [*command, f"--port={self.port}", "--ui-port=0", *words],
                env={**defaults, "C5C3_HTTP_ADDRESS": self.http, **environment},
                cwd=log.parent,
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=subprocess.STDOUT,
                start_new_session=True,
            )

    @property
    def output(self) -> str:
        return self._log.read_bytes()[self._offset :].decode()

    @property
    def children(self) -> list[psutil.Process]:
        return psutil.Process(self.process.pid).children(recursive=True)

    async def is_ready(self) -> bool:
        return await kube.answers(f"http://{self.http}/readyz")

    async def ready(self) -> None:
        async def holds() -> bool:
            assert self.process.poll() is None, self.output
            return await self.is_ready()

        await until(holds, seconds=120)

    async def logs(self, text: str) -> None:
        def holds() -> bool:
            ended = self.process.poll() is not None
            assert text in self.output or not ended, self.output
            return text in self.output

        await until(holds, seconds=120)

    async def ended(self) -> int:
        return await asyncio.to_thread(self.process.wait, 120)

    async def end(self, number: signal.Signals = signal.SIGTERM) -> int:
        """Signals the process group, as a terminal does, and returns the exit code."""
        if self.process.poll() is None:
            os.killpg(self.process.pid, number)
        return await self.ended()
