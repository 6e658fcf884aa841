"""Follows the pages on offboarding and previews with the real Nova, Cinder and Neutron, and retains projects."""

import asyncio
import json
import re
from contextlib import asynccontextmanager

import pytest

from deploy.local import kube
from deploy.local.parts import planes
from tests import ROOT
from tests.support.pages import commands_under
from tests.support.stack import intruder
from tests.support.stack.api_servers import needs_linux
from tests.support.stack.people import editor
from tests.support.stack.previews import namespaces, restoring_assignments
from tests.support.stack.quota_services import assign
from tests.support.stack.shell import Shell
from tests.support.stack.stage import CP, PLANES, unique, until
from tests.support.stack.tenants import Tenant
from tests.support.stack.vhosts import Vhost, needs_broker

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


async def kill_at(shell, command, text):
    """Runs the command, and kills it as soon as it has printed the text."""
    await shell.run(
        f"""cd; {command} > killed.log 2>&1 &
        until grep -q '{text}' killed.log; do kill -0 $! || {{ cat killed.log; exit 1; }}; sleep 0.05; done
        kill -9 $! || true""",
        seconds=300,
    )


async def temporary_users(stage):
    return [user["name"] for user in await stage.keystone.users() if user["name"].startswith("c5c3-offboard-")]


def writes_of_the_cli(stage):
    """Counts the CLI's writes in the audit log of the API server, and all writes of projects and users in Keystone."""
    events = map(json.loads, (stage.stack.folder / "logs" / "audit-management.jsonl").read_text().splitlines())
    writes = [each for each in events if each["verb"] in ("create", "update", "patch", "delete")]
    in_keystone = re.findall(r"(?:POST|PUT|PATCH|DELETE) /v3/(?:users|projects)", stage.log("keystone"))
    assert in_keystone
    return sum("admin" in each["user"]["username"] for each in writes), len(in_keystone)


async def test_offboard_leaves_nothing_of_a_team_although_it_is_killed_after_each_step(cloud, site):
    stage, neighbor = site.stage, site.tenant
    _, created = await cloud.request(neighbor, "network", "POST", "/v2.0/routers", {"router": {}})
    tenant = Tenant(stage, unique("maps"), "maps", plane=site.plane)
    tenant.project.spec["projectName"] = f"-{tenant.name} $(id) 'x'"
    neighbor_id = (await neighbor.project.status())["projectID"]
    second = tenant.order("KeystoneProject", "second", projectName=f"{neighbor_id} {tenant.name}")
    second.spec["deletionPolicy"] = "Delete"
    person = {"name": planes.PERSON, "domainName": "Default"}
    tenant.order("KeystoneRoleAssignment", "person", user=person, projectRef={"name": "second"}, role="member")
    database = intruder.database(stage, namespace="maps", cluster="management", policy="Retain")
    vhost = Vhost(stage, "RabbitMQVhost", unique("bus"), "maps", "management", CP, {})
    await site.shell.run(f"c5c3-orders plane assign {site.key} maps=member --user-domain Default")
    await assign(site, "compute.cores=20", "volume.gigabytes=20", "network.router=5", entry="maps")
    async with restoring_assignments(stage), namespaces(stage, "maps"):
        await site.shell.run(f"c5c3-orders plane assign {CP.namespace}/{CP.name} maps")
        await tenant.ready()
        for order in (database, vhost):
            await order.place()
            await order.is_ready()
        project_id = await fill(cloud, site, tenant)
        project_ids = {project_id, (await second.status())["projectID"]}
        delivered = await tenant.credential.delivered()

        # The administrator's password is in the environment, as it is after sourcing an openrc file.
        settings = site.admin.cloud()
        variables = {f"OS_{key.upper()}": value for key, value in settings["auth"].items()}
        shell = Shell(stage, site.home, **variables, OS_CACERT=settings["cacert"], OS_AUTH_TYPE="password")
        (revoke,), (delete,) = (
            commands_under(PAGE, title) for title in ("Revoke the team's access", "Delete everything")
        )
        revoke, delete = revoke.strip(), delete.strip()

        before = writes_of_the_cli(stage)
        plan = await shell.run(f"{delete} --dry-run")
        assert writes_of_the_cli(stage) == before
        assert (plan.count("- Deletes project"), "volumes: 1" in plan, "manually" in plan) == (2, True, False)

        await shell.run(f"{revoke} --yes")
        assert not await tenant.credential.logs_in(delivered)
        assert await resources_of(cloud, site, project_id) == {"networks": 1, "floatingips": 1, "volumes": 1}

        await intruder.pause(tenant.credential)
        await kill_at(shell, f"{delete} --yes", "Revoked the access")
        running = asyncio.create_task(shell.run(f"cd; {delete} --yes & echo $! > pid; wait || true", seconds=300))
        await until(lambda: temporary_users(stage), bool, 120)
        await shell.run("kill -9 $(cat ~/pid)")
        await running
        for step in ("Deleting the namespace", "Deleted project"):
            await kill_at(shell, f"{delete} --yes", step)
        output = await shell.run(f"{delete} --yes", seconds=300)
        assert await shell.run(f"{delete} --yes", seconds=300)
        entries = (await kube.get(stage.stack, "management", PLANES, CP.namespace, CP.name))["spec"]
        assert "maps" not in [entry["namespace"] for entry in entries["namespaceAssignments"]]

    assert await resources_of(cloud, site, project_id) == {"networks": 0, "floatingips": 0, "volumes": 0}
    assert (await cloud.request(neighbor, "network", "GET", f"/v2.0/routers/{created['router']['id']}"))[0] == 200
    assert {row["id"] for row in await stage.keystone.projects()} & {*project_ids, neighbor_id} == {neighbor_id}
    assert (await temporary_users(stage), await stage.keystone.users(name=tenant.name)) == ([], [])
    assert [entry["namespace"] for entry in (await site.live())["spec"]["namespaceAssignments"]] == ["team-a"]
    assert f"Kept vhost {vhost.vhost}." in output
    await shell.run(f"c5c3-orders audit --plane {site.key}")
    explained = await shell.run(f"! c5c3-orders explain {database.workflow_id}")
    assert f"kept schema '{database.schema}', because" in " ".join(explained.split())
    await shell.run(
        re.search(f"Kept schema {database.schema}. To delete it: (.*)", output)[1].replace("mariadb -e", "true")
    )

    async with namespaces(stage, "maps"):
        assert "was created again" in await shell.run(f"! {delete} --yes")
    await site.shell.run("c5c3-orders revoke maps --undo --yes")
    await cloud.request(neighbor, "network", "DELETE", f"/v2.0/routers/{created['router']['id']}")


