"""An open but silent watch on a real API server is replaced. tests/unit/watcher/test_stream.py proves when."""

import time
from pathlib import Path

import pytest

from deploy.local.part import Stack
from tests.support.waiting import until
from tests.support.watcher.forwarder import forwarding
from tests.support.watcher.place import Mine, api_port, operator, place_on, watching
from watcher.health import Health
from watcher.informer import StreamTimings

PACE = StreamTimings(idle_timeout=3, first_pause=0.1, longest_pause=0.5)
FRESH = 15.0
"""The health limit, longer than a silence plus a hanging list. Bookmarks take a minute, so lists keep it fresh."""


@pytest.mark.row("T12", "O05")
async def test_an_order_written_while_the_watches_were_dead_is_served(api_stack: Stack, tmp_path: Path) -> None:
    async with place_on(api_stack) as place, forwarding("127.0.0.1", api_port(api_stack)) as between:
        signaller = Mine(place.namespace)
        management = await operator(api_stack, tmp_path, between.port)
        async with watching(management, signaller, PACE) as engine:
            health = Health(engine=engine, fresh_seconds=FRESH)
            assert health.why_not_ready() == []
            connections = between.connections
            between.swallow()
            await place.order()
            began = time.monotonic()
            await until(lambda: any(why.startswith("keystoneprojects on the man") for why in health.why_not_ready()))
            assert time.monotonic() - began >= FRESH - PACE.idle_timeout - 1
            assert signaller.signals == [], "nothing can have come through"
            assert between.connections - connections < 4 * len(engine.streams), "and nobody hammers"
            between.heal()
            await until(lambda: signaller.signals, seconds=120)
            await until(lambda: not health.why_not_ready())
            assert signaller.started(place.ref())


@pytest.mark.row("T12")
async def test_dead_watches_are_replaced(api_stack: Stack, tmp_path: Path) -> None:
    """Only open connections die, as when a control plane machine is replaced."""
    async with place_on(api_stack) as place, forwarding("127.0.0.1", api_port(api_stack)) as between:
        signaller = Mine(place.namespace)
        async with watching(await operator(api_stack, tmp_path, between.port), signaller, PACE):
            between.swallow()
            between.heal()
            await place.order()
            await until(lambda: signaller.signals, seconds=120)
            assert signaller.started(place.ref())
