"""Without a `deletionPolicy`, a project is retained if the real Nova, Cinder or Neutron has something in it."""

import asyncio
from functools import partial

import pytest

from deploy.local import kube
from tests.support.stack.api_servers import needs_linux
from tests.support.stack.stage import PLANES, until
from tests.support.stack.vhosts import needs_broker

pytestmark = [pytest.mark.timeout(900), needs_broker, needs_linux]


async def set_endpoints(site, urls):
    change = {"spec": {"quotaEndpoints": urls}}
    await kube.patch(site.stage.stack, "management", PLANES, site.plane.namespace, site.plane.name, change)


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


async def test_project_with_a_volume_or_floating_ip_is_retained_and_an_empty_one_is_deleted(cloud, site):
    await set_endpoints(site, cloud.urls)
    async with site.team() as stores, site.team() as routes, site.team() as empty:
        await asyncio.gather(stores.ready(), routes.ready(), empty.ready())
        assert await cloud.create(stores, "volume") == 202
        await allocate_floating_ip(cloud, site, routes)
        _, body = await cloud.request(empty, "network", "GET", "/v2.0/security-groups")
        assert [group["name"] for group in body["security_groups"]] == ["default"]
        assert [await is_retained(site, tenant) for tenant in (stores, routes, empty)] == [True, True, False]
    events = str(await kube.items(site.stage.stack, "management", "events", site.plane.namespace))
    assert ("in use (volumes: 1)" in events, "in use (floating IPs: 1)" in events) == (True, True)


async def test_access_ends_at_once_and_the_project_is_retained_while_a_service_hangs(cloud, site):
    await set_endpoints(site, cloud.urls)
    async with site.team() as tenant:
        await tenant.ready()
        with cloud.nova_suspended():
            await asyncio.gather(*(order.delete() for order in tenant.orders))
            await until(partial(site.stage.keystone.users, name=tenant.name), lambda users: not users)
            await until(tenant.project.status, lambda status: "The project is retained if" in str(status))
            await tenant.project.gone(240)
        assert await is_retained(site, tenant)
