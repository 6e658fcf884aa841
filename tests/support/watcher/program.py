"""Runs `python -m watcher` as a process."""

import asyncio
import json
import os
import socket
import subprocess
import sys
import urllib.error
import urllib.request
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from tests import ROOT


def free_port() -> int:
    with socket.socket() as one:
        one.bind(("127.0.0.1", 0))
        port: int = one.getsockname()[1]
        return port


class Program:
    """The program, with the settings given and no others."""

    def __init__(self, folder: Path, **settings: str) -> None:
        self.port = free_port()
        self.log = folder / f"watcher-{self.port}.log"
        kept = {key: value for key, value in os.environ.items() if not key.startswith("C5C3_")}
        ours = {"C5C3_HTTP_ADDRESS": f"127.0.0.1:{self.port}", **settings}
        with self.log.open("w") as log:
            self.process = subprocess.Popen(
                [sys.executable, "-m", "watcher"], env={**kept, **ours}, cwd=ROOT, stderr=log, stdout=log
            )

    def said(self) -> list[str]:
        """The messages of its log, or whole lines where it did not get as far as logging."""
        lines = self.log.read_text().splitlines()
        return [json.loads(line)["message"] if line.startswith("{") else line for line in lines]

    async def ended(self, seconds: float = 60) -> int:
        return await asyncio.to_thread(self.process.wait, seconds)

    async def wait_for_log(self, word: str) -> None:
        for _ in range(600):
            if any(word in line for line in self.said()):
                return
            assert self.process.poll() is None, self.said()
            await asyncio.sleep(0.1)
        raise AssertionError(f"never said {word!r}: {self.said()}")

    async def asked(self, path: str) -> tuple[int, str]:
        def ask() -> tuple[int, str]:
            try:
                with urllib.request.urlopen(f"http://127.0.0.1:{self.port}{path}", timeout=5) as answer:
                    return answer.status, answer.read().decode()
            except urllib.error.HTTPError as error:
                return error.code, error.read().decode()

        return await asyncio.to_thread(ask)

    async def becomes(self, role: str) -> None:
        """Ready, and in that role."""
        for _ in range(600):
            if (await self.ready())["role"] == role:
                return
            await asyncio.sleep(0.1)
        raise AssertionError(f"never {role}: {self.said()}")

    async def ready(self) -> dict[str, Any]:
        status, text = 0, ""
        for _ in range(600):
            try:
                status, text = await self.asked("/readyz")
            except OSError:
                assert self.process.poll() is None, self.said()
            if status == 200:
                body: dict[str, Any] = json.loads(text)
                return body
            await asyncio.sleep(0.1)
        raise AssertionError(f"never ready: {text} {self.said()}")


@pytest.fixture
def program(tmp_path: Path) -> Iterator[Callable[..., Program]]:
    made: list[Program] = []

    def run(**settings: str) -> Program:
        made.append(Program(tmp_path, **settings))
        return made[-1]

    yield run
    for one in made:
        one.process.kill()
        one.process.wait()
