"""A kind of children whose conversion webhook fails affects only the orders that have such children."""

import json

import pytest

from tests.support.stack.conversion import failing_conversion
from tests.support.stack.revoke_requests import whole_tenant
from tests.support.stack.stage import condition, until
from tests.support.stack.vhosts import needs_broker

pytestmark = [pytest.mark.timeout(900), needs_broker]


async def test_other_orders_are_served_and_revoked_after_a_restart(real_stack, tenants, tmp_path):
    async def printed(command):
        return json.loads(await tenant.shell.run(f"c5c3-orders {command} -o json 2>/dev/null || true"))

    async with whole_tenant(real_stack, tmp_path) as tenant:
        secrets = await tenant.delivered()
        leaving = tenants("leaving")
        await leaving.ready(leaving.user, leaving.project, leaving.role)
        clouds = (await leaving.user.delivered())["clouds.yaml"]
        assert await real_stack.keystone.login_with(clouds)

        async with failing_conversion(real_stack, "permissions.rabbitmq.com"):
            async with real_stack.without("worker", "watcher"):
                await leaving.role.delete()
                await leaving.user.delete()
            await leaving.user.gone()
            assert not await real_stack.keystone.login_with(clouds)

            await tenant.vhost.handle.signal("resync")
            await until(tenant.vhost.live, lambda live: "Permission" in condition(live, "VhostReady")["message"])

            (failure,) = (check for check in (await printed("doctor"))["checks"] if check["state"] == "fail")
            assert "(permissions.rabbitmq.com) cannot be listed" in failure["text"]
            audit = await printed("audit")
            assert (audit["complete"], [each["problem"] for each in audit["findings"]]) == (False, ["not checked"])

            assert not (await printed("revoke team-a --yes --timeout 1"))["complete"]
            await until(lambda: tenant.accepted(secrets), lambda accepted: accepted == {"vhost"}, pause=2)
            await until(tenant.leases, lambda leases: "reading Permission" in str(leases))

        assert (await tenant.revoke())["complete"]
        assert await tenant.accepted(secrets) == set()
