"""KeystoneService: the schedule of an account, its type of credential, and the namespaces of built-in services."""

from datetime import datetime

import pytest

from tests.support.services import ACCOUNT, CATALOG
from tests.support.steps.credentials import ID, valid
from tests.support.tenants import SERVICE, Tenant, ago, hours


@pytest.mark.row("A14")
async def test_a_schedule_rotates_the_password(tenant: Tenant) -> None:
    order = await tenant.order(SERVICE, account={**ACCOUNT, "rotation": {"mode": "Scheduled"}})
    assert hours(ago(), (await order.converge())["account"]["nextPasswordRotation"]) == pytest.approx(720, abs=0.1)
    before = await order.delivered.values()

    with tenant.untouched("leases"):
        await order.edit(account={"rotation": {"mode": "Manual"}})
        await order.set_status(account={"lastPasswordRotation": ago(days=400)})
        assert "nextPasswordRotation" not in (await order.converge())["account"]
        assert order.verdicts[1].until is None
        await order.edit(account={"rotation": {"mode": "Scheduled", "interval": "8760h"}})
        status = await order.converge()
        assert await order.converge() == status
    first = status["account"]["nextPasswordRotation"]
    assert 0 < hours(ago(), first) <= 8760
    assert order.verdicts[1].until == datetime.fromisoformat(first)

    await order.set_status(account={"scheduledFrom": ago(hours=8761)})
    tenant.pushes = False
    await order.settle()
    assert await order.children("password") == {"password-v1"}
    tenant.pushes = True
    account = (await order.converge())["account"]
    assert (account["passwordGeneration"], account.get("scheduledFrom")) == (2, None)
    assert hours(account["lastPasswordRotation"], account["nextPasswordRotation"]) == 8760
    assert (await order.delivered.values())["password"] != before["password"]


async def test_credential_type_can_be_switched_to_application_credential_and_back(tenant: Tenant) -> None:
    order = await tenant.order(SERVICE, account=ACCOUNT)
    before = await order.converge(), await order.children(), await order.delivered.values()

    await order.edit(account={"credentialType": "ApplicationCredential"})
    live = (await order.converge())["account"]["applicationCredential"]
    values = await order.delivered.values()
    assert set(values) == {"clouds.yaml", ID, "application_credential_secret"}
    assert values[ID] == live["credentialID"]
    assert "v3applicationcredential" in values["clouds.yaml"]
    assert not {"nextRotation", "credentialExpiresAt"} & live.keys()

    await order.edit(account={"credentialType": "Password"})
    tenant.pushes = False
    await order.settle()
    await order.set_status(account={"applicationCredential": {"previousCredentialDeleteAt": ago(seconds=1)}})
    await order.settle()
    assert (valid(tenant), await order.delivered.values()) == ([1], values)
    tenant.pushes = True
    assert (await order.converge(), await order.children(), await order.delivered.values()) == before
    assert valid(tenant) == []


async def test_application_credentials_overlap_in_a_rotation_and_are_deleted_with_the_order(tenant: Tenant) -> None:
    rotation = {"mode": "Scheduled", "interval": "10h", "gracePeriod": "2h"}
    order = await tenant.order(
        SERVICE, account={**ACCOUNT, "credentialType": "ApplicationCredential", "rotation": rotation}
    )
    await order.converge()
    await order.set_status(account={"applicationCredential": {"lastRotation": ago(hours=10)}})
    account = (await order.converge())["account"]
    live = account["applicationCredential"]
    assert (valid(tenant), account["passwordGeneration"], account.get("nextPasswordRotation")) == ([1, 2], 1, None)
    assert hours(live["lastRotation"], live["previousCredentialDeleteAt"]) == 2
    assert order.verdicts[1].until == datetime.fromisoformat(live["previousCredentialDeleteAt"])
    assert (await order.delivered.values())[ID] == live["credentialID"]
    for type_ in ("Password", "ApplicationCredential"):
        await order.edit(account={"credentialType": type_})
        await order.converge()
    assert valid(tenant) == [2, 3], "the retired generation keeps its grace period"
    await order.remove()
    assert (valid(tenant), await order.children()) == ([], set())


async def test_namespace_of_each_built_in_service_of_the_plane_is_allowed(tenant: Tenant) -> None:
    await tenant.registered.listed()
    order = await tenant.order(SERVICE, catalog=CATALOG)
    for service in ("neutron", "cinder", "nova", "octavia"):
        assert (await order.reconcile())[0] == "NamespaceNotAllowed"
        await tenant.edit_plane(services={service: {"namespace": {"name": order.ref.namespace}}})
        assert (await order.reconcile())[0] == "ProbingForCollision"
        await tenant.edit_plane(services={service: None})
