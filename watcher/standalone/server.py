"""The Temporal of `run`: `temporal server start-dev` on loopback, with its database in memory.

The server must not outlive `run`, even after a SIGKILL. It shares a process group with a guard, a shell that reads a
pipe from this process and kills the group when the pipe closes. The separate group also keeps a terminal's Ctrl-C away
from the server, which the worker needs until its steps have finished.
"""

import asyncio
import logging
import os
import re
import shutil
import signal
import socket
import subprocess
import threading
import time
from collections import deque
from contextlib import suppress
from datetime import timedelta

from temporalio.api.workflowservice.v1 import UpdateNamespaceRequest
from temporalio.client import Client
from temporalio.service import RPCError

from activities.api.temporal import search
from watcher.standalone import ui
from watcher.standalone.settings import TEMPORAL_PORT, UI_PORT, RunOptions
from worker.runtime.startup import CannotStart

HOST = "127.0.0.1"
RETENTION = timedelta(hours=1)
"""How long closed runs stay in memory. Temporal accepts no shorter time."""

SILENT_SECONDS = 120.0
"""How long the server may leave all requests unanswered before `run` ends."""
_ASK_SECONDS = 5.0
_ANSWER_SECONDS = 10.0

_GUARD = ("/bin/sh", "-c", "read line; kill -s KILL 0")
_START_SECONDS = 120
_NO_NEWS = "--ui-disable-news-fetch"
_GET_IT = (
    "install the Temporal CLI (https://docs.temporal.io/cli, or conda-forge's temporalio-cli) and put it on the PATH"
)
_CONFIGURATION = {
    "matching.enableFairness": "true",
    "system.enableActivityEagerExecution": "true",
    # Use one partition per task queue. In a single server process, more partitions would only forward polls and tasks
    # to each other.
    "matching.numTaskqueueReadPartitions": "1",
    "matching.numTaskqueueWritePartitions": "1",
    # Disable the version check, which would send the server's version and usage data to Temporal's vendor.
    "frontend.enableServerVersionCheck": "false",
    # Block the unused HTTP API, which a web page could reach by DNS rebinding, by allowing only a Host header that no
    # browser sends.
    "frontend.httpAllowedHosts": '["closed.invalid"]',
}

_log = logging.getLogger("temporal.server")


def find_program() -> str:
    """Returns the path of `temporal`. Raises CannotStart."""
    program = shutil.which("temporal")
    if program is None:
        raise CannotStart(f"`temporal` was not found on the PATH: {_GET_IT}")
    return program


def choose_port(requested_port: int | None, default_port: int, option: str) -> int:
    """Returns a port to listen on: `requested_port`, or else `default_port` if it is free, or else any free port.

    Raises CannotStart if `requested_port` cannot be used. `option` is the option to name in that error.
    """
    try:
        return _try_port(default_port if requested_port is None else requested_port)
    except OSError as error:
        if requested_port is not None:
            cause = os.strerror(error.errno or 0)
            raise CannotStart(f"cannot listen on {HOST}:{requested_port} ({cause}): change {option}") from None
    port = _try_port(0)
    _log.warning("%s:%d is already in use, so port %d is used instead", HOST, default_port, port)
    return port


def _try_port(port: int) -> int:
    with socket.create_server((HOST, port)) as listener:
        return int(listener.getsockname()[1])


