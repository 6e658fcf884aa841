"""Runs a kubeconfig's `exec` login plugin by the protocol of client-go.

The plugin gets an ExecCredential in KUBERNETES_EXEC_INFO and prints one with its status filled. It gets standard input
if that is a terminal and `interactiveMode` allows it. Its standard error carries prompts, and may carry secrets. The
command line passes it on. Worker, watcher and `run` show it on a terminal, and otherwise discard it.

All clients of a process share a plugin's credentials until they expire or are rejected, so a person is asked once.
"""

import asyncio
import json
import math
import os
import subprocess
import time
from collections import defaultdict
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Literal
from weakref import WeakKeyDictionary

from pydantic import AwareDatetime, BaseModel, ConfigDict, ValidationError
from pydantic.alias_generators import to_camel

UNATTENDED_SECONDS = 60.0
"""Time limit of a plugin whose prompts are discarded. It may be waiting for an answer that cannot come."""

_STDIN = 0
_STDERR = 2


class PluginFailed(ValueError):
    """The plugin gave no usable credentials. The message never quotes its output, arguments or environment."""


class _CamelCaseModel(BaseModel):
    model_config = ConfigDict(alias_generator=to_camel, coerce_numbers_to_str=True)


class _EnvVariable(_CamelCaseModel):
    name: str
    value: str | None = None


class _ExecConfig(_CamelCaseModel):
    api_version: str
    command: str
    args: list[str] | None = None
    env: list[_EnvVariable] | None = None
    install_hint: str | None = None
    interactive_mode: Literal["Never", "IfAvailable", "Always", ""] | None = None


class _ExecCredentialStatus(_CamelCaseModel):
    token: str | None = None
    client_certificate_data: str | None = None
    client_key_data: str | None = None
    expiration_timestamp: AwareDatetime | None = None


class _ExecCredential(_CamelCaseModel):
    api_version: str
    status: _ExecCredentialStatus


@dataclass(repr=False)
class PluginCredentials:
    """A plugin's result.

    user        the credentials as fields of a kubeconfig's user
    expires_at  seconds since the epoch
    """

    user: dict[str, str]
    expires_at: float = math.inf

    def discard(self) -> None:
        """Marks the credentials as expired, so that the next login runs the plugin again."""
        self.expires_at = 0.0


@dataclass
class _CachedCredentials:
    lock: asyncio.Lock = field(default_factory=asyncio.Lock)
    credentials: PluginCredentials | None = None


_shared: WeakKeyDictionary[asyncio.AbstractEventLoop, defaultdict[str, _CachedCredentials]] = WeakKeyDictionary()


async def log_in(
    fields: object, cluster: dict[str, Any] | None, folder: Path, *, logs_to_terminal: bool
) -> PluginCredentials:
    """Runs the plugin, unless its last credentials are still valid. Raises `PluginFailed`.

    fields            the user's `exec`
    cluster           the cluster's description, if the plugin has `provideClusterInfo`
    logs_to_terminal  standard error is read by a person and is not a log
    """
    plugin = _parse_exec_config(fields, folder)
    key = json.dumps([plugin.model_dump(), cluster], default=str)
    shared = _shared.setdefault(asyncio.get_running_loop(), defaultdict(_CachedCredentials))[key]
    async with shared.lock:
        if shared.credentials is None or shared.credentials.expires_at <= time.time():
            try:
                shared.credentials = _parse_credentials(
                    plugin, await _run(plugin, cluster, logs_to_terminal=logs_to_terminal)
                )
            except PluginFailed as error:
                raise PluginFailed(f"authentication with {plugin.command} failed ({error})") from None
        return shared.credentials


def _parse_exec_config(fields: object, folder: Path) -> _ExecConfig:
    try:
        plugin = _ExecConfig.model_validate(fields)
    except ValidationError as error:
        first = error.errors()[0]
        place = ".".join(str(part) for part in ("exec", *first["loc"]))
        raise PluginFailed(f"{place} is not valid: {first['msg']}") from None
    # Resolve a path relative to the kubeconfig's folder. A bare command name is looked up in PATH instead.
    if os.sep in plugin.command:
        plugin.command = os.path.join(folder, plugin.command)
    return plugin


