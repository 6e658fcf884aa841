"""Placement, Glance, Barbican, Neutron, Cinder and Nova as one cloud, configured by `new service` and the manual.

The tenant stores something in each service. The tests then run three times: with the first credentials, and after
each of two rounds of `rotate --now` for every order and a restart. The later rounds need the first one.
"""

import shlex
from contextlib import AsyncExitStack
from pathlib import Path

import aiohttp
import pytest

from deploy.local import processes
from deploy.local.demo import placement
from deploy.local.demo.orders import PROJECT, TENANT
from deploy.local.parts import kubelet
from tests.support.stack import images
from tests.support.stack.api_servers import IMAGES, Service, needs_linux, own_call, running
from tests.support.stack.people import editor
from tests.support.stack.samples import placed
from tests.support.stack.stage import until
from tests.support.stack.vhosts import needs_broker

pytestmark = [pytest.mark.alone, pytest.mark.timeout(900), needs_broker, needs_linux]

IMAGE = "33333333-3333-4333-8333-333333333333"
# A container runtime sets the first two. The stack needs the others to find its processes.
OF_ANY_CONTAINER = ("PATH", "HOME", processes.FOLDER_MARK, processes.PART_MARK, "SPT_NOENV")


@pytest.fixture(scope="module")
async def project(real_stack):
    async with placed(real_stack, TENANT):
        yield (await PROJECT.read(real_stack.stack))["status"]["projectID"]


@pytest.fixture(scope="module")
async def migrated(real_stack, project, tmp_path_factory):
    folder = tmp_path_factory.mktemp("cloud")
    async with editor(real_stack, "team-b", services=True) as login, AsyncExitStack() as orders:
        services = {name: Service(real_stack, name, folder, login) for name in IMAGES}
        for service in services.values():
            await orders.enter_async_context(service.ordered())
            await service.migrate()
        yield services


@pytest.fixture(scope="module", params=[0, 1, 2], ids=["first", "rotated", "rotated-twice"])
async def cloud(request, migrated, project):
    if request.param:
        for service in migrated.values():
            previous = service.passwords()
            await service.rotate_now()
            # In one round the Job runs again, as at an upgrade. In the other, the restart alone must suffice.
            await (service.migrate() if request.param == 2 else service.script("true"))
            assert previous.isdisjoint(service.passwords())
    async with running(*migrated.values()):
        if not request.param:
            await store_data(migrated, project)
        yield migrated


async def store_data(cloud, project):
    await placement.allocate(cloud["placement"].stage.stack, project, cores=2)
    image = {"id": IMAGE, "name": "kept", "disk_format": "raw", "container_format": "bare"}
    await cloud["glance"].request("POST", "/v2/images", image)
    await cloud["glance"].request("PUT", f"/v2/images/{IMAGE}/file", bytes(1 << 20))
    secret = {"name": "kept", "payload": "text", "payload_content_type": "text/plain"}
    await cloud["barbican"].request("POST", "/v1/secrets", secret)
    network = (await cloud["neutron"].request("POST", "/v2.0/networks", {"network": {"name": "kept"}}))["network"]
    await cloud["neutron"].request("POST", "/v2.0/ports", {"port": {"name": "kept", "network_id": network["id"]}})
    await cloud["cinder"].request("POST", "/volumes", {"volume": {"name": "kept", "size": 1, "imageRef": IMAGE}})
    await cloud["nova"].run("openstack --os-cloud admin flavor create small --id small --disk 1")
    for daemon in ("conductor", "scheduler"):
        await own_call(cloud["nova"], daemon)  # waits for its queue
    await create_server(cloud["nova"], "kept")


async def create_server(nova, name):
    """Returns the server once it has failed for lack of a hypervisor. The conductor then stores it in cell0."""
    server = {"name": name, "imageRef": IMAGE, "flavorRef": "small", "networks": "none"}
    path = f"/servers/{(await nova.request('POST', '/servers', {'server': server}))['server']['id']}"
    return (await until(lambda: nova.request("GET", path), lambda got: "fault" in got["server"], pause=1))["server"]


@pytest.mark.parametrize("name", IMAGES)
async def test_only_a_service_that_answers_200_without_a_token_has_an_http_probe(cloud, name):
    """The kubelet records a warning event for every probe that gets 300."""
    async with aiohttp.request("GET", f"http://{cloud[name].address}/", allow_redirects=False) as response:
        assert response.status == (200 if "httpGet" in cloud[name].pod["containers"][0]["readinessProbe"] else 300)


