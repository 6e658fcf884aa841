"""Atomic writes of private files (keys, passwords, kubeconfigs), and locks between processes."""

import asyncio
import contextlib
import fcntl
import os
import tempfile
from collections.abc import AsyncIterator
from pathlib import Path

from deploy.local.part import say


def write_secret(path: Path, data: bytes) -> None:
    """Writes under a temporary name and renames, so a killed run leaves no half key behind."""
    path.parent.mkdir(parents=True, exist_ok=True)
    # Threads and processes may write one path at the same time, so each has a file of its own. Its mode is 0600.
    descriptor, half = tempfile.mkstemp(dir=path.parent, prefix=f".{path.name}.")
    with os.fdopen(descriptor, "wb") as file:
        file.write(data)
    os.replace(half, path)


@contextlib.asynccontextmanager
async def alone(file: Path) -> AsyncIterator[int]:
    """Holds an inter-process lock. Yields its descriptor, so that a child process can inherit the lock."""
    file.parent.mkdir(parents=True, exist_ok=True)
    descriptor = os.open(file, os.O_RDWR | os.O_CREAT, 0o600)
    try:
        for attempt in range(10**9):
            try:
                fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
                break
            except BlockingIOError:
                if attempt == 5:
                    say("waiting for a lock held by another part or process")
                await asyncio.sleep(0.1)
        yield descriptor
    finally:
        os.close(descriptor)
