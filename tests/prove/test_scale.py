"""A small run of `make scale`."""

import pytest

from tests.scale.measure import measure
from tests.scale.site import installed
from tests.support.stack.fixtures import instance


@pytest.mark.timeout(1200)
async def test_unchanged_orders_are_not_written_at_scale_while_controllers_fail() -> None:
    async with installed(f"{instance()}-scale", delay=0.05, failures=0.1) as site:
        figures = {each.what: each.value async for each in measure(site, 30, rounds=1)}
    assert site.simulators.failed
    assert figures["cold start: orders checked"] >= 30
    assert figures["cold start: writes for unchanged orders"] == 0
    assert figures["plane edit: other orders reconciled"] == 0
