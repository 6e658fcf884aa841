"""Application credentials in Keystone: their rights, their overlap and their expiry, also for a KeystoneService."""

import ssl
from collections.abc import Callable

import aiohttp
import pytest

from deploy.local import kube
from deploy.local.parts import keystone
from tests.support.stack.services import ORDERS, RESOURCES, SECRETS, Service, account
from tests.support.stack.stage import Object, condition, until
from tests.support.stack.tenants import Tenant, Tenants

PAST = "2020-01-01T00:00:00Z"


async def makes_another(tenant: Tenant) -> int:
    """Keystone's status for a request, with the delivered credential, to create another."""
    here, values = tenant.stage.stack, await tenant.credential.delivered()
    login = {"id": values["application_credential_id"], "secret": values["application_credential_secret"]}
    auth = {"identity": {"methods": ["application_credential"], "application_credential": login}}
    trust = ssl.create_default_context(cafile=keystone.authority_pair(here).certificate)
    async with aiohttp.ClientSession(f"{keystone.auth_url(here)}/", connector=aiohttp.TCPConnector(ssl=trust)) as http:
        token = await http.post("auth/tokens", json={"auth": auth})
        path = f"users/{(await token.json())['token']['user']['id']}/application_credentials"
        headers = {"X-Auth-Token": token.headers["X-Subject-Token"]}
        return (await http.post(path, json={"application_credential": {"name": "more"}}, headers=headers)).status


@pytest.mark.row("AC01", "AC07", "AC16")
async def test_old_credential_outlives_a_rotation_and_ending_the_schedule_gives_one_without_expiry(
    tenants: Tenants,
) -> None:
    tenant = tenants()
    order = tenant.credential
    await tenant.ready()
    first, since = await order.delivered(), condition(await order.live(), "CredentialReady")["lastTransitionTime"]
    token = await order.logs_in() or {}
    assert (token["project"]["name"], {each["name"] for each in token["roles"]}) == (tenant.name, {"member", "reader"})
    assert await makes_another(tenant) == 403

    await order.backdate("lastRotation")
    await order.ready_with(credentialGeneration=2, previousCredentialGeneration=1)
    assert await order.delivered() != first
    assert await order.logs_in()
    assert await order.logs_in(first)
    await order.backdate("previousCredentialDeleteAt")
    await order.ready_with(previousCredentialGeneration=None)
    assert await order.logs_in(first) is None

    await order.edit(rotation={"interval": "0s"})
    assert (await order.ready_with(credentialGeneration=2, nextRotation=None))["credentialExpiresAt"]
    await order.edit(rotation={"gracePeriod": "745h"})  # the expiry is now less than one grace period away
    status = await order.ready_with(credentialGeneration=3, nextRotation=None, credentialExpiresAt=None)
    assert [each["id"] for each in await tenant.credentials() if not each["expires_at"]] == [status["credentialID"]]
    assert condition(await order.live(), "CredentialReady")["lastTransitionTime"] == since


@pytest.mark.row("AC23")
async def test_a_credential_that_an_earlier_order_left_is_never_delivered(tenants: Tenants) -> None:
    tenant = tenants()
    order = tenant.credential
    await tenant.ready()
    await order.patch_child(
        "ApplicationCredential", "credential-v1", {"spec": {"managedOptions": {"onDelete": "detach"}}}
    )
    await order.delete()
    await order.gone()
    (left,) = await tenant.credentials()

    await order.place()
    await order.reads("CredentialReady", "CredentialFailed")
    assert await order.delivered() == {}
    await order.edit(credentialGeneration=2)
    status = await order.ready_with(credentialGeneration=2)
    assert await order.logs_in()
    assert {each["id"] for each in await tenant.credentials()} == {left["id"], status["credentialID"]}


async def test_a_credential_is_revoked_although_keystone_refuses_its_user(tenants: Tenants) -> None:
    tenant = tenants()
    await tenant.ready()
    user = (await tenant.user.status())["userID"]
    await tenant.stage.keystone.request("PATCH", f"/users/{user}", {"user": {"password": "set by an admin"}})
    await tenant.credential.delete()
    await tenant.credential.gone()
    assert await tenant.credentials() == []


@pytest.mark.prove
async def test_a_credential_is_made_and_revoked_on_a_recreated_project(tenants: Tenants) -> None:
    """K-ORC still has a token for the former project of that name."""
    tenant = tenants()
    project, order = tenant.project, tenant.credential
    await tenant.ready()
    await tenant.stage.delete("management", RESOURCES["Project"], project.plane.namespace, f"{project.prefix}project")
    await project.wait_for_message(
        "ProjectReady", "Delete the KeystoneApplicationCredentials and KeystoneRoleAssignments"
    )
    for each in (order, tenant.role):
        await each.delete()
        await each.gone()
    await tenant.ready()
    assert await order.logs_in()
    await order.delete()
    await order.gone()
    assert await tenant.credentials() == []


@pytest.mark.prove
async def test_a_deleted_login_secret_does_not_hold_the_deletion(tenants: Tenants) -> None:
    tenant = tenants()
    order = tenant.credential
    await tenant.ready()
    await tenant.stage.delete("management", SECRETS, order.plane.namespace, f"{order.prefix}mint-cloud")
    await order.delete()
    await order.gone()
    assert await tenant.credentials() == []


async def backdate(service: Service, fields: Object) -> None:
    where = (service.stage.stack, "management", ORDERS, service.namespace, service.name)
    await kube.patch(*where, {"status": {"account": fields}}, "status")
    await service.handle.signal("resync")


@pytest.mark.row("A14")
async def test_a_service_rotates_by_schedule_and_changes_its_credential_type(register: Callable[..., Service]) -> None:
    service = await register(
        "typed", account=lambda name: account(name, "reader", rotation={"mode": "Scheduled"})
    ).place()
    logs_in = service.stage.keystone.login_with

    async def following(before: dict[str, str]) -> dict[str, str]:
        after = await until(service.credentials, before.__ne__)
        await service.is_ready()
        assert await logs_in(after["clouds.yaml"])
        return after

    first = await following({})
    await backdate(service, {"lastPasswordRotation": PAST})
    password = await following(first)
    assert await logs_in(first["clouds.yaml"]) is None

    await service.edit(account={"credentialType": "ApplicationCredential"})
    one = await following(password)
    assert set(one) == {"clouds.yaml", "application_credential_id", "application_credential_secret", "cacert"}
    assert "password" not in (await service.stored() or {})["data"]
    await service.handle.execute_update("rotate")
    two = await following(one)
    assert await logs_in(one["clouds.yaml"])
    await service.edit(account={"roles": ["member"]})
    three = await following(two)
    assert "member" in {each["name"] for each in (await service.logs_in() or {})["roles"]}

    await service.edit(account={"credentialType": "Password"})
    assert await following(three) == password
    assert await logs_in(three["clouds.yaml"])
    await service.edit(account={"rotation": {"gracePeriod": "0s"}})
    await until(service.status, lambda status: "applicationCredential" not in status["account"])
    assert await logs_in(three["clouds.yaml"]) is None
    assert await service.child("Secret", "mint-cloud") is None

    await service.edit(account={"credentialType": "ApplicationCredential"})
    await following(password)
    await service.delete()
    await service.gone()
    await service.left_nothing()
