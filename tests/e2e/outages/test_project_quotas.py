"""Quotas of single and existing projects in the real Nova, Cinder and Neutron, also across releases."""

import json
from contextlib import asynccontextmanager
from functools import partial

import pytest

from deploy.local import kube
from tests import ROOT
from tests.support.command_line import found, run
from tests.support.pages import commands_under
from tests.support.stack import intruder
from tests.support.stack.admins import administrator, saved
from tests.support.stack.api_servers import needs_linux
from tests.support.stack.quota_services import assign
from tests.support.stack.stage import PLANES, condition, registered_name, unique, until
from tests.support.stack.vhosts import needs_broker
from tests.support.upgrades.installing import CHECKOUT, RELEASE_0_8, install, installed

pytestmark = [pytest.mark.timeout(900), needs_broker, needs_linux]

PAGE = ROOT / "docs" / "how-to" / "quotas.md"
DEFAULT_CORES = 20


@asynccontextmanager
async def existing_project(stage, name):
    project = await stage.keystone.create("projects", name=name, domain_id="default")
    try:
        yield project
    finally:
        await stage.keystone.delete("projects", project["id"])


async def follow(site, commands):
    """Runs commands of the manual for the site's ControlPlane, with team-a as the namespace `books`."""
    commands = commands.replace("my-cloud/mine books", f"{site.key} team-a")
    return await site.shell.run(commands.replace("controlplane mine", f"controlplane {site.plane.name}"))


async def has_cores(cloud, tenant, cores):
    await until(tenant.project.status, lambda status: status.get("quotas", {}).get("compute", {}).get("cores") == cores)
    await tenant.project.is_ready()
    assert (await cloud.limits(tenant, "compute"))["cores"] == cores


async def test_ordinary_overridden_and_existing_projects_each_read_their_own_limits(cloud, site):
    ordinary = site.tenant
    async with existing_project(site.stage, "library"), site.team() as large, site.team() as guest:
        large.project.spec["projectName"] = "Books-Prod"
        guest.project.spec |= {"projectName": "library", "existing": True}
        await follow(site, commands_under(PAGE, "Set quotas")[0])
        await follow(site, commands_under(PAGE, "Give one project its own quotas")[0])
        assert "gets no quotas" in await follow(site, "c5c3-orders plane assign my-cloud/mine books --project library")
        await large.ready()
        await guest.ready()
        await has_cores(cloud, ordinary, 100)
        await has_cores(cloud, large, 400)
        assert (await cloud.limits(large, "network"))["floatingip"] == 2
        assert (await cloud.limits(guest, "compute"))["cores"] == DEFAULT_CORES

        await follow(site, commands_under(PAGE, "Set quotas on an existing project")[0])
        await has_cores(cloud, guest, 100)
        assert (await cloud.limits(guest, "volume"))["gigabytes"] == 500

        assert "compute.cores from 100 to 120." in await assign(site, "compute.cores=120")
        await has_cores(cloud, ordinary, 120)
        await has_cores(cloud, guest, 120)
        await large.project.resync()
        await has_cores(cloud, large, 400)

        large_id = (await large.project.status())["projectID"]
        await site.shell.run(f"openstack --os-cloud admin quota set --cores 1 {large_id}")
        await follow(site, commands_under(PAGE, "Correct manual changes")[0])
        await until(partial(cloud.limits, large, "compute"), lambda limits: limits["cores"] == 400)

        remove_override, _ = commands_under(PAGE, "Increase, lower or remove a quota")[0].splitlines()
        assert "for project 'books-prod' from 400 to 120" in await follow(site, remove_override)
        await has_cores(cloud, large, 120)

        rows = json.loads(await site.shell.run(f"c5c3-orders report --plane {site.key} -o json 2>/dev/null"))["rows"]
        assert [row["namespace"] for row in rows if row["state"] == "active"] == ["team-a", "team-a"]


