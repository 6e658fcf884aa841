"""The hardest restore: a backup without status that is older than a rotation. tests/prove has the others."""

from __future__ import annotations

import pytest

from tests.support.stack.restore import restore_and_delete
from tests.support.stack.vhosts import needs_broker

pytestmark = [pytest.mark.timeout(900), needs_broker]


async def test_orders_restored_from_an_old_backup_are_served_and_leave_nothing(real_stack, tenants, register):
    await restore_and_delete(real_stack, tenants, register, status=False, older=True)
