"""Allocates each instance blocks of free ports on 127.0.0.1 and records them in the instance's folder.

The search starts at a hash of the instance's name, so collisions are rare. Blocks recorded by other instances are
skipped even if unused, because those instances may start again.
"""

import asyncio
import contextlib
import json
import socket
import zlib
from collections.abc import Iterator, Sequence
from pathlib import Path

import psutil

from deploy.local.part import PartError

# Below the ports that Linux hands out for outgoing connections (32768 and up), so that none of them sits in a block.
FIRST, LAST, SIZE = 20000, 32000, 60


def is_free(port: int) -> bool:
    """Whether a server could listen there now. A connection in TIME_WAIT does not count."""
    with contextlib.closing(socket.socket()) as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind(("127.0.0.1", port))
        except OSError:
            return False
        return True


def blocks(instance: str) -> Iterator[int]:
    """First ports of all blocks, beginning at the instance's own."""
    count = (LAST - FIRST) // SIZE
    start = zlib.crc32(instance.encode()) % count
    for step in range(count):
        yield FIRST + (start + step) % count * SIZE


def written(folder: Path) -> dict[str, int]:
    """The instance's recorded ports, if any. The file is written atomically."""
    try:
        kept: dict[str, int] = json.loads((folder / "ports.json").read_text())
    except FileNotFoundError, ValueError:
        return {}
    return kept


def choose(folder: Path, names: Sequence[str]) -> dict[str, int]:
    """The instance's ports. New names get the unused ports of its blocks, and then those of another block."""
    kept = written(folder)
    missing = [name for name in names if name not in kept]
    if not missing:
        return kept
    own = sorted(set(map(_block_of, kept.values())))
    unused = [port for first in own for port in range(first, first + SIZE) if port not in kept.values()]
    free_blocks = _free_blocks(folder)
    while len(unused) < len(missing):
        first = next(free_blocks, None)
        if first is None:
            remedy = "stop the processes that use them, or delete an instance with `down --forget`"
            raise PartError(f"no block of {SIZE} free ports between {FIRST} and {LAST}: {remedy}")
        unused += range(first, first + SIZE)
    ports = {**kept, **dict(zip(missing, unused, strict=False))}
    folder.mkdir(parents=True, exist_ok=True)
    half = folder / ".ports.json"
    half.write_text(json.dumps(ports, indent=1))
    half.replace(folder / "ports.json")
    return ports


def _block_of(port: int) -> int:
    return port - (port - FIRST) % SIZE


def _free_blocks(folder: Path) -> Iterator[int]:
    taken = {_block_of(port) for file in folder.parent.glob("*/ports.json") for port in written(file.parent).values()}
    for first in blocks(folder.name):
        if first not in taken and all(map(is_free, range(first, first + SIZE))):
            yield first


async def listens(port: int) -> bool:
    """Raises OSError if no server accepts a connection there."""
    _, writer = await asyncio.open_connection("127.0.0.1", port)
    writer.close()
    return True


def holder(port: int) -> str:
    """Describes the listener on a port: "postgres (pid 4711)", or "another process"."""
    with contextlib.suppress(psutil.Error, OSError):
        for connection in psutil.net_connections("tcp"):
            if (
                connection.status == psutil.CONN_LISTEN
                and connection.laddr
                and connection.laddr.port == port
                and connection.pid
            ):
                return f"{psutil.Process(connection.pid).name()} (pid {connection.pid})"
    return "another process"
