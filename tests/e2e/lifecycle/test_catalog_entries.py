"""A catalog entry, and a requested rotation, from creation to deletion."""

import re

import pytest

from deploy.local.parts.keystone import REGION
from tests.support.stack.entries import endpoints
from tests.support.stack.services import HAS_REGIONS, account
from tests.support.stack.stage import CP, until
from tests.support.stack.tenants import Ordered

pytestmark = pytest.mark.timeout(900)


@pytest.mark.row("CE01", "CE07", "CE08", "CE13")
@pytest.mark.parametrize("cluster", ["management", "target"])
async def test_entry_appears_in_the_catalog_can_be_changed_and_is_removed(entries, cluster):
    entry = await entries(cluster=cluster).place()
    await entry.ready_with(serviceName=entry.name, endpoints=None)
    (service,) = await entry.rows()
    await entry.edit(endpoints=endpoints("public", "internal"))
    message = (await entry.wait_for_message("CatalogReady", "with 2 endpoints"))["message"]
    ids = {each["interface"]: each["id"] for each in await entry.stage.keystone.endpoints(service["id"])}
    await entry.ready_with(
        serviceID=service["id"], endpoints=[{"interface": each, "id": ids[each]} for each in ("public", "internal")]
    )

    in_region = ["https://dns.example.com/public"] if HAS_REGIONS else []
    assert await entry.found_in(REGION) == in_region
    for region, id_ in re.findall(r"openstack endpoint set --region (\w+) (\w+)", message):
        await entry.stage.keystone.request("PATCH", f"/endpoints/{id_}", {"endpoint": {"region_id": region}})
    await entry.edit(endpoints=endpoints("public", host="moved.example.com"))
    await entry.wait_for_message("CatalogReady", "with 1 endpoint")
    assert await entry.urls() == {"public": "https://moved.example.com/public"}
    assert await entry.found_in(REGION) == ["https://moved.example.com/public"]
    await until(entry.children, lambda found: not [name for name in found if name.endswith("-probe")])

    await entry.delete()
    await entry.gone()
    assert await entry.rows() == await entry.stage.keystone.endpoints(service["id"]) == []


@pytest.mark.row("CR01")
@pytest.mark.parametrize("credential", ["Password", "ApplicationCredential"])
async def test_credentialrotation_becomes_ready_once_the_new_credential_is_delivered(register, credential):
    service = await register(account=lambda name: {**account(name, "member"), "credentialType": credential}).place()
    await service.is_ready()
    before = await service.credentials()
    spec = {"target": "serviceAccountPassword", "keystoneService": service.name, "reMint": True}
    rotation = await Ordered(
        service.stage, "CredentialRotation", service.name, service.namespace, "management", CP, spec
    ).place()
    try:
        await rotation.reads("Ready", "RotationTriggered")
        assert (await service.credentials())["clouds.yaml"] != before["clouds.yaml"]
        assert await service.logs_in()
        await rotation.resync()
        status = (await service.is_ready())["status"]["account"]
        generations = status["passwordGeneration"], status.get("applicationCredential", {}).get("credentialGeneration")
        assert generations == ((2, None) if credential == "Password" else (1, 2))
    finally:
        await rotation.delete()
    assert await rotation.live() is None
