"""A KeystoneService reports the other services of its type, without reading the whole catalog."""

import pytest

from activities.api.kubernetes.kinds import KORC_SERVICE
from activities.keystone.children.adoption import SERVICE_TYPE
from tests.support.services import CATALOG

pytestmark = pytest.mark.usefixtures("short_lingering")


async def ready_service(registered, name, type_):
    return await registered.ready(name, catalog={**CATALOG, "serviceType": type_}, account=None)


async def label(registered, ref, labels):
    child = registered.name(ref, "service")
    await registered.admin.patch(KORC_SERVICE, registered.world.plane_ns, child, {"metadata": {"labels": labels}})


async def test_services_of_an_alias_are_reported_with_and_without_the_type_label(registered):
    await registered.plane()
    await ready_service(registered, "labelled", "volumev3")
    unlabelled = await ready_service(registered, "unlabelled", "volumev2")
    await ready_service(registered, "unrelated", "dns")
    await label(registered, unlabelled, {SERVICE_TYPE: None})

    before = await registered.versions()
    await registered.world.reconcile(unlabelled)
    assert await registered.versions() == before, "only a new child gets the label"

    message = await registered.message(await ready_service(registered, "volumes", "block-storage"), "CatalogReady")
    assert [f"service '{name}'" in message for name in ("labelled", "unlabelled", "unrelated")] == [True, True, False]


async def test_services_of_other_types_and_imports_for_access_rules_are_not_read(registered, monkeypatch):
    await registered.plane()
    await ready_service(registered, "zones", "dns")
    like_an_import = await ready_service(registered, "rules", "rating")
    await label(registered, like_an_import, {SERVICE_TYPE: None, "c5c3.io/keystoneapplicationcredential-name": "app"})
    images = await ready_service(registered, "images", "image")

    management, read = registered.world.clusters.management, set()
    list_objects = management.list

    async def record(kind, *args, **options):
        listed = await list_objects(kind, *args, **options)
        read.update(item["metadata"]["name"] for item in listed["items"] if kind == KORC_SERVICE)
        return listed

    monkeypatch.setattr(management, "list", record)
    await registered.world.reconcile(images)
    assert read == {registered.name(images, "service")}
