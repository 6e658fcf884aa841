"""Project quotas in the real Nova, Cinder and Neutron, set as the manual describes.

Each test has its own ControlPlane, which assigns team-a and has a Ready team there.
"""

import asyncio
import json
from contextlib import asynccontextmanager
from types import SimpleNamespace

import pytest
from aiohttp import web

from deploy.local import kube
from tests.support.command_line import run
from tests.support.stack import leaks
from tests.support.stack.api_servers import needs_linux
from tests.support.stack.failed_logins import failures
from tests.support.stack.quota_services import assign
from tests.support.stack.stage import condition, until
from tests.support.stack.vhosts import needs_broker

pytestmark = [pytest.mark.timeout(900), needs_broker, needs_linux]

SERVICES = ("compute", "volume", "network")


@asynccontextmanager
async def projects(site, count):
    """Places this many projects at once."""
    async with site.team() as tenant:
        orders = [tenant.order("KeystoneProject", f"{tenant.name}-{number}") for number in range(count)]
        await kube.apply(site.stage.stack, "management", [order.body for order in orders])
        yield orders


@pytest.mark.parametrize("site", ["password", "application credential"], indirect=True)
async def test_new_team_reads_its_quotas_and_each_service_enforces_them(cloud, site):
    output = await assign(site, "compute.cores=7", "compute.server_groups=0", "volume.volumes=0", "network.network=0")
    assert all(url in output for url in cloud.urls.values())
    async with site.team() as tenant:
        await tenant.ready()
        assert (await tenant.project.status())["quotas"] == {
            "compute": {"cores": 7, "server_groups": 0},
            "volume": {"volumes": 0},
            "network": {"network": 0},
        }
        assert (await cloud.limits(tenant, "compute"))["cores"] == 7
        assert (await cloud.limits(tenant, "volume"))["volumes"] == 0
        assert (await cloud.limits(tenant, "network"))["network"] == 0
        assert [await cloud.create(tenant, service) for service in SERVICES] == [403, 413, 409]
        assert "quotas: compute.cores=7" in await site.shell.run(f"c5c3-orders explain {tenant.project.workflow_id}")


async def test_edit_reaches_only_the_created_projects_of_its_entry_and_a_resync_corrects_a_manual_change(cloud, site):
    stage, own = site.stage, site.tenant
    async with site.team("team-b") as neighbor, site.team() as guest:
        existing = await stage.keystone.create("projects", name=guest.name, domain_id="default")
        guest.project.spec["existing"] = True
        await site.shell.run(f"c5c3-orders plane assign {site.key} team-b=member")
        await site.shell.run(f"c5c3-orders plane assign {site.key} team-a --project {guest.name}")
        await asyncio.gather(neighbor.ready(), guest.ready())

        await assign(site, "compute.cores=7", "compute.ram=512")
        project = (await own.project.ready_with(quotas={"compute": {"cores": 7, "ram": 512}}))["projectID"]
        for other in (neighbor, guest):
            assert [verdict["type"] for verdict in (await other.project.resync())["verdicts"]] == ["ProjectReady"]
            assert (await cloud.limits(other, "compute"))["cores"] == 20

        await site.shell.run(f"openstack --os-cloud admin quota set --cores 99 --instances 3 {project}")
        async with stage.without("worker", "watcher"):
            await own.project.handle.terminate()
        await assign(site, "compute.ram=1024")
        await own.project.ready_with(quotas={"compute": {"cores": 7, "ram": 1024}})
        audited = json.loads((await run(stage.stack, "audit", "--plane", site.key, "-o", "json")).out)
        (finding,) = [each for each in audited["findings"] if "quotas" in each["text"]]
        await site.shell.run(finding["remedy"].partition("run: ")[2])
        await own.project.ready_with(quotas={"compute": {"cores": 99, "ram": 1024}})
        await site.shell.run(f"c5c3-orders plane unassign {site.key} team-a --for-project {own.name}")
        await own.project.ready_with(quotas={"compute": {"cores": 7, "ram": 1024}})

        await site.shell.run(f"openstack --os-cloud admin quota set --cores 99 {project}")
        await own.project.resync()
        assert (await cloud.limits(own, "compute")).items() >= {"cores": 7, "ram": 1024, "instances": 3}.items()
        sent = cloud.quota_updates()
        await own.project.resync()
        assert cloud.quota_updates() == sent
        await site.shell.run(f"openstack --os-cloud admin quota set --cores 99 {project}")

        await site.shell.run(f"c5c3-orders plane unassign {site.key} team-a --quota compute.cores --quota compute.ram")
        await own.project.ready_with(quotas=None)
        assert not condition(await own.project.live(), "QuotasReady")
        assert (await cloud.limits(own, "compute"))["cores"] == 99
        await assign(site, "compute.cores=7")
        await own.project.ready_with(quotas={"compute": {"cores": 7}})
        assert (await cloud.limits(own, "compute"))["cores"] == 7
    await stage.keystone.delete("projects", existing["id"])


