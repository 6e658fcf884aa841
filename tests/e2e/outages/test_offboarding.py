"""Follows the pages on offboarding and previews with the real Nova, Cinder and Neutron, and retains projects."""

import json
import re
from contextlib import asynccontextmanager

import pytest

from deploy.local import kube
from tests import ROOT
from tests.support.pages import commands_under
from tests.support.stack import intruder
from tests.support.stack.api_servers import needs_linux
from tests.support.stack.people import editor
from tests.support.stack.previews import namespaces
from tests.support.stack.shell import Shell
from tests.support.stack.stage import unique
from tests.support.stack.tenants import Tenant
from tests.support.stack.vhosts import needs_broker

pytestmark = [pytest.mark.timeout(900), needs_broker, needs_linux]

PAGE = ROOT / "docs" / "how-to" / "offboarding.md"
ADMIN = "openstack --os-cloud admin"


async def fill(cloud, site, tenant):
    """Creates a network, a floating IP and a volume in the tenant's project, and returns the project's ID."""
    name = unique("public")
    external = (await site.shell.run(f"{ADMIN} network create --external {name} -f value -c id")).strip()
    await site.shell.run(f"{ADMIN} subnet create --network {external} --subnet-range 192.0.2.0/24 --no-dhcp {name}")
    floating_ip = {"floatingip": {"floating_network_id": external}}
    status, body = await cloud.request(tenant, "network", "POST", "/v2.0/floatingips", floating_ip)
    assert status == 201, body
    assert [await cloud.create(tenant, service) for service in ("network", "volume")] == [201, 202]
    project_id = (await tenant.project.status())["projectID"]
    assert await resources_of(cloud, site, project_id) == {"networks": 1, "floatingips": 1, "volumes": 1}
    return project_id


async def resources_of(cloud, site, project_id):
    """Counts the project's resources as the administrator, who also sees those of a deleted project."""
    token = (await site.shell.run(f"{ADMIN} token issue -f value -c id")).strip()
    counts = {}
    for service, path in (("network", "v2.0/networks"), ("network", "v2.0/floatingips"), ("volume", "volumes")):
        query = f"project_id={project_id}" + ("&all_tenants=1" if service == "volume" else "")
        _, body = await cloud.request_with(token, service, "GET", f"/{path}?{query}")
        name = path.rpartition("/")[2]
        counts[name] = len(body[name])
    return counts


async def test_offboarding_page_leaves_no_resource_and_spares_another_projects_router(cloud, site):
    stage, neighbor = site.stage, site.tenant
    _, created = await cloud.request(neighbor, "network", "POST", "/v2.0/routers", {"router": {}})
    tenant = Tenant(stage, unique("maps"), "maps", plane=site.plane)
    tenant.project.spec["projectName"] = f"-{tenant.name} $(id) 'x'"
    neighbor_id = (await neighbor.project.status())["projectID"]
    second = tenant.order("KeystoneProject", "second", projectName=f"{neighbor_id} {tenant.name}")
    await site.shell.run(f"c5c3-orders plane assign {site.key} maps=member")
    async with namespaces(stage, "maps"):
        await tenant.ready()
        project_id = await fill(cloud, site, tenant)
        project_ids = {project_id, (await second.status())["projectID"]}
        delivered = await tenant.credential.delivered()
        await intruder.pause(tenant.credential)

        # The administrator's password is in the environment, as it is after sourcing an openrc file.
        settings = site.admin.cloud()
        variables = {f"OS_{key.upper()}": value for key, value in settings["auth"].items()}
        shell = Shell(stage, site.home, **variables, OS_CACERT=settings["cacert"], OS_AUTH_TYPE="password")
        steps = re.findall(r"^## (\d\. .*)", PAGE.read_text(), re.M)
        steps.insert(2, steps[2])
        script = "".join(text for step in steps for text in commands_under(PAGE, step)).replace(
            "my-cloud/mine", site.key
        )
        output = await shell.run(f"cd\n{script}", seconds=600)

    assert set(re.findall(r"^\| (Network|FloatingIP|Volume|Router) ", output, re.M)) == {
        "Network",
        "FloatingIP",
        "Volume",
    }
    assert await resources_of(cloud, site, project_id) == {"networks": 0, "floatingips": 0, "volumes": 0}
    assert (await cloud.request(neighbor, "network", "GET", f"/v2.0/routers/{created['router']['id']}"))[0] == 200
    assert not await tenant.credential.logs_in(delivered)
    assert {row["id"] for row in await stage.keystone.projects()} & {*project_ids, neighbor_id} == {neighbor_id}
    assert [user["name"] for user in await stage.keystone.users() if user["name"].startswith("cleanup-")] == []
    assert [entry["namespace"] for entry in (await site.live())["spec"]["namespaceAssignments"]] == ["team-a"]
    await site.shell.run("c5c3-orders revoke maps --undo --yes")