@pytest.mark.parametrize("name", IMAGES)
async def test_server_has_only_the_printed_variables_and_what_the_manual_lists(cloud, name):
    service, recipe = cloud[name], images.recipe(name)
    in_pods = processes.marked(service.stage.stack.folder, kubelet.POD)
    server = min((each for each in in_pods if service.address in each.cmdline()), key=lambda each: each.create_time())
    root = Path(f"/proc/{server.pid}/root")

    command = shlex.split(recipe.command(service.address))
    assert server.cmdline()[2:] == command[1:], "the first two words are Python and the script `uwsgi`"

    printed = {variable["name"] for variable in service.pod["containers"][0]["env"]}
    assert server.environ().keys() - printed == set(OF_ANY_CONTAINER)

    files = {f"/{file.relative_to(root)}": file.read_text() for file in root.glob(f"etc/{name}/**/*.*")}
    assert files.keys() == {*recipe.packaged_files, *recipe.own_files}
    assert all(files[path] == images.shown_content(path) for path in recipe.own_files)

    mounts = [line.split() for line in Path(f"/proc/{server.pid}/mounts").read_text().splitlines()]
    writable = {path for _, path, _, options, *_ in mounts if options.startswith("rw")}
    assert {path for path in writable if not path.startswith(("/dev", "/proc"))} == {"/tmp", *recipe.volumes}
    assert not (root / "var/lib/cinder").exists()

    assert Path(f"/proc/{server.pid}/uid_map").read_text().split()[0] == "42424"
    assert "CapEff:\t0000000000000000" in Path(f"/proc/{server.pid}/status").read_text()


async def test_tenant_follows_the_reference_to_its_secret_although_a_proxy_changed_the_host(cloud):
    (secret,) = (await cloud["barbican"].request("GET", "/v1/secrets", Host="behind-a-proxy.invalid"))["secrets"]
    # Check the address first, so that a wrong reference sends the token nowhere.
    assert secret["secret_ref"].startswith(f"http://{cloud['barbican'].address}/v1/secrets/")
    assert (await cloud["barbican"].request("GET", secret["secret_ref"]))["name"] == "kept"


async def test_tenant_reads_its_usage_from_placement(cloud, project):
    assert await cloud["placement"].request("GET", f"/usages?project_id={project}") == {"usages": {"VCPU": 2}}


@pytest.mark.parametrize(
    ("name", "path"),
    [
        ("glance", "/v2/images"),
        ("barbican", "/v1/secrets"),
        ("neutron", "/v2.0/networks"),
        ("cinder", "/volumes"),
        ("nova", "/servers"),
    ],
)
async def test_tenant_lists_what_it_stored_with_the_first_credentials(cloud, name, path):
    listed = (await cloud[name].request("GET", path))[path.rpartition("/")[2]]
    assert "kept" in [each["name"] for each in listed]


async def test_new_server_passes_through_glance_the_conductor_the_scheduler_and_placement(cloud):
    assert (await create_server(cloud["nova"], "new"))["fault"]["message"].startswith("No valid host")
    assert "GET /allocation_candidates" in cloud["placement"].log.read_text()
    assert "Failed to retrieve allocation candidates" not in cloud["nova"].log.read_text()


async def test_nova_finds_its_conductor_once_in_the_database_of_cell1(cloud):
    """A list of servers would skip a cell that is down. A second mapping of the cell would list the conductor twice."""
    command = "openstack --os-cloud admin compute service list --service nova-conductor -f value -c Binary"
    assert (await cloud["nova"].run(command)).split() == ["nova-conductor"]


@pytest.mark.parametrize(
    ("name", "target", "result"),
    [
        ("nova", "conductor", "conductor"),
        ("nova", "neutron", "['kept']"),
        ("nova", "cinder", "403"),  # Cinder accepts the token, but its policy has no rule for the role service
        ("cinder", "nova", "404"),
        ("neutron", "nova", "404"),
        ("neutron", "placement", "['demo-host']"),
    ],
)
async def test_service_calls_another_with_its_own_credential(cloud, name, target, result):
    assert await own_call(cloud[name], target) == result


@pytest.mark.parametrize("name", IMAGES)
async def test_no_container_prints_a_password(cloud, name):
    passwords, log = cloud[name].passwords(), cloud[name].log.read_text()
    assert len(passwords) >= 2
    assert not any(password in log for password in passwords)
