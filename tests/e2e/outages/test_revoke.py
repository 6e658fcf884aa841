"""`c5c3-orders revoke` for a tenant with every kind. It locks team-a out, which other tests use."""

from __future__ import annotations

import json

import pytest

from deploy.local import kube
from tests.support.stack.lockouts import whole_tenant
from tests.support.stack.stage import LEASES, condition, until
from tests.support.stack.vhosts import needs_broker

pytestmark = [pytest.mark.timeout(900), needs_broker]


async def test_revoke_invalidates_every_credential_and_undo_delivers_new_ones(real_stack, tmp_path):
    async with whole_tenant(real_stack, tmp_path) as tenant:
        user = tenant.identity.user
        await tenant.shell.run(f"c5c3-orders pause {user.workflow_id}")
        await tenant.vhost.send("kept")
        before = await tenant.delivered()
        assert await tenant.accepted(before) == set(before)

        await tenant.revoke()
        assert await tenant.accepted(before) == set()
        assert (await tenant.has_role(), await tenant.is_in_catalog()) == (False, False)
        for order in tenant.orders:
            assert "AccessRevoked" in {each["reason"] for each in (await order.status())["conditions"]}

        by_hand = {"user": {"enabled": True}}
        await real_stack.keystone.request("PATCH", f"/users/{(await user.status())['userID']}", by_hand)
        await tenant.revoke()
        assert await tenant.accepted(before) == set()

        await tenant.revoke("--undo")
        assert await tenant.accepted(await tenant.delivered()) == set(before)
        assert await tenant.accepted(before) == set()
        assert (await tenant.has_role(), await tenant.is_in_catalog()) == (True, True)
        assert await tenant.vhost.receive() == "kept"
        await until(user.live, lambda live: condition(live, "Ready")["reason"] == "Paused")

        await tenant.shell.run(f"c5c3-orders unpause {user.workflow_id}")
        for lease in await tenant.leases():
            await _backdate(real_stack, lease["metadata"])
        await until(tenant.leases, lambda leases: not leases)


async def _backdate(stage, meta):
    """The worker deletes the Lease a minute after an undo."""
    report = {**json.loads(meta["annotations"]["c5c3.io/lockout-report"]), "entered": "2020-01-01T00:00:00Z"}
    change = {"metadata": {"annotations": {"c5c3.io/lockout-report": json.dumps(report)}}}
    await kube.patch(stage.stack, "management", LEASES, meta["namespace"], meta["name"], change)
    await stage.temporal.get_workflow_handle(f"Lockout:{meta['namespace']}/{meta['name']}").signal("changed")