async def test_offboard_keeps_each_project_that_others_may_use(cloud, site):
    stage, keystone, name = site.stage, site.stage.keystone, unique("mixed")
    offboard = f"c5c3-orders offboard {name} --delete --yes --os-cloud admin"
    tenant = Tenant(stage, name, name, plane=site.plane)
    orders = {part: tenant.order("KeystoneProject", f"{name}-{part}") for part in ("shared", "manual", "taken")}
    existing = await keystone.create("projects", name=f"{name}-existing", domain_id="default")
    tenant.order("KeystoneProject", existing["name"], existing=True)
    await site.shell.run(f"c5c3-orders plane assign {site.key} {name}=member --project {existing['name']}")
    async with namespaces(stage, name):
        await tenant.ready()
        ids = {part: (await order.status())["projectID"] for part, order in {**orders, "rbac": tenant.project}.items()}
        await site.shell.run(f"c5c3-orders plane assign {site.key} team-a --project {name}-shared")
        (person,), (member,) = await keystone.users(name=planes.PERSON), await keystone.roles("member")
        await keystone.assign(person["id"], ids["manual"], member["id"])
        squatter = await keystone.create("users", name=f"c5c3-offboard-{ids['taken']}", domain_id="default")
        _, body = await cloud.request(tenant, "network", "POST", "/v2.0/networks", {"network": {}})
        rule = {"object_type": "network", "object_id": body["network"]["id"], "action": "access_as_shared"}
        policy = {"rbac_policy": {**rule, "target_tenant": ids["shared"]}}
        assert (await cloud.request(tenant, "network", "POST", "/v2.0/rbac-policies", policy))[0] == 201

        output = await site.shell.run(f"! {offboard}", seconds=300)
        causes = {
            "shared": "shared with team-a",
            "manual": "manually granted",
            "taken": "409",
            "rbac": "shares network",
        }
        for part, cause in causes.items():
            assert re.search(rf"^Kept project .*{ids[part]}\), because .*{cause}", output, re.M), output
        assert await keystone.users(name=squatter["name"]) == [squatter]
        await keystone.delete("users", squatter["id"])
        await site.shell.run(f"! {offboard} --project {ids['manual']} --project {ids['rbac']}", seconds=300)

    left = {row["id"] for row in await keystone.projects()} & {*ids.values(), existing["id"]}
    assert left == {ids["shared"], existing["id"]}
    assert "belongs to a ControlPlane" in await site.shell.run(
        f"c5c3-orders plane assign {site.key} my-cloud\n! c5c3-orders offboard my-cloud --os-cloud admin --yes"
    )
    await site.shell.run(f"c5c3-orders revoke {name} --undo --yes")
    for id_ in left:
        await keystone.delete("projects", id_)


@pytest.fixture
async def kept_assignments(real_stack):
    """`offboard` unassigns a namespace from the stack's ControlPlane too."""
    async with restoring_assignments(real_stack):
        yield


async def test_offboard_of_a_target_cluster_ignores_forged_orders_and_waits_for_git(cloud, site, kept_assignments):
    stage, victim = site.stage, (await site.tenant.project.status())["projectID"]
    offboard = "c5c3-orders offboard team-a@edge-1 --delete --yes --os-cloud admin"
    plane = f"kubectl -n my-cloud label controlplane {site.plane.name} kustomize.toolkit.fluxcd.io/name"
    await site.shell.run(f"c5c3-orders plane assign {site.key} team-a@edge-1=member\n{plane}=cloud")
    async with site.team(cluster="target") as far:
        await far.ready(far.project)
        own = (await far.project.status())["projectID"]
        await intruder.pause(far.project)
        forged = {"status": {"projectID": victim}}
        await kube.patch(stage.stack, "target", "keystoneprojects.c5c3.io", "team-a", far.name, forged, "status")
        output = await site.shell.run(f"! {offboard}", seconds=300)
        assert ("In its source, set retainProjects: true" in output, victim in output) == (True, False)
        await site.shell.run(f"{plane}-")
        assert "On cluster edge-1, run" in await site.shell.run(f"! {offboard}", seconds=300)
        await intruder.unpause(far.project)
    await site.shell.run(offboard, seconds=300)
    assert {row["id"] for row in await stage.keystone.projects()} & {own, victim} == {victim}
    assert await site.tenant.credential.logs_in()
    await site.shell.run("c5c3-orders revoke team-a@edge-1 --undo --yes")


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
