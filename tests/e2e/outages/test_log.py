"""The programs log an outage in a few sentences, without stack traces."""

import asyncio
import json
from collections.abc import Callable

import pytest

from tests.support.stack.logs import Log
from tests.support.stack.stage import Order, Stage

pytestmark = pytest.mark.timeout(900)


async def test_temporal_outage_is_logged_in_a_few_lines_and_not_by_every_poller(
    real_stack: Stage, place: Callable[..., Order]
) -> None:
    """Both programs report a Temporal outage in a few JSON lines."""
    order = place("outlived")
    await order.place()
    await order.is_ready()
    logs = [Log(real_stack, program) for program in ("worker", "watcher")]
    async with real_stack.without("temporal"):
        await asyncio.sleep(20)
        told = [log.lines() for log in logs]
    for lines in told:
        assert len(lines) <= 12, [line["message"] for line in lines]
        assert not any("Traceback" in json.dumps(line) for line in lines)
    assert any(line["level"] == "WARNING" and "retried" in line["message"] for line in told[0])
