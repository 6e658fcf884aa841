"""The virtual environments of Python programs that have a lock file of their own in this folder."""

import asyncio
import hashlib
import shutil
import sys
from pathlib import Path

from deploy.local.commands import run
from deploy.local.environment import UNLOCKED, install
from deploy.local.files import alone
from deploy.local.part import PartError, say


def path(home: Path, name: str) -> Path:
    """The environment for this lock file and this Python: another lock is another folder."""
    digest = hashlib.sha256(_lock(name).read_bytes() + UNLOCKED.read_bytes()).hexdigest()[:12]
    return home / "venvs" / f"{name}-{digest}-py{sys.version_info.major}{sys.version_info.minor}"


def is_complete(home: Path, name: str) -> bool:
    venv = path(home, name)
    # `bin/python` is a link, which dangles once an update has removed that interpreter.
    return (venv / "complete").exists() and (venv / "bin" / "python").exists()


async def provide(home: Path, name: str) -> Path:
    """Installs the environment once for all instances."""
    venv = path(home, name)
    async with alone(home / "venvs" / f".{name}.lock"):
        if not is_complete(home, name):
            say(f"installing {name} into a virtual environment")
            await asyncio.to_thread(shutil.rmtree, venv, ignore_errors=True)
            await run(sys.executable, "-m", "venv", "--without-pip", venv, remedy="install Python's venv module")
            try:
                await asyncio.to_thread(install, _lock(name), python=venv / "bin" / "python")
            except OSError as error:
                raise PartError(str(error)) from None
            (venv / "complete").touch()
    return venv


def _lock(name: str) -> Path:
    return Path(__file__).parents[1] / f"{name}.lock"