async def _run(plugin: _ExecConfig, cluster: dict[str, Any] | None, *, logs_to_terminal: bool) -> bytes:
    """Runs the plugin and returns its standard output."""
    with _prompts(logs_to_terminal=logs_to_terminal) as stderr:
        attended = stderr != subprocess.DEVNULL
        interactive = attended and plugin.interactive_mode != "Never" and os.isatty(_STDIN)
        if plugin.interactive_mode == "Always" and not interactive:
            raise PluginFailed("its interactiveMode is Always, and standard input is not a terminal")
        process = await _start(plugin, cluster, stderr, interactive=interactive)
    try:
        async with asyncio.timeout(None if attended else UNATTENDED_SECONDS):
            output, _ = await process.communicate()
    except TimeoutError:
        raise PluginFailed(
            f"it did not exit within {UNATTENDED_SECONDS:g} s, and there is no terminal for interactive input"
        ) from None
    finally:
        if process.returncode is None:
            with suppress(ProcessLookupError):
                process.kill()
    if process.returncode:
        remedy = "" if attended else "; its output is not logged, so run kubectl with this kubeconfig to see it"
        raise PluginFailed(f"it exited with {process.returncode}{remedy}")
    return output


async def _start(
    plugin: _ExecConfig, cluster: dict[str, Any] | None, stderr: int | None, *, interactive: bool
) -> asyncio.subprocess.Process:
    spec: dict[str, Any] = {"interactive": interactive}
    if cluster is not None:
        spec["cluster"] = cluster
    request = {"kind": "ExecCredential", "apiVersion": plugin.api_version, "spec": spec}
    environment = dict(os.environ)
    for variable in plugin.env or ():
        environment[variable.name] = variable.value or ""
    # `default=str` is needed because the YAML parser may have turned a string in the kubeconfig into a date.
    environment["KUBERNETES_EXEC_INFO"] = json.dumps(request, default=str)
    try:
        return await asyncio.create_subprocess_exec(
            plugin.command,
            *(plugin.args or ()),
            env=environment,
            stdin=None if interactive else subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=stderr,
        )
    except FileNotFoundError:
        hint = " ".join((plugin.install_hint or "").split())
        raise PluginFailed(f"it is not installed: {hint}" if hint else "it is not installed") from None
    except OSError as error:
        raise PluginFailed(f"it cannot be started: {error.strerror}") from None
    except ValueError:
        raise PluginFailed("its args or env contain a character that cannot be passed to a process") from None


@contextmanager
def _prompts(*, logs_to_terminal: bool) -> Iterator[int | None]:
    """Yields where the plugin's standard error goes: to our own (None), to the terminal, or to DEVNULL."""
    if logs_to_terminal or os.isatty(_STDERR):
        yield None
        return
    try:
        terminal = os.open("/dev/tty", os.O_WRONLY)
    except OSError:
        terminal = subprocess.DEVNULL
    try:
        yield terminal
    finally:
        if terminal != subprocess.DEVNULL:
            os.close(terminal)


def _parse_credentials(plugin: _ExecConfig, output: bytes) -> PluginCredentials:
    try:
        answer = _ExecCredential.model_validate_json(output)
    except ValidationError:
        raise PluginFailed("its output is not an ExecCredential with a status") from None
    if answer.api_version != plugin.api_version:
        raise PluginFailed(f"its output does not have the apiVersion {plugin.api_version}, which exec specifies")
    status = answer.status
    if bool(status.client_certificate_data) != bool(status.client_key_data):
        raise PluginFailed("it returned a certificate or a key, but not both")
    returned = {
        "token": status.token,
        "client-certificate-data": status.client_certificate_data,
        "client-key-data": status.client_key_data,
    }
    credentials = PluginCredentials({key: value for key, value in returned.items() if value})
    if not credentials.user:
        raise PluginFailed("it returned no credentials")
    # Ignore an expiry in the past, which indicates clock skew, because every request would run the plugin again. The
    # credentials are then used until the server rejects them.
    if status.expiration_timestamp and status.expiration_timestamp.timestamp() > time.time():
        credentials.expires_at = status.expiration_timestamp.timestamp()
    return credentials
