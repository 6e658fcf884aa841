"""Endpoints that Keystone's administrator has added to an ordered service, or has disabled."""

import pytest

from deploy.local import kube
from tests.support.fakes.rules import V3
from tests.support.stack.entries import endpoints
from tests.support.stack.korc_version import korc_version
from tests.support.stack.stage import PLANES, Plane, unique, until

pytestmark = pytest.mark.timeout(900)
MANAGED = {"services": {"keystone": {"mode": "Managed"}}, "infrastructure": {"database": {"host": "db"}}}


@pytest.fixture
async def add_endpoint(real_stack):
    """Adds an endpoint for a second region to a Ready entry's service, as an administrator does."""
    keystone, services = real_stack.keystone, []
    region = await keystone.create("regions", id=unique("region"))

    async def add(entry, interface, url):
        services.append((await entry.is_ready())["status"]["serviceID"])
        fields = {"service_id": services[-1], "region_id": region["id"], "interface": interface, "url": url}
        return (await keystone.create("endpoints", **fields))["id"]

    yield add
    for service in services:
        await keystone.delete("services", service)
    await keystone.delete("regions", region["id"])


async def urls_by_id(stage):
    return {row["id"]: row["url"] for row in await stage.keystone.endpoints()}


async def test_an_entry_cannot_take_over_an_endpoint_by_declaring_its_url(real_stack, add_endpoint, entries):
    entry, url = await entries("public").place(), "https://two.example.com/internal"
    theirs = await add_endpoint(entry, "internal", url)

    await entry.edit(endpoints=[*endpoints("public"), {"interface": "internal", "url": url}])
    declared = (await entry.judged())["status"]
    await entry.edit(endpoints=endpoints("public", "internal"))
    await entry.judged()
    redirected = (await urls_by_id(real_stack)).get(theirs)
    await entry.delete()
    await entry.gone()
    # K-ORC 3 creates a second endpoint in the ControlPlane's region. Version 2.6 would adopt the other region's.
    ready = "True" if korc_version() == V3 else "False"
    assert (declared, redirected, (await urls_by_id(real_stack)).get(theirs)) == (ready, url, url)


async def test_without_its_plane_a_deleted_entry_leaves_a_foreign_endpoint(real_stack, add_endpoint, entries):
    plane, url = Plane(unique("cp"), unique("catalog")), "https://two.example.com/public"
    where = ("management", PLANES, plane.namespace, plane.name)
    await real_stack.plane(plane, MANAGED, "team-a")
    try:
        allowed = [{"namespace": "team-a", "allowCatalogEntries": True}]
        await kube.patch(real_stack.stack, *where, {"spec": {"namespaceAssignments": allowed}})
        entry = await entries("public", plane=plane).place()
        theirs = await add_endpoint(entry, "public", url)

        await real_stack.delete(*where)
        await until(lambda: kube.get(real_stack.stack, *where), lambda live: live is None)
        await entry.delete()
        await entry.gone()
        await until(entry.children, lambda children: not children)
        assert (await urls_by_id(real_stack)).get(theirs) == url
    finally:
        await real_stack.drop_plane(plane)


async def test_a_new_url_leaves_a_disabled_endpoint_disabled(real_stack, entries):
    entry = await entries("public").place()
    service = (await entry.is_ready())["status"]["serviceID"]
    (row,) = await real_stack.keystone.endpoints(service)
    await real_stack.keystone.request("PATCH", f"/endpoints/{row['id']}", {"endpoint": {"enabled": False}})

    await entry.edit(endpoints=endpoints("public", host="moved.example.com"))
    await until(entry.urls, lambda urls: "moved" in urls.get("public", ""))
    assert [each["enabled"] for each in await real_stack.keystone.endpoints(service)] == [False]
