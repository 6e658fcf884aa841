"""The restores that are easier than the one in tests/e2e/outages."""

from __future__ import annotations

import pytest

from tests.support.stack.restore import restore_and_delete
from tests.support.stack.vhosts import needs_broker

pytestmark = [pytest.mark.timeout(900), needs_broker]


@pytest.mark.parametrize(("status", "older"), [(False, False), (True, False), (True, True)])
async def test_restored_orders_are_served_and_leave_nothing(real_stack, tenants, register, status, older):
    await restore_and_delete(real_stack, tenants, register, status=status, older=older)
