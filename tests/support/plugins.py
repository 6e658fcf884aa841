"""A login plugin for kubeconfigs, and a terminal in which a program can run it."""

import asyncio
import json
import os
import pty
import sys
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from typing import Any

from tests.support.waiting import until

VERSION = "client.authentication.k8s.io/v1"
PROMPT = "Enter the code 7-secret-7:"

_PROGRAM = f"""
printf '%s\\n' "$KUBERNETES_EXEC_INFO" >> "$FOLDER/runs"
echo '{PROMPT}' >&2
case "$KUBERNETES_EXEC_INFO" in *'"interactive": true'*) read -r code; echo "$code" > "$FOLDER/typed" ;; esac
cat "$FOLDER/output"
"""
# A session leader that opens a terminal gets it as its controlling terminal.
_IN_TERMINAL = 'exec "$@" <"$0" >"$0" 2>"${LOG:-$0}"'


class Plugin:
    """It records its runs, prompts on standard error, and reads a line if it is interactive."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        (folder / "runs").write_text("")

    def user(self, **fields: object) -> dict[str, Any]:
        """A kubeconfig's user. `fields` are added to `exec`."""
        environment = [{"name": "FOLDER", "value": str(self.folder)}]
        return {
            "exec": {"apiVersion": VERSION, "command": "sh", "args": ["-c", _PROGRAM], "env": environment, **fields}
        }

    def returns(self, **status: str) -> None:
        output = {"apiVersion": VERSION, "kind": "ExecCredential", "status": status}
        (self.folder / "output").write_text(json.dumps(output))

    @property
    def runs(self) -> list[dict[str, Any]]:
        """The `spec` that each run received."""
        return [json.loads(line)["spec"] for line in (self.folder / "runs").read_text().splitlines()]

    @property
    def typed(self) -> str:
        return (self.folder / "typed").read_text().strip()


class Terminal:
    """The keyboard and the screen of a running program."""

    def __init__(self, descriptor: int, process: asyncio.subprocess.Process) -> None:
        self.process = process
        self._descriptor = descriptor
        self._screen = ""
        asyncio.get_running_loop().add_reader(descriptor, self._read)  # a program blocks on an unread terminal

    def _read(self) -> None:
        with suppress(BlockingIOError):
            while chunk := os.read(self._descriptor, 65536):
                self._screen += chunk.decode(errors="replace")

    async def screen(self) -> str:
        self._read()
        return self._screen

    async def shows(self, words: str) -> None:
        await until(self.screen, lambda screen: words in screen)

    def type(self, line: str) -> None:
        os.write(self._descriptor, f"{line}\n".encode())


@asynccontextmanager
async def in_terminal(*arguments: str, env: Mapping[str, str], log: Path | None = None) -> AsyncIterator[Terminal]:
    """Runs Python in a new terminal. With `log`, standard error goes to that file."""
    ours, theirs = pty.openpty()
    os.set_blocking(ours, False)
    process = await asyncio.create_subprocess_exec(
        *("sh", "-c", _IN_TERMINAL, os.ttyname(theirs), sys.executable, *arguments),
        env={**env, "LOG": str(log or "")},
        start_new_session=True,
    )
    try:
        yield Terminal(ours, process)
    finally:
        with suppress(ProcessLookupError):
            process.kill()
        await process.wait()
        asyncio.get_running_loop().remove_reader(ours)
        os.close(ours)
        os.close(theirs)
