"""Installs the Debian packages that a test cannot simply unpack."""

import asyncio
import os
import shutil


async def install_if_root(*packages: str) -> None:
    """Does nothing without root or apt. The caller checks for the files that it needs."""
    if os.geteuid() != 0 or not shutil.which("apt-get"):
        return
    for words in (("update",), ("install", "-y", "--no-install-recommends", *packages)):
        process = await asyncio.create_subprocess_exec(
            *("apt-get", "-qq", "-o", "DPkg::Lock::Timeout=300", *words),
            stdout=asyncio.subprocess.DEVNULL,
            stderr=asyncio.subprocess.DEVNULL,
        )
        await process.wait()
