"""From the previous release to this checkout, back as Helm does it, and forward again."""

from __future__ import annotations

import pytest

from tests.support.upgrades.installing import PREVIOUS
from tests.support.upgrades.round_trip import upgrade_and_roll_back

pytestmark = pytest.mark.timeout(1200)


async def test_orders_are_served_unchanged_after_an_upgrade_and_after_a_rollback(real_stack, tmp_path):
    await upgrade_and_roll_back(real_stack, PREVIOUS, tmp_path)