async def test_tenant_with_its_own_cluster_gets_no_other_projects_override_and_changes_no_other_project(cloud, site):
    stage, victim = site.stage, site.tenant
    place = f"team-a@{registered_name('target')}"
    await assign(site, "compute.cores=80")
    await has_cores(cloud, victim, 80)
    victim_id = (await victim.project.status())["projectID"]
    domain = await stage.keystone.create("domains", name=unique("corp"))
    theirs = await stage.keystone.create("projects", name=unique("large"), domain_id=domain["id"])
    await assign(site, "compute.cores=3", entry=f"{place}=member")
    allow = f"{place} --project {theirs['name']} --project-domain {domain['name']}"
    await assign(site, "compute.cores=70", entry=f"{allow} --for-project {theirs['name']} --for-project {victim.name}")

    async with site.team(cluster="target") as tenant, intruder.crds_without_rules(stage):
        project = tenant.project
        # The name is free in the ControlPlane's domain, but it stands for the allowed project in another domain.
        project.spec["projectName"] = theirs["name"].upper()
        await tenant.ready()
        await has_cores(cloud, tenant, 3)

        await intruder.pause(project)
        await assign(site, "compute.cores=4", entry=place)
        forged = {"projectID": victim_id, "projectName": victim.name}
        await intruder.write(project, {"status": forged}, "status")
        await project.edit(projectName=victim.name)
        await intruder.unpause(project)
        await project.wait_for_message("ProjectReady", "Restore spec.projectName")
        await project.edit(existing=True)
        await project.resync()
        assert (await cloud.limits(victim, "compute"))["cores"] == 80

        await intruder.write(project, {"status": {"projectID": theirs["id"]}}, "status")
        await project.edit(existing=None, projectName=project.spec["projectName"])
        await project.resync()
        assert (await cloud.limits(tenant, "compute"))["cores"] in (3, 4)
        assert (await cloud.limits(victim, "compute"))["cores"] == 80
        shown = await site.shell.run(f"openstack --os-cloud admin quota show --compute -f value {theirs['id']}")
        assert f"cores {DEFAULT_CORES}" in shown
    await stage.keystone.request("PATCH", f"/domains/{domain['id']}", {"domain": {"enabled": False}})
    await stage.keystone.delete("domains", domain["id"])


async def test_quotas_work_after_the_admin_moves_to_another_project(cloud, site):
    api = site.stage.keystone
    (service,) = await api.services(name="cinder")
    (endpoint,) = await api.endpoints(service["id"])
    path = f"/endpoints/{endpoint['id']}"
    await api.request("PATCH", path, {"endpoint": {"url": f"{endpoint['url']}/%(tenant_id)s"}})
    try:
        await assign(site, "volume.gigabytes=5")
    finally:
        await api.request("PATCH", path, {"endpoint": {"url": endpoint["url"]}})
    await site.tenant.project.ready_with(quotas={"volume": {"gigabytes": 5}})

    async with administrator(site.stage) as other:
        saved(site.home, admin=site.admin.cloud(), other=other.cloud())
        await site.follow(f"c5c3-orders plane update {site.key} --credential --os-cloud other")
        await assign(site, "volume.gigabytes=6")
        await site.tenant.project.ready_with(quotas={"volume": {"gigabytes": 6}})
        assert (await cloud.limits(site.tenant, "volume"))["gigabytes"] == 6

        # Release 0.8.0 stored the URL with the project ID of that time.
        stale = {"spec": {"quotaEndpoints": {"volume": f"{endpoint['url']}/{site.admin.project['id']}"}}}
        await kube.patch(site.stage.stack, "management", PLANES, site.plane.namespace, site.plane.name, stale)
        await assign(site, "volume.gigabytes=7")
        await site.tenant.project.reads("QuotasReady", "QuotasRefused")
        check = found(await run(site.stage.stack, "doctor", "-o", "json"), site.key, "ends with a project ID")
        await site.shell.run(check["remedy"].removeprefix("run "))
        await site.tenant.project.ready_with(quotas={"volume": {"gigabytes": 7}})
        await site.follow(f"c5c3-orders plane update {site.key} --credential --os-cloud admin")


async def test_upgrade_from_0_8_sends_nothing_until_a_quota_changes(cloud, site, tmp_path_factory):
    stage, large = site.stage, site.tenant

    async with site.team() as guest, existing_project(stage, guest.name):
        guest.project.spec["existing"] = True
        async with installed(stage, RELEASE_0_8, tmp_path_factory.mktemp("previous")) as release:
            quotas = ("--quota", "compute.cores=10", "--quota", "compute.ram=512")
            await release.run(stage, "plane", "assign", site.key, "team-a", "--project", guest.name, *quotas)
            await guest.ready()
            await has_cores(cloud, large, 10)
            sent = cloud.quota_updates()
            assert sent

            await install(stage, CHECKOUT)
            for tenant in (large, guest):
                assert (await tenant.project.resync())["ready"]
            assert cloud.quota_updates() == sent
            assert not condition(await guest.project.live(), "QuotasReady")

            await assign(
                site, "compute.cores=80", entry=f"team-a --for-project {large.name} --for-project {guest.name}"
            )
            for tenant in (large, guest):
                await has_cores(cloud, tenant, 80)
        await guest.remove()
