"""The hardest restores: from backups without status that are older than a change. tests/prove has the others."""

import pytest

from tests.support.stack.restore import restore_and_delete
from tests.support.stack.restore_changes import restore_after_changes
from tests.support.stack.shell import Shell
from tests.support.stack.vhosts import needs_broker

pytestmark = [pytest.mark.timeout(900), needs_broker]


async def test_orders_from_an_old_backup_are_served_and_leave_nothing(real_stack, tmp_path, tenants, register):
    await restore_and_delete(real_stack, Shell(real_stack, tmp_path), tenants, register, status=False, older=True)


async def test_restore_undoes_no_change_in_keystone(real_stack, tmp_path, tenants, register):
    shell = Shell(real_stack, tmp_path)
    await restore_after_changes(real_stack, shell, tenants, register, status=False, managers=False)
