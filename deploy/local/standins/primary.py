"""Stands in for the Service `<name>-primary` of a MariaDB. New connections follow it, and open ones stay.

Arguments: the port to listen on, and the file that has the port of the server behind the Service.
"""

import asyncio
import sys
from contextlib import closing, suppress
from pathlib import Path


async def _copy(source: asyncio.StreamReader, target: asyncio.StreamWriter) -> None:
    with suppress(OSError), closing(target):
        while data := await source.read(1 << 16):
            target.write(data)
            await target.drain()


async def _forward(from_client: asyncio.StreamReader, to_client: asyncio.StreamWriter) -> None:
    with suppress(OSError), closing(to_client):
        from_server, to_server = await asyncio.open_connection("127.0.0.1", _target_port())
        await asyncio.gather(_copy(from_client, to_server), _copy(from_server, to_client))


def _target_port() -> int:
    return int(Path(sys.argv[2]).read_text())


async def _serve() -> None:
    server = await asyncio.start_server(_forward, "127.0.0.1", int(sys.argv[1]))
    await server.serve_forever()


if __name__ == "__main__":
    asyncio.run(_serve())
