"""Runs `c5c3-orders` as a process against the test stack and captures its output.

C5C3_CLI_PAGES   a folder for the output, one file per run
"""

import asyncio
import json
import os
import re
import socket
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import click

from deploy.local import kube
from deploy.local.part import Stack
from deploy.local.parts import temporal
from tests import ROOT
from worker.cli import verbs
from worker.cli.__main__ import main


@dataclass(frozen=True)
class Output:
    """Exit code, stdout and stderr of one run."""

    code: int
    out: str
    err: str

    @property
    def json(self) -> Any:
        return json.loads(self.out)

    def too_long(self, columns: int) -> list[str]:
        """Returns the lines that exceed the width, except a single name or command, which is never broken."""
        unbreakable = r" *(-> )?(\S+|\S*`[^`]+`\S*|\(?(kubectl|c5c3-orders|temporal|bao) .*)"
        return [line for line in self.out.splitlines() if len(line) > columns and not re.fullmatch(unbreakable, line)]

    def line(self, *words: str) -> str:
        """The one line that has all of these words."""
        found = [line for line in self.out.splitlines() if all(word in line for word in words)]
        assert len(found) == 1, f"{len(found)} lines have {words}:\n{self.out}\n{self.err}"
        return found[0]


@contextmanager
def closed_port() -> Iterator[str]:
    """An address that refuses connections. The port stays reserved, so no other program can have it."""
    with socket.socket() as reserved:
        reserved.bind(("127.0.0.1", 0))
        yield f"127.0.0.1:{reserved.getsockname()[1]}"


async def run(
    here: Stack, *words: str, user: str = "admin", columns: int | None = None, page: str = "", **more: str
) -> Output:
    """Runs it against the stack, found by the variables that `python -m deploy.local env` sets. Never on a terminal."""
    kept = {name: value for name, value in os.environ.items() if not name.startswith(("C5C3_", "TEMPORAL_", "COLUMNS"))}
    found = {
        "KUBECONFIG": str(kube.kubeconfig(here, "management", user)),
        "TEMPORAL_ADDRESS": temporal.address(here),
        "TEMPORAL_UI": f"http://127.0.0.1:{here.ports['temporal-ui']}",
        "PYTHONPATH": str(ROOT),
    }
    wide = {"COLUMNS": str(columns)} if columns else {}
    process = await asyncio.create_subprocess_exec(
        sys.executable, "-m", "worker.cli", *words, env={**kept, **found, **wide, **more},
        stdin=asyncio.subprocess.DEVNULL, stdout=asyncio.subprocess.PIPE, stderr=asyncio.subprocess.PIPE,
    )  # fmt: skip
    out, err = await asyncio.wait_for(process.communicate(), 120)
    said = Output(process.returncode or 0, out.decode(), err.decode())
    assert "\x1b" not in said.out + said.err
    assert "Traceback" not in said.err, said.err
    if pages := os.environ.get("C5C3_CLI_PAGES"):
        text = f"$ c5c3-orders {' '.join(words)}\n{said.out}{said.err}(exit {said.code})\n"
        await asyncio.to_thread((Path(pages) / f"{page or words[0]}-{columns or 'piped'}.txt").write_text, text)
    return said


def found(said: Output, *words: str) -> dict[str, Any]:
    """The doctor's one check whose text has these words."""
    matching = [each for each in said.json["checks"] if all(word in each["text"] for word in words)]
    assert len(matching) == 1, (words, [each["text"] for each in said.json["checks"] if each["state"] != "ok"])
    (check,) = matching
    return dict(check)


def failed(said: Output) -> list[str]:
    return [each["text"] for each in said.json["checks"] if each["state"] == "fail"]


def given_options(*options: str) -> click.Context:
    """Returns a context manager in which the CLI prints as if it had been started with these cluster options."""
    parent = main.make_context("c5c3-orders", ["version"])
    return click.Command("any", params=list(verbs.CLUSTER)).make_context("any", list(options), parent)
