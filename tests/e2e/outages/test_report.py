"""`report`, against the figures of the real Nova, Cinder and Neutron."""

import json

import pytest

from tests.support.stack import intruder
from tests.support.stack.api_servers import needs_linux
from tests.support.stack.quota_services import assign
from tests.support.stack.stage import unique
from tests.support.stack.vhosts import bus_of, needs_broker

pytestmark = [pytest.mark.timeout(900), needs_broker, needs_linux]


async def report(site, plane, *, fails=False):
    text = await site.shell.run(f"{'! ' * fails}c5c3-orders report --plane {plane} -o json 2>/dev/null")
    return {row["name"]: row for row in json.loads(text)["rows"]}


async def test_report_has_the_usage_of_live_and_retained_projects_also_without_nova(cloud, site):
    await site.shell.run(f"c5c3-orders plane assign {site.key} team-a@edge-1=member")
    await assign(site, "compute.cores=20", "volume.gigabytes=20", "network.router=5")
    await site.tenant.project.reads("QuotasReady", "QuotasSet")
    await cloud.create(site.tenant, "volume")
    async with site.team(cluster="target") as far:
        far.project.spec["deletionPolicy"] = "Retain"
        await far.ready(far.project)
        retained = (await far.project.status())["projectID"]
        assert (await report(site, site.key))[far.name]["state"] == "active"
    try:
        rows = await report(site, site.key)
        live, kept = rows[site.tenant.name], rows[far.name]
        assert (live["namespace"], live["state"], live["ownership"]) == ("team-a", "active", "children")
        assert live["quotas"]["volume"]["volumes"]["used"] == 1
        assert live["quotas"]["compute"]["cores"]["limit"] == (await cloud.limits(site.tenant, "compute"))["cores"]
        assert (kept["id"], kept["cluster"], kept["state"], kept["ownership"]) == (
            retained,
            "edge-1",
            "retained",
            "tag",
        )

        with cloud.nova_suspended():
            quotas = (await report(site, site.key, fails=True))[site.tenant.name]["quotas"]
        assert (quotas["compute"], quotas["volume"]) == (None, live["quotas"]["volume"])
    finally:
        await site.stage.keystone.delete("projects", retained)


async def test_report_names_a_retained_schema(site):
    order = intruder.database(site.stage, unique("kept"), policy="Retain")
    await order.place()
    await order.is_ready()
    assert (await report(site, "openstack/cp"))[order.schema]["state"] == "active"
    await order.delete()
    await order.gone()
    row = (await report(site, "openstack/cp"))[order.schema]
    assert (row["type"], row["state"], row["namespace"], row["cluster"]) == ("schema", "retained", "team-a", "edge-1")


async def test_report_names_a_retained_vhost_and_not_a_foreign_one_that_an_order_has_asked_for(site):
    async with bus_of(site.stage) as bus:
        kept, rejected = await bus.ready(deletionPolicy="Retain"), bus.order()
        await bus.api("PUT", f"/vhosts/{rejected.vhost}", {})
        await (await rejected.place()).reads("VhostReady", "VhostCollision")
        for order in (kept, rejected):
            await order.delete()
            await order.gone()
        rows = await report(site, f"{kept.plane.namespace}/{kept.plane.name}")
        assert [(name, row["state"]) for name, row in rows.items() if row["type"] == "vhost"] == [
            (kept.vhost, "retained")
        ]
        assert rejected.vhost not in await site.shell.run(f"kubectl get leases -n {kept.plane.namespace}")
        for order in (kept, rejected):
            await bus.api("DELETE", f"/vhosts/{order.vhost}")