async def test_pipeline_cleans_up_its_preview_and_the_deletion_records_the_projects_id(cloud, site, tmp_path_factory):
    stage = site.stage
    await site.shell.run(f"c5c3-orders plane assign {site.key} 'pr-*=member'")
    tenant = Tenant(stage, "pr-17", "pr-17", plane=site.plane)
    tenant.credential.name = "pr-17"
    async with namespaces(stage, "pr-17"), editor(stage, "pr-17") as login:
        pipeline = Shell(stage, tmp_path_factory.mktemp("pipeline"), **login)
        await pipeline.run(
            f"c5c3-orders new team pr-17 --plane {site.key} --deletion-policy Delete | kubectl apply -f -\n"
            "c5c3-orders wait -n pr-17 --timeout 3m"
        )
        project_id = await fill(cloud, site, tenant)
        assert project_id in await pipeline.run("kubectl -n pr-17 get ksproj -o wide")
        (commands,) = commands_under(PAGE.with_name("previews.md"), "Clean up a preview's project")
        await pipeline.run(f"cd\n{commands}")

    assert await resources_of(cloud, site, project_id) == {"networks": 0, "floatingips": 0, "volumes": 0}
    assert await stage.keystone.projects(name="pr-17") == []
    assert f"deleting project 'pr-17' ({project_id})" in stage.log("worker")
    (events,) = commands_under(PAGE, "If a project was deleted first")
    assert f"Deleting project 'pr-17' ({project_id}) of KeystoneProject:pr-17/pr-17" in await site.shell.run(events)


@asynccontextmanager
async def team_with_delete_policy(site, namespace):
    """Yields a Ready team in a new, assigned namespace, which is deleted after the block."""
    tenant = Tenant(site.stage, namespace, namespace, plane=site.plane)
    tenant.project.spec["deletionPolicy"] = "Delete"
    await site.shell.run(f"c5c3-orders plane assign {site.key} {namespace}=member")
    async with namespaces(site.stage, namespace):
        await tenant.ready()
        yield tenant


async def test_project_of_a_revoked_order_stays_retained_after_the_namespace_is_unassigned(site):
    stage, namespace = site.stage, unique("kept")
    async with team_with_delete_policy(site, namespace):
        await site.shell.run(
            f"c5c3-orders revoke {namespace} --yes\n"
            f"c5c3-orders plane assign {site.key} {namespace} --retain-projects\n"
            f"c5c3-orders plane unassign {site.key} {namespace}"
        )
    await site.shell.run(f"c5c3-orders revoke {namespace} --undo --yes")
    (project,) = await stage.keystone.projects(name=namespace)
    await stage.keystone.delete("projects", project["id"])


@pytest.mark.parametrize("is_unassigned_first", [False, True], ids=["assigned", "unassigned"])
async def test_retained_project_survives_its_namespace_and_the_teams_access_ends(site, is_unassigned_first):
    stage, namespace = site.stage, unique("kept")
    async with team_with_delete_policy(site, namespace) as tenant:
        delivered = await tenant.credential.delivered()
        await site.shell.run(f"c5c3-orders plane assign {site.key} {namespace} --retain-projects")
        await tenant.project.wait_for_message("ProjectReady", "is kept when this order is deleted. The namespace")
        if is_unassigned_first:
            await site.shell.run(f"c5c3-orders plane unassign {site.key} {namespace}")
        else:
            report = await site.shell.run(f"c5c3-orders selftest -n {namespace} --plane {site.key}")
            await site.shell.run(ADMIN + re.search("delete it with: openstack(.*)", report)[1])

    (project,) = await stage.keystone.projects(name=namespace)
    assert not await tenant.credential.logs_in(delivered)
    assert await stage.keystone.assignments(project=project["id"]) == []
    assert project["id"] not in json.dumps(await kube.items(stage.stack, "management", "events", site.plane.namespace))
    await stage.keystone.delete("projects", project["id"])
