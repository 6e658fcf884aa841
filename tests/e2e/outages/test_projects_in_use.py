"""Without a `deletionPolicy`, a project is retained if the real Nova, Cinder or Neutron has something in it."""

import asyncio
import ssl
from contextlib import AsyncExitStack, asynccontextmanager, closing, suppress
from functools import partial
from urllib.parse import urlsplit

import pytest
import yaml

from deploy.local import kube
from deploy.local.authority import LOCAL_NAMES, issue
from deploy.local.parts import keystone
from tests.support.command_line import found, run
from tests.support.stack.api_servers import needs_linux
from tests.support.stack.reused_names import deleted
from tests.support.stack.services import account
from tests.support.stack.stage import CP, PLANES, until
from tests.support.stack.vhosts import needs_broker

pytestmark = [pytest.mark.timeout(900), needs_broker, needs_linux]


async def set_endpoints(stage, plane, urls):
    change = {"spec": {"quotaEndpoints": urls}}
    await kube.patch(stage.stack, "management", PLANES, plane.namespace, plane.name, change)


async def is_retained(site, tenant):
    await tenant.remove()
    projects = await site.stage.keystone.projects(name=tenant.name)
    for project in projects:
        await site.stage.keystone.delete("projects", project["id"])
    return bool(projects)


async def allocate_floating_ip(cloud, site, tenant):
    as_admin = "openstack --os-cloud admin"
    await site.shell.run(
        f"{as_admin} network create --external {tenant.name}\n"
        f"{as_admin} subnet create --network {tenant.name} --subnet-range 203.0.113.0/24 --no-dhcp {tenant.name}"
    )
    _, body = await cloud.request(tenant, "network", "GET", f"/v2.0/networks?name={tenant.name}")
    request = {"floatingip": {"floating_network_id": body["networks"][0]["id"]}}
    assert (await cloud.request(tenant, "network", "POST", "/v2.0/floatingips", request))[0] == 201


@asynccontextmanager
async def behind_tls(cloud, folder):
    """Puts a TLS proxy with Keystone's CA in front of each service, and its address into the catalog."""
    api, leaf = cloud.stage.keystone, issue(keystone.authority_pair(cloud.stage.stack), folder, "proxy", LOCAL_NAMES)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(leaf.certificate, leaf.key)

    async def copy(reader, writer):
        with suppress(OSError), closing(writer):
            while data := await reader.read(65536):
                writer.write(data)

    async def forward(url, reader, writer):
        from_service, to_service = await asyncio.open_connection(url.hostname, url.port)
        await asyncio.gather(copy(reader, to_service), copy(from_service, writer))

    async def set_url(endpoint, url):
        await api.request("PATCH", f"/endpoints/{endpoint['id']}", {"endpoint": {"url": url}})

    async with AsyncExitStack() as cleanup:
        for url in map(urlsplit, cloud.urls.values()):
            proxy = await asyncio.start_server(partial(forward, url), "127.0.0.1", 0, ssl=context)
            cleanup.callback(proxy.close)
            address = f"https://127.0.0.1:{proxy.sockets[0].getsockname()[1]}"
            for endpoint in (each for each in await api.endpoints() if url.netloc in each["url"]):
                await set_url(endpoint, address + urlsplit(endpoint["url"]).path)
                cleanup.push_async_callback(set_url, endpoint, endpoint["url"])
        yield


async def test_plane_init_protects_a_project_with_a_volume_or_floating_ip_and_not_an_empty_one(cloud, site, tmp_path):
    warning = found(await run(site.stage.stack, "doctor", "-o", "json"), site.key, "even if that has servers")
    assert warning["state"] == "warn"
    init = f"c5c3-orders plane init {site.key} --keep-assigned"
    assert "without TLS" in await site.shell.run(f"{init} 2>&1 >/dev/null")
    async with behind_tls(cloud, tmp_path):
        assert "quotaEndpoints" not in await site.shell.run(f"{init} --no-quota-endpoints")
        said = await site.shell.run(f"({init} | kubectl apply -f -) 2>&1")
        assert (await site.live())["spec"].get("quotaEndpoints", {}).keys() == cloud.urls.keys(), said
        await only_projects_in_use_are_retained(cloud, site)


async def only_projects_in_use_are_retained(cloud, site):
    async with site.team() as stores, site.team() as routes, site.team() as empty:
        await asyncio.gather(stores.ready(), routes.ready(), empty.ready())
        assert await cloud.create(stores, "volume") == 202
        await allocate_floating_ip(cloud, site, routes)
        _, body = await cloud.request(empty, "network", "GET", "/v2.0/security-groups")
        assert [group["name"] for group in body["security_groups"]] == ["default"]
        assert [await is_retained(site, tenant) for tenant in (stores, routes, empty)] == [True, True, False]
    events = str(await kube.items(site.stage.stack, "management", "events", site.plane.namespace))
    assert ("in use (volumes: 1)" in events, "in use (floating IPs: 1)" in events) == (True, True)


async def test_services_project_with_a_volume_is_retained(real_stack, cloud, register):
    def ordered(name):
        return account(f"{name}-project", "member", credentialType="ApplicationCredential")

    orders = [await register(stem, account=ordered).place() for stem in ("stores", "empty")]
    ids = [(await order.is_ready())["status"]["account"]["projectID"] for order in orders]
    auth = yaml.safe_load((await orders[0].credentials())["clouds.yaml"])["clouds"]["admin"]["auth"]
    token, _ = await real_stack.keystone.token(auth["application_credential_id"], auth["application_credential_secret"])
    assert (await cloud.request_with(token, "volume", "POST", "/volumes", {"volume": {"size": 1}}))[0] == 202
    await set_endpoints(real_stack, CP, cloud.urls)
    try:
        await deleted(*orders)
    finally:
        await set_endpoints(real_stack, CP, None)
    assert [row["id"] for row in await real_stack.keystone.projects() if row["id"] in ids] == ids[:1]
    await real_stack.keystone.delete("projects", ids[0])


async def test_access_ends_at_once_and_the_project_is_retained_while_a_service_hangs(cloud, site):
    await set_endpoints(site.stage, site.plane, cloud.urls)
    async with site.team() as tenant:
        await tenant.ready()
        with cloud.nova_suspended():
            await asyncio.gather(*(order.delete() for order in tenant.orders))
            await until(partial(site.stage.keystone.users, name=tenant.name), lambda users: not users)
            await until(tenant.project.status, lambda status: "The project is retained if" in str(status))
            await tenant.project.gone(240)
        assert await is_retained(site, tenant)
