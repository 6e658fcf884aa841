"""`c5c3-orders revoke` for a tenant with every kind. It locks team-a out, which other tests use."""

import asyncio
import json

import pytest

from deploy.local import kube
from deploy.local.parts import planes
from tests.support.stack.revoke_requests import whole_tenant
from tests.support.stack.shell import Shell
from tests.support.stack.stage import LEASES, condition, until
from tests.support.stack.vhosts import closed, connect, is_open, needs_broker

pytestmark = [pytest.mark.timeout(900), needs_broker]


async def test_revoke_ends_all_access_across_a_restart_and_undo_delivers_new_credentials(real_stack, tmp_path):
    keystone = real_stack.keystone
    async with whole_tenant(real_stack, tmp_path) as tenant, keystone.member_of(planes.GROUP) as person:
        user = tenant.identity.user
        project_id = (await tenant.identity.project.status())["projectID"]
        (row,), (role,) = await keystone.users(name=person[0]), await keystone.roles("member")
        await keystone.assign(row["id"], project_id, role["id"])

        async def person_logs_in():
            return bool(await keystone.login(*person, project=tenant.identity.name))

        await tenant.shell.run(f"c5c3-orders pause {user.workflow_id}")
        await tenant.vhost.send("kept")
        before = await tenant.delivered()
        assert await tenant.accepted(before) == set(before)

        await tenant.revoke()
        assert await tenant.accepted(before) == set()
        assert (await tenant.has_role(), await tenant.is_in_catalog()) == (False, False)
        for order in tenant.orders:
            assert "AccessRevoked" in {each["reason"] for each in (await order.status())["conditions"]}

        assert await person_logs_in()

        await keystone.request("PUT", f"/projects/{project_id}/tags/incident")
        async with real_stack.without("worker", "watcher"):
            await tenant.shell.run("! c5c3-orders revoke team-a --yes --disable-projects --timeout 1s")
        await until(person_logs_in, lambda logs_in: not logs_in)
        await asyncio.gather(*(order.resync() for order in tenant.orders))
        assert await tenant.accepted(await tenant.delivered()) == set()

        by_hand = {"user": {"enabled": True}}
        await keystone.request("PATCH", f"/users/{(await user.status())['userID']}", by_hand)
        await tenant.revoke()
        assert await tenant.accepted(before) == set()

        await tenant.revoke("--undo")
        assert await tenant.accepted(await tenant.delivered()) == set(before)
        assert await tenant.accepted(before) == set()
        assert (await tenant.has_role(), await tenant.is_in_catalog()) == (True, True)
        assert await person_logs_in()
        assert "incident" in (await keystone.request("GET", f"/projects/{project_id}/tags"))["tags"]
        assert await tenant.vhost.receive() == "kept"
        await until(user.live, lambda live: condition(live, "Ready")["reason"] == "Paused")

        await tenant.shell.run(f"c5c3-orders unpause {user.workflow_id}")
        for lease in await tenant.leases():
            await _backdate(real_stack, lease["metadata"])
        await until(tenant.leases, lambda leases: not leases)


async def test_revoke_closes_the_connections_of_both_broker_users_and_of_no_other_cluster(bus, tmp_path):
    shell = Shell(bus.stage, tmp_path)
    order, namesake = await asyncio.gather(bus.ready("jobs", managementAccess=True), bus.ready("jobs", "target"))
    first = await order.url()
    credentials = [await order.delivered()]
    await shell.run(f"c5c3-orders rotate {order.workflow_id}")
    credentials.append(await order.delivered())
    assert [await order.manage("/queues", each) for each in credentials] == [[], []]
    async with (
        connect(first) as previous,
        connect(await order.url()) as current,
        connect(await namesake.url()) as other,
    ):
        assert [await is_open(each) for each in (previous, current)] == [True, True]
        try:
            await shell.run("c5c3-orders revoke team-a --yes")
            await closed(previous, current)
            assert [await order.manage("/queues", each) for each in credentials] == [401, 401]
            assert await is_open(other)
            await shell.run("c5c3-orders revoke team-a --yes --undo")
        finally:
            await shell.run("kubectl delete leases -A -l c5c3.io/lockout")


async def _backdate(stage, meta):
    """The worker deletes the Lease a minute after an undo."""
    report = {**json.loads(meta["annotations"]["c5c3.io/lockout-report"]), "entered": "2020-01-01T00:00:00Z"}
    change = {"metadata": {"annotations": {"c5c3.io/lockout-report": json.dumps(report)}}}
    await kube.patch(stage.stack, "management", LEASES, meta["namespace"], meta["name"], change)
    await stage.temporal.get_workflow_handle(f"Lockout:{meta['namespace']}/{meta['name']}").signal("changed")
