"""What Keystone and keystonemiddleware make of a credential's roles and access rules."""

import re
from pathlib import Path

import pytest

from deploy.local.parts.keystone import auth_url, authority_pair
from tests.support.stack import middleware
from tests.support.stack.shell import Shell
from tests.support.stack.stage import unique, until
from tests.support.stack.tenants import Tenants


@pytest.mark.row("AC31")
async def test_restricted_credential_has_only_its_role_and_its_requests(tenants: Tenants) -> None:
    tenant = tenants()
    order = tenant.credential
    order.spec |= {"roles": ["admin"], "accessRules": [{"service": "identity", "method": "GET", "path": "/things/*"}]}
    await tenant.ready(tenant.user, tenant.project, tenant.role)
    await order.place()
    await order.wait_for_message("CredentialReady", "lacks a role in spec.roles (admin)")

    await order.edit(roles=["reader"])  # implied by member
    await order.ready_with(credentialGeneration=1)
    assert [role["name"] for role in (await order.logs_in() or {})["roles"]] == ["reader"]
    requests = ("GET /things/1", "DELETE /things/1", "GET /others/1")
    assert await middleware.statuses(tenant.stage.stack, "identity", await order.delivered(), *requests) == [
        200,
        401,
        401,
    ]


@pytest.mark.row("AC31")
async def test_grace_period_outlasts_removed_roles_and_the_loss_of_a_named_role_is_reported(tenants: Tenants) -> None:
    tenant = tenants()
    order = tenant.credential
    order.spec["roles"] = ["reader"]
    reader = tenant.order("KeystoneRoleAssignment", f"{tenant.name}-reader", **tenant.pair, role="reader")
    writer = tenant.order("KeystoneApplicationCredential", f"{tenant.name}-writer", **tenant.pair, roles=["member"])
    await tenant.ready()
    loaded = await order.delivered()

    for _ in range(2):  # `member` implies the role, which only Keystone can confirm
        await reader.delete()
        await reader.gone()
        for each in (order, writer):
            await each.resync()
            await each.is_ready()
            assert (await each.status())["previousCredentialGeneration"] == 1
        await until(tenant.credentials, lambda rows: len(rows) == 4)
        await tenant.ready(reader)
        for each in (order, writer):
            await each.resync()

    await tenant.role.delete()
    await writer.wait_for_message("CredentialReady", "lacks a role in spec.roles (member)")
    await order.ready_with(credentialGeneration=2)
    assert await order.logs_in(loaded)


@pytest.mark.row("AC31")
async def test_path_that_keystone_keeps_in_another_case_is_reported_with_a_remedy(
    tenants: Tenants, tmp_path: Path
) -> None:
    tenant = tenants()
    order = tenant.credential
    rule = {"service": "identity", "method": "GET", "path": "/v1/*/Backups/**"}
    order.spec["accessRules"] = [rule]
    await tenant.ready()
    rule["path"] = "/v1/*/backups/**"
    await order.edit(accessRules=[rule])
    reported = await order.wait_for_message("CredentialReady", "'/v1/*/Backups/**'")
    assert reported["reason"] == "CredentialFailed"

    await order.delete()
    await order.gone()
    as_user = Shell(
        tenant.stage,
        tmp_path,
        OS_AUTH_URL=auth_url(tenant.stage.stack),
        OS_CACERT=str(authority_pair(tenant.stage.stack).certificate),
        OS_USER_ID=(await tenant.user.status())["userID"],
        OS_PASSWORD=(await tenant.user.delivered())["password"],
        OS_PROJECT_ID=(await tenant.project.status())["projectID"],
    )
    await as_user.run(re.findall("`([^`]+)`", reported["message"])[0])
    await tenant.ready(order)
    delivered = await order.delivered()
    assert await middleware.statuses(tenant.stage.stack, "identity", delivered, "GET /v1/a/backups/1") == [200]


@pytest.mark.row("AC31")
async def test_service_with_a_long_description_is_reported_until_that_is_shortened(tenants: Tenants) -> None:
    tenant = tenants()
    order, keystone = tenant.credential, tenant.stage.keystone
    service = await keystone.create("services", name="wordy", type=unique("wordy"), description="x" * 256)
    order.spec["accessRules"] = [{"service": service["type"], "method": "GET", "path": "/"}]
    try:
        await tenant.ready(tenant.user, tenant.project, tenant.role)
        await (await order.place()).wait_for_message("CredentialReady", "255 characters")
        await keystone.request("PATCH", f"/services/{service['id']}", {"service": {"description": "short"}})
        await order.is_ready(120)
    finally:
        await keystone.delete("services", service["id"])