async def test_unknown_key_is_reported_and_blocks_no_other(cloud, site):
    project = site.tenant.project
    known = {"compute": {"cores": 7}, "volume": {"gigabytes": 5}, "network": {"port": 3}}
    unknown = ("compute.fixed_ips=1", "volume.gigabytes_retired=1", "network.firewall_group=1")
    await assign(site, "compute.cores=7", "volume.gigabytes=5", "network.port=3", *unknown)
    message = (await project.reads("QuotasReady", "QuotasRefused"))["message"]
    for name, quota in zip(("Nova", "Cinder", "Neutron"), unknown, strict=True):
        assert f"{name} rejected {quota}: " in message
    assert (await project.status())["quotas"] == known
    for service, limits in known.items():
        assert (await cloud.limits(site.tenant, service)).items() >= limits.items()
    assert condition(await project.live(), "ProjectReady")["status"] == "True"

    options = " ".join(f"--quota {quota.partition('=')[0]}" for quota in unknown)
    await site.shell.run(f"c5c3-orders plane unassign {site.key} team-a {options}")
    await project.ready_with(quotas=known)


async def test_limit_below_the_usage_takes_effect_and_in_cinder_once_the_usage_drops(cloud, site):
    tenant = site.tenant
    assert [await cloud.create(tenant, service) for service in SERVICES] == [200, 202, 201]
    keys = ("compute.server_groups", "volume.volumes", "network.network")
    await assign(site, *(f"{key}=5" for key in keys))
    before = {"compute": {"server_groups": 5}, "volume": {"volumes": 5}, "network": {"network": 5}}
    await tenant.project.ready_with(quotas=before)

    await assign(site, *(f"{key}=0" for key in keys), "volume.snapshots=3")
    message = (await tenant.project.reads("QuotasReady", "QuotasRefused"))["message"]
    assert message.startswith("Cinder rejected volume.volumes=0: ")
    lowered = {"compute": {"server_groups": 0}, "volume": {"snapshots": 3, "volumes": 1}, "network": {"network": 0}}
    assert (await tenant.project.status())["quotas"] == lowered
    assert [await cloud.create(tenant, service) for service in SERVICES] == [403, 413, 409]
    assert len((await cloud.request(tenant, "compute", "GET", "/os-server-groups"))[1]["server_groups"]) == 1
    assert len((await cloud.request(tenant, "network", "GET", "/v2.0/networks"))[1]["networks"]) == 1

    (volume,) = (await cloud.request(tenant, "volume", "GET", "/volumes"))[1]["volumes"]
    assert (await cloud.request(tenant, "volume", "DELETE", f"/volumes/{volume['id']}"))[0] == 202
    await tenant.project.ready_with(200, quotas={**lowered, "volume": {"snapshots": 3, "volumes": 0}})
    assert await cloud.create(tenant, "volume") == 413


async def test_nova_with_unified_limits_is_reported_and_the_other_services_get_their_quotas(cloud, site):
    project = site.tenant.project
    async with cloud.nova_with_unified_limits():
        await assign(site, "compute.cores=7", "volume.gigabytes=5")
        ignored = await project.reads("QuotasReady", "QuotasIgnored", seconds=200)
        assert "Nova accepted compute.cores=7 but did not apply it" in ignored["message"]
        assert (await project.status())["quotas"] == {"volume": {"gigabytes": 5}}