class TemporalServer:
    """The child process `temporal server start-dev`. `start` sets `address`, and `ui` unless that is off."""

    def __init__(self, program: str) -> None:
        self.address = ""
        self.ui = ""
        self._program = program
        self._proxy: asyncio.Server | None = None
        self._guard: subprocess.Popen[bytes] | None = None
        self._process: subprocess.Popen[str] | None = None
        self._last_lines = deque[str](maxlen=3)
        self._listening = asyncio.Event()
        self._ended = asyncio.Event()

    async def start(self, options: RunOptions, namespace: str) -> None:
        """Returns once the server reports that it listens. Raises CannotStart.

        An answer on the port would prove nothing, because another Temporal may have taken it meanwhile.
        """
        try:
            flags = [_NO_NEWS] if _NO_NEWS in await asyncio.to_thread(self._read_help_text) else []
            port = choose_port(options.port, TEMPORAL_PORT, "--port")
            self.address = f"{HOST}:{port}"
            if options.ui:
                ui_port = choose_port(options.ui_port, UI_PORT, "--ui-port")
                self.ui = f"http://{HOST}:{ui_port}"
                private = ui.private_address()
                self._proxy = await ui.serve((HOST, ui_port), private)
                flags += [f"--ui-ip={private[0]}", f"--ui-port={private[1]}"]
            else:
                flags.append("--headless")
            self._spawn([*flags, f"--port={port}", *_server_flags(namespace)])
        except (OSError, subprocess.TimeoutExpired) as error:
            raise CannotStart(f"{self._program} cannot be run ({error}): {_GET_IT}") from None
        waits = [asyncio.create_task(event.wait()) for event in (self._listening, self._ended)]
        try:
            await asyncio.wait(waits, timeout=_START_SECONDS, return_when=asyncio.FIRST_COMPLETED)
        finally:
            for wait in waits:
                wait.cancel()
        if not self._listening.is_set():
            output = " ".join(self._last_lines)[-300:] or "no output"
            raise CannotStart(f"{self._program} did not start a server ({output}). If it is an old version, {_GET_IT}")

    async def wait_for_exit(self) -> str:
        """Waits for the server's end, and describes it."""
        await self._ended.wait()
        assert self._process is not None
        code = self._process.returncode
        return f"Temporal was terminated by signal {-code}" if code < 0 else f"Temporal exited with code {code}"

    def kill(self) -> None:
        """Kills the server, which has nothing to save, and returns when its ports are free."""
        if self._proxy is not None:
            self._proxy.close()
        if self._guard is not None:
            # macOS raises PermissionError if all processes in the group have already exited.
            with suppress(ProcessLookupError, PermissionError):
                os.killpg(self._guard.pid, signal.SIGKILL)
        if self._process is not None:
            self._process.wait()

    def _read_help_text(self) -> str:
        argv = [self._program, "server", "start-dev", "--help"]
        result = subprocess.run(
            argv, stdin=subprocess.DEVNULL, capture_output=True, env=_environment(), timeout=_START_SECONDS, check=False
        )
        return result.stdout.decode(errors="replace")

    def _spawn(self, flags: list[str]) -> None:
        self._guard = subprocess.Popen(
            _GUARD, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, env={}, process_group=0
        )
        self._process = subprocess.Popen(
            [self._program, "server", "start-dev", *flags],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            env=_environment(),
            errors="replace",
            process_group=self._guard.pid,
        )
        threading.Thread(target=self._log_output, args=(self._process, asyncio.get_running_loop()), daemon=True).start()

    def _log_output(self, process: subprocess.Popen[str], loop: asyncio.AbstractEventLoop) -> None:
        """Logs the server's output until it ends."""
        assert process.stdout is not None
        for line in filter(None, map(str.strip, process.stdout)):
            self._last_lines.append(line)
            if re.match(r"(Temporal )?Server: ", line):
                loop.call_soon_threadsafe(self._listening.set)
            is_banner = re.match(r"(Temporal )?(CLI |\w+: +\S+$)", line)
            _log.log(logging.DEBUG if is_banner else logging.WARNING, "%s", line)
        process.wait()
        loop.call_soon_threadsafe(self._ended.set)


async def wait_until_unresponsive(client: Client) -> str:
    """Waits until the server has answered no request for `SILENT_SECONDS`, and describes that.

    The request reads the database, so that a server that only accepts connections does not count as answering.
    """
    answered = time.monotonic()
    while time.monotonic() - answered < SILENT_SECONDS:
        await asyncio.sleep(_ASK_SECONDS)
        with suppress(RPCError, TimeoutError):
            async with asyncio.timeout(_ANSWER_SECONDS):
                await client.count_workflows('WorkflowId = "none"')
            answered = time.monotonic()
    return f"Temporal has not responded for {SILENT_SECONDS:g} s"


async def shorten_retention(client: Client) -> str:
    """Sets how long Temporal keeps closed runs. Returns the id of its namespace, which is new at each start."""
    request = UpdateNamespaceRequest(namespace=client.namespace)
    request.config.workflow_execution_retention_ttl.FromTimedelta(RETENTION)
    answer = await client.workflow_service.update_namespace(request, retry=True)
    return answer.namespace_info.id


def _server_flags(namespace: str) -> list[str]:
    flags = [f"--ip={HOST}", "--log-level=error", "--disable-config-file", "--disable-config-env"]
    if namespace != "default":
        flags.append(f"--namespace={namespace}")
    flags += [f"--search-attribute={key.name}=Keyword" for key in search.ALL]
    return flags + [f"--dynamic-config-value={key}={value}" for key, value in _CONFIGURATION.items()]


def _environment() -> dict[str, str]:
    """Returns the environment for the Temporal server: ours, without the `TEMPORAL_*` and `C5C3_*` variables.

    The other variables stay, because `temporal` may be a version manager's wrapper that needs them.
    """
    kept = {name: value for name, value in os.environ.items() if not name.startswith(("TEMPORAL_", "C5C3_"))}
    # Without USER, the server does not start for a uid that has no passwd entry.
    return {"USER": "c5c3", **kept}
