"""The production profile of the benchmark: network latency, and Keystone's default password hashing.

The API server, Temporal and Keystone each move to another port, and a proxy that delays every request takes their
place. So all clients have the same latency: the worker, the watcher, the script, and controllers such as K-ORC.
"""

from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import replace
from unittest import mock

from deploy.local import stack
from deploy.local.files import write_secret
from deploy.local.parts import keystone
from tests.support.watcher.forwarder import Hold, forwarding
from tests.support.worker.program import free_port

ROUND_TRIP_SECONDS = 0.02
SERVERS = ("management", "temporal", "keystone")
_DEFAULT_HASHING = b"[identity]\npassword_hash_rounds = 12\n"


@asynccontextmanager
async def conditions(instance: str, delay: float | Hold = ROUND_TRIP_SECONDS) -> AsyncIterator[None]:
    """Starts the three servers behind proxies. Stops the whole instance at the end, because it needs the proxies."""
    await stack.down(instance)
    here = stack.open_stack(instance)
    async with AsyncExitStack() as exits:
        write_secret(keystone.rules_file(here), _DEFAULT_HASHING)
        exits.callback(write_secret, keystone.rules_file(here), b"")
        for name in SERVERS:
            part, port = stack.find(here, name), free_port()
            moved = replace(here, ports={**here.ports, name: port})
            proxy = forwarding("127.0.0.1", port, listen_on=here.ports[name], delay=delay)
            await exits.enter_async_context(proxy)
            exits.enter_context(_listening_as_in(moved, part))
        exits.enter_context(mock.patch.object(stack, "_ports_free"))  # the proxies occupy the usual ports
        exits.push_async_callback(stack.down, instance)
        yield


def _listening_as_in(moved, part):
    """Makes the stack start this server with the ports of `moved`."""
    process = part.process
    return mock.patch.object(part, "process", side_effect=lambda _stack: process(moved))
