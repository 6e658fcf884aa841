"""Rotations in a Keystone that locks users out, lets passwords expire and limits application credentials."""

import asyncio
from base64 import b64decode
from datetime import datetime, timedelta
from functools import partial

import pytest
import yaml

from deploy.local import kube
from tests.support.stack.failed_logins import failures
from tests.support.stack.services import ORDERS, account
from tests.support.stack.stage import until

LOCKOUT = 5


@pytest.fixture(scope="module", autouse=True)
async def rules(real_stack):
    compliance = {"lockout_failure_attempts": LOCKOUT, "password_expires_days": 5}
    async with real_stack.keystone_rules(security_compliance=compliance, application_credential={"user_limit": 2}):
        yield


async def test_password_and_credential_rotate_together_without_a_wrong_password(real_stack, tenants):
    tenant = tenants()
    tenant.credential.spec["rotation"] = {"gracePeriod": "0s"}
    await tenant.ready()
    for generation in (2, 3):
        async with real_stack.without("korc"):  # it forgets its tokens, and finds both changes at its start
            await tenant.credential.edit(credentialGeneration=generation)
            await tenant.user.edit(passwordGeneration=generation)

        async def state():
            assert await failures(tenant) == 0
            return await tenant.credential.status()

        await until(state, lambda status, wanted=generation: status["credentialGeneration"] == wanted, pause=0.05)
        await tenant.user.ready_with(passwordGeneration=generation)
        await tenant.credential.ready_with(previousCredentialGeneration=None)
    assert await tenant.user.logs_in()
    assert await tenant.credential.logs_in()


async def test_password_rotation_during_a_credentials_revocation_sends_no_wrong_password(tenants):
    tenant = tenants()
    tenant.credential.spec["rotation"] = {"gracePeriod": "0s"}
    await tenant.ready()

    async def state():
        assert await failures(tenant) == 0
        return await tenant.credential.status()

    for generation in (2, 3, 4):
        await tenant.credential.edit(credentialGeneration=generation)
        probe = partial(tenant.credential.child, "Project", f"credential-v{generation - 1}-probe")
        await until(probe, bool, pause=0.02)
        await tenant.user.edit(passwordGeneration=generation)
        await until(state, lambda status: "previousCredentialGeneration" not in status, pause=0.05)
        await tenant.user.ready_with(passwordGeneration=generation)
    assert await failures(tenant) == 0
    assert await tenant.user.logs_in()
    assert await tenant.credential.logs_in()


@pytest.mark.prove
@pytest.mark.timeout(600)
async def test_rotations_that_wait_for_the_admin_credential_send_no_wrong_password(real_stack, tenants):
    tenant = tenants()
    await tenant.ready()
    secret = (real_stack.stack, "management", "secrets", "openstack", "cp-admin-password-cloud")
    working = (await kube.get(*secret))["data"]
    rejected = yaml.safe_load(b64decode(working["clouds.yaml"]))
    rejected["clouds"]["admin"]["auth"]["username"] = "nobody"  # a wrong password would lock the admin out
    await kube.patch(*secret, {"stringData": {"clouds.yaml": yaml.safe_dump(rejected)}})
    try:
        await tenant.user.edit(passwordGeneration=2)
        await tenant.user.reads("UserReady", "RotationRefused", seconds=260)
        await tenant.credential.edit(credentialGeneration=2)
        await tenant.credential.wait_for_message("CredentialReady", "Credential generation 2")
        assert await tenant.credential.logs_in()
    finally:
        await kube.patch(*secret, {"data": working})

    async def state():
        assert await failures(tenant) == 0
        return await tenant.credential.status()

    await until(state, lambda status: status["credentialGeneration"] == 2, 260, pause=0.05)
    await tenant.credential.ready_with(credentialGeneration=2)
    assert await tenant.credential.logs_in()


@pytest.mark.parametrize("restart", [False, True], ids=["cached token", "first login"])
async def test_refused_password_is_withdrawn_and_rotating_the_user_fixes_it(real_stack, tenants, restart):
    tenant = tenants()
    await tenant.ready()
    if restart:
        await real_stack.kill("korc")
        await real_stack.start("korc")
    user = (await tenant.user.status())["userID"]
    await real_stack.keystone.request("PATCH", f"/users/{user}", {"user": {"password": "set by an administrator"}})
    await tenant.credential.edit(credentialGeneration=2)
    await tenant.credential.wait_for_message("CredentialReady", "could lock the user out")
    await tenant.credential.quiet()
    assert "clouds.yaml" not in (await tenant.credential.child("Secret", "mint-cloud")).get("data", {})
    assert 0 < await failures(tenant) < LOCKOUT
    assert await tenant.credential.logs_in()

    await tenant.user.handle.execute_update("rotate")
    await tenant.credential.ready_with(credentialGeneration=2)
    assert await tenant.credential.logs_in()


async def test_password_rotation_is_scheduled_before_keystone_expires_the_password(tenants, register):
    tenant, rotation = tenants(), {"mode": "Scheduled"}
    service = register(
        account=lambda name: account(name, "member", credentialType="ApplicationCredential", rotation=rotation)
    )
    await asyncio.gather(tenant.ready(tenant.user), service.place())
    await service.is_ready()
    for status in (await tenant.user.status(), (await service.status())["account"]):
        left = datetime.fromisoformat(status["nextPasswordRotation"]) - datetime.now().astimezone()
        assert timedelta(days=3.9) < left < timedelta(days=4.1)

    delivered, past = await service.credentials(), {"lastPasswordRotation": "2020-01-01T00:00:00Z"}
    await kube.patch(
        service.stage.stack,
        "management",
        ORDERS,
        service.namespace,
        service.name,
        {"status": {"account": past}},
        "status",
    )
    await service.resync()
    await until(service.status, lambda status: status["account"]["passwordGeneration"] == 2)
    await service.is_ready()
    assert await service.credentials() == delivered
    await service.handle.execute_update("rotate")
    await until(service.credentials, delivered.__ne__)
    assert await service.logs_in()


@pytest.mark.prove
@pytest.mark.timeout(600)
async def test_rotation_blocked_by_keystones_credential_limit_is_reported_after_three_minutes(tenants):
    tenant = tenants()
    other = tenant.order("KeystoneApplicationCredential", f"{tenant.name}-other", **tenant.pair)
    await tenant.ready()
    await tenant.credential.edit(credentialGeneration=2)
    assert (await tenant.credential.wait_for_message("CredentialReady", "403"))["status"] == "True"
    failed = await tenant.credential.reads("CredentialReady", "CredentialFailed", seconds=200)
    assert "403" in failed["message"]
    assert await tenant.credential.logs_in()
    await other.delete()
    await tenant.credential.ready_with(200, credentialGeneration=2)


async def test_expired_password_is_replaced_although_its_secret_is_not_delivered(real_stack, tenants):
    tenant = tenants()
    await tenant.ready(tenant.user)
    async with real_stack.without("worker"):  # as if it were stopped for five days
        expired = {"status": {"resource": {"passwordExpiresAt": "2020-01-06T00:00:00Z"}}}
        await tenant.user.patch_child("User", "user", expired, "status")
        await tenant.user.backdate("lastPasswordRotation")
        await real_stack.delete(tenant.cluster, "secrets", tenant.namespace, f"{tenant.name}-credentials")
    await tenant.user.ready_with(30, passwordGeneration=2)
    assert await tenant.user.logs_in()
