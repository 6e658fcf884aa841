"""Makes a virtual environment with pip, without root. `make` runs this first, so it imports no library.

Debian and Ubuntu leave `ensurepip` out of their python3. Their wheel of pip is then downloaded, and installs itself.
"""

import asyncio
import importlib.util
import sys
import sysconfig
from pathlib import Path

from deploy.local.commands import run
from deploy.local.environment import INTERRUPTED
from deploy.local.part import PartError, home
from deploy.local.provide import debian

_VERSION = sysconfig.get_python_version()
_REMEDY = f"install the modules venv and ensurepip (on Debian: python{_VERSION}-venv), or set PYTHON= to another Python"


async def create(folder: Path) -> None:
    """Keeps a working environment of this Python version, and replaces any other."""
    python = folder / "bin" / "python"
    if python.exists() and (folder / "bin" / f"pip{_VERSION}").exists():
        return
    if any(folder.glob("*")) and not (folder / "pyvenv.cfg").exists():  # --clear would delete its files
        raise PartError(f"{folder} is not a virtual environment: move it away, and run this again")
    venv = (sys.executable, "-m", "venv", "--clear", folder)
    if importlib.util.find_spec("ensurepip"):
        await run(*venv, remedy=_REMEDY)
        return

    print("This Python lacks ensurepip, so pip is taken from the package python3-pip-whl.", flush=True)
    root = await debian.unpack(home(), f"pip-{sys.implementation.cache_tag}", ("python3-pip-whl",), (), _REMEDY)
    (wheel,) = root.glob("usr/share/python-wheels/pip-*.whl")
    await run(*venv, "--without-pip", remedy=_REMEDY)
    await run(python, wheel / "pip", "--isolated", "install", "--no-index", "--no-compile", wheel, remedy=_REMEDY)


if __name__ == "__main__":
    try:
        asyncio.run(create(Path(sys.argv[1]).absolute()))
    except (PartError, OSError) as error:
        sys.exit(f"error: {error}")
    except KeyboardInterrupt:
        sys.exit(INTERRUPTED)
