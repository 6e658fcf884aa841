"""Installs a lock file into a virtual environment or a folder: with uv, which takes seconds, else with pip.

Needs nothing but Python itself, since `make` runs it before anything is installed.
"""

import os
import re
import shlex
import shutil
import signal
import subprocess
import sys
from pathlib import Path

UV = Path(__file__).parent / "uv.txt"
UNLOCKED = Path(__file__).parents[1] / "image" / "unlocked.txt"
REMEDY = "check the network, or set PIP_INDEX_URL to a package index that this machine can reach"
INTERRUPTED = "interrupted; run this again to resume"
FULL_DISK = re.compile("no space left|disk quota exceeded", re.IGNORECASE)


def install(lock: Path, *, python: Path | str = sys.executable, target: Path | None = None) -> None:
    """Installs the pinned packages, checking hashes. An environment also gets the newest trust store.

    Raises OSError with a remedy.
    """
    locked = ("--require-hashes", "--requirement", str(lock))
    if target:
        _install(lock.name, python, *locked, "--target", str(target))
        return
    _install(lock.name, python, *locked)
    _install(UNLOCKED.name, python, "--upgrade", "--only-binary=:all:", "--requirement", str(UNLOCKED))


def install_project(folder: Path) -> None:
    """Builds and installs a project, even if its version is installed already. Raises OSError with a remedy."""
    _install(str(folder), sys.executable, "--force-reinstall", str(folder))


def _install(name: str, python: Path | str, *arguments: str) -> None:
    arguments = ("--no-deps", *arguments)
    if (uv := _uv()) and _run(uv, "pip", "install", "--python", str(python), *_index(), *arguments) is None:
        return
    if error := _run(*_pip(python), "--no-compile", *arguments):
        remedy = "free some space" if FULL_DISK.search(error) else REMEDY
        raise OSError(f"{name} cannot be installed: {error}; {remedy}, and run this again to resume")


def write_command(folder: Path) -> None:
    """Writes a `c5c3-orders` that runs this checkout, which is not installed as a package."""
    root, python = shlex.quote(str(Path(__file__).parents[2])), shlex.quote(sys.executable)
    script = folder / "c5c3-orders"
    script.write_text(f'#!/bin/sh\nPYTHONPATH={root} exec {python} -P -m worker.cli "$@"\n')
    script.chmod(0o755)


def _uv() -> str | None:
    """The machine's uv, or one that is installed beside this Python."""
    scripts = Path(sys.executable).parent
    search = os.pathsep.join([str(scripts), os.environ.get("PATH", "")])
    if (found := shutil.which("uv", path=search)) is None and sys.prefix != sys.base_prefix:
        _run(*_pip(sys.executable), "--no-deps", "--require-hashes", "--requirement", str(UV))
        found = shutil.which("uv", path=search)
    return found


def _pip(python: Path | str) -> tuple[str, ...]:
    return (sys.executable, "-m", "pip", "--python", str(python), "install", "--quiet", "--disable-pip-version-check")


def _index() -> list[str]:
    """The package index that pip is configured with: uv does not read pip's settings."""
    asked = subprocess.run(
        [sys.executable, "-m", "pip", "config", "list"], capture_output=True, text=True, check=False
    ).stdout
    found = [line.partition("=")[2].strip("'") for line in asked.splitlines() if ".index-url=" in line]
    return ["--index-url", found[-1]] if found else []


def _run(*argv: str) -> str | None:
    """Runs an installer and returns its error, if any. Like pip, uv trusts the system's authorities here."""
    variables = {**os.environ, "UV_SYSTEM_CERTS": "true", "UV_NATIVE_TLS": "true"}
    done = subprocess.run(
        argv, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, env=variables,
        check=False,
    )  # fmt: skip
    if done.returncode == 0:
        return None
    if done.returncode in (-signal.SIGINT, 128 + signal.SIGINT):  # pip must not take over after Ctrl-C
        raise InterruptedError(INTERRUPTED)
    if re.search(r"NewConnectionError|name resolution|dns error|error sending request|timed out", done.stdout):
        return "the package index is unreachable"
    return (done.stdout.strip().splitlines() or ["no output"])[-1]


if __name__ == "__main__":
    print(f"Installing the Python packages into {sys.prefix}.", flush=True)
    try:
        install(Path(sys.argv[1]))
        write_command(Path(sys.executable).parent)
    except OSError as error:
        sys.exit(f"error: {error}")
    except KeyboardInterrupt:
        sys.exit(INTERRUPTED)
