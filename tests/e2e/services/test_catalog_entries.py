"""A catalog entry beside other people's services, with the real K-ORC and Keystone."""

import asyncio

import pytest

from deploy.local import kube
from tests.support.stack.entries import endpoints
from tests.support.stack.stage import PLANES, TARGET, Plane, unique

pytestmark = pytest.mark.timeout(900)
MANAGED = {"services": {"keystone": {"mode": "Managed"}}, "infrastructure": {"database": {"host": "db"}}}


async def assign(stage, plane, *entries):
    change = {"spec": {"namespaceAssignments": list(entries)}}
    await kube.patch(stage.stack, "management", PLANES, plane.namespace, plane.name, change)


@pytest.mark.row("CE04")
@pytest.mark.parametrize(
    ("theirs", "ordered", "count"),
    [("baremetal", "baremetal", 1), ("sharev2", "shared-file-system", 1), ("alarm", "alarming", 2)],
)
async def test_existing_service_of_the_type_or_an_alias_is_a_collision_and_is_left_alone(
    real_stack, entries, theirs, ordered, count
):
    rows = [await real_stack.keystone.create("services", type=theirs, name=unique("theirs")) for _ in range(count)]
    try:
        entry = await entries("public", serviceType=ordered).place()
        assert f"of type {theirs!r}" in (await entry.reads("CatalogReady", "ServiceCollision"))["message"]
        assert await entry.child("Service", "service") is None
        await entry.delete()
        await entry.gone()
        assert sorted(await real_stack.keystone.services(type=theirs), key=str) == sorted(rows, key=str)
    finally:
        for row in rows:
            await real_stack.keystone.delete("services", row["id"])


@pytest.mark.row("CE04")
@pytest.mark.parametrize("type_", ["compute", "volumev3"])
async def test_reserved_service_types_are_refused_even_if_absent_from_the_catalog(entries, type_):
    entry = await entries("public", serviceType=type_).place()
    assert "reserves the service type" in (await entry.reads("CatalogReady", "ServiceCollision"))["message"]
    assert (await entry.rows(), await entry.children()) == ([], {})


@pytest.mark.row("CE05")
async def test_only_one_of_two_orders_for_aliases_of_a_type_is_registered(entries):
    both = await asyncio.gather(*(entries("public", serviceType=each).place() for each in ("workflow", "workflowv2")))
    reasons = [(await each.reads("CatalogReady", "CatalogRegistered", "ServiceCollision"))["reason"] for each in both]
    assert sorted(reasons) == ["CatalogRegistered", "ServiceCollision"]
    assert await both[reasons.index("ServiceCollision")].rows() == []


async def test_first_endpoint_is_not_created_if_a_foreign_service_took_the_type_meanwhile(real_stack, entries):
    entry = await entries().place()
    await entry.is_ready()
    theirs = await real_stack.keystone.create("services", type=entry.spec["serviceType"], name="theirs")
    await entry.edit(endpoints=endpoints("public"))
    await entry.reads("CatalogReady", "ServiceCollision")
    assert await entry.urls() == {}
    await real_stack.keystone.delete("services", theirs["id"])


@pytest.mark.row("CE13")
async def test_service_with_a_foreign_endpoint_survives_the_orders_deletion(real_stack, entries):
    entry = await entries("public").place()
    service = (await entry.is_ready())["status"]["serviceID"]
    theirs = await real_stack.keystone.create(
        "endpoints", service_id=service, interface="admin", url="https://other.example.com"
    )
    await entry.delete()
    await entry.gone()
    assert [each["id"] for each in await real_stack.keystone.endpoints(service)] == [theirs["id"]]
    await real_stack.keystone.delete("services", service)


@pytest.mark.row("CE03")
async def test_withdrawn_allow_catalog_entries_freezes_the_entry_but_deletion_still_works(real_stack, entries):
    plane = Plane(unique("cp"), unique("catalog"))
    await real_stack.plane(plane, MANAGED, "team-a")

    async def allow(allowed):
        await assign(real_stack, plane, {"namespace": "team-a", "allowCatalogEntries": allowed})

    try:
        await allow(True)
        entry = await entries("public", plane=plane).place()
        await entry.is_ready()
        await allow(False)
        await entry.reads("CatalogReady", "CatalogNotAllowed")
        await entry.edit(endpoints=[])
        await entry.resync()
        assert list(await entry.urls()) == ["public"]
        await entry.delete()
        await entry.gone()
        assert await entry.rows() == []
    finally:
        await real_stack.drop_plane(plane)


@pytest.mark.row("CE19")
async def test_only_the_assignment_for_the_orders_cluster_can_allow_catalog_entries(real_stack, entries):
    plane = Plane(unique("cp"), unique("catalog"))
    assignments = [
        {"namespace": "team-a", "allowCatalogEntries": True},
        {"namespace": "team-a", "targetClusterRef": {"name": TARGET}},
    ]
    await real_stack.plane(plane, MANAGED, "team-a")
    try:
        await assign(real_stack, plane, *assignments)
        entry = await entries("public", cluster="target", plane=plane).place()
        await entry.reads("CatalogReady", "CatalogNotAllowed")
        await assign(real_stack, plane, {**assignments[1], "allowCatalogEntries": True})
        await entry.is_ready()
        assert await entry.child("Service", "service") is not None
        await entry.delete()
        await entry.gone()
    finally:
        await real_stack.drop_plane(plane)