async def lives_without_quotas(site, cause):
    """A new team gets, rotates and loses its credentials, while its project reports the cause."""
    async with site.team() as tenant:
        await tenant.project.place()
        await tenant.ready(tenant.user, tenant.role, tenant.credential)
        assert (await tenant.project.wait_for_message("QuotasReady", cause))["reason"] == "QuotasError"
        await site.shell.run(f"c5c3-orders rotate --now {tenant.credential.workflow_id}")
        values = await tenant.credential.delivered()
        assert await tenant.credential.logs_in(values)
    assert not await tenant.credential.logs_in(values)


async def test_teams_work_while_nova_is_down_and_the_quotas_follow(cloud, site):
    cloud.kill_nova()
    try:
        await assign(site, "compute.cores=7", "volume.gigabytes=5")
        await lives_without_quotas(site, "Connection refused")
        assert (await site.tenant.project.status())["quotas"] == {"volume": {"gigabytes": 5}}
    finally:
        await cloud.nova.start_api()
    await site.tenant.project.is_ready(200)
    assert (await cloud.limits(site.tenant, "compute"))["cores"] == 7


async def test_teams_work_while_nova_is_unresponsive_and_the_quotas_follow(cloud, site, tenants):
    async def has_volume_quota(order):
        await until(order.status, lambda status: status.get("quotas") == {"volume": {"gigabytes": 5}})

    await assign(site, "compute.cores=7", "volume.gigabytes=5")
    await site.tenant.project.ready_with(quotas={"compute": {"cores": 7}, "volume": {"gigabytes": 5}})
    with cloud.nova_suspended() as resume:
        async with projects(site, 20) as orders:
            await tenants().ready()
            await lives_without_quotas(site, "did not respond in time")
            for order in orders:
                await has_volume_quota(order)
            resume()
            for order in orders:
                await order.is_ready(200)


async def test_twenty_projects_cause_one_failed_login_after_the_admin_password_is_changed(cloud, site):
    stage = site.stage
    admin = SimpleNamespace(stage=stage, name=site.admin.user["name"])
    rules = {"lockout_failure_attempts": 1000}
    async with stage.keystone_rules(security_compliance=rules), projects(site, 20) as orders:
        await assign(site, "compute.cores=7", "volume.gigabytes=4")
        for order in orders:
            await order.ready_with(quotas={"compute": {"cores": 7}, "volume": {"gigabytes": 4}})
        # K-ORC would log in too, and the ControlPlane's next probe would then stop all orders.
        async with stage.without("korc"):
            previous = site.admin.password
            # A running worker would keep its token, which the services accept until their caches expire.
            async with stage.without("worker"):
                await site.admin.change_password()
            try:
                await assign(site, "compute.cores=8", "volume.gigabytes=5")
                for order in orders:
                    await order.wait_for_message("QuotasReady", "Keystone rejected the admin credential")
                await asyncio.gather(*(order.handle.signal("changed") for order in orders))
                await orders[-1].quiet()
                assert await failures(admin) == 1
            finally:
                await stage.keystone.request(
                    "PATCH", f"/users/{site.admin.user['id']}", {"user": {"password": previous}}
                )


async def test_token_reaches_no_tenants_catalog_entry_and_no_history_log_span_or_status(cloud, site):
    received = []

    async def record(request):
        received.append(request.path)
        return web.json_response({})

    server = web.ServerRunner(web.Server(record))
    await server.setup()
    await web.TCPSite(server, "127.0.0.1", 0).start()
    await assign(site, "volume.gigabytes=5")
    # An order can no longer get this type, so the test registers what a tenant may have from an earlier release.
    api = site.stage.keystone
    (service,) = await api.services(name="cinder")
    (endpoint,) = await api.endpoints(service["id"])
    path = f"/endpoints/{endpoint['id']}"
    await api.request("PATCH", path, {"endpoint": {"url": "http://{}:{}/v3".format(*server.addresses[0])}})
    try:
        async with site.stage.without("worker"):
            await assign(site, "volume.gigabytes=6")
        await site.tenant.project.ready_with(quotas={"volume": {"gigabytes": 6}})
    finally:
        await api.request("PATCH", path, {"endpoint": {"url": endpoint["url"]}})
        await server.cleanup()
    assert received == []
    places = await leaks.readable(site.stage)
    assert b"os-quota-sets" in places["traces"]
    assert leaks.leaks(places, await leaks.secret_values(site.stage)) == []
