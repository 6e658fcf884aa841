"""What Keystone and keystonemiddleware make of a credential's roles and access rules."""

import pytest

from tests.support.stack import middleware
from tests.support.stack.tenants import Tenants


@pytest.mark.row("AC31")
async def test_restricted_credential_has_only_its_role_and_its_requests(tenants: Tenants) -> None:
    tenant = tenants()
    order = tenant.credential
    order.spec |= {"roles": ["admin"], "accessRules": [{"service": "identity", "method": "GET", "path": "/things/*"}]}
    await tenant.ready(tenant.user, tenant.project, tenant.role)
    await order.place()
    await order.says("CredentialReady", "lacks a role in spec.roles (admin)")

    await order.edit(roles=["reader"])  # implied by member
    await order.ready_with(credentialGeneration=1)
    assert [role["name"] for role in (await order.logs_in() or {})["roles"]] == ["reader"]
    requests = ("GET /things/1", "DELETE /things/1", "GET /others/1")
    assert await middleware.statuses(tenant.stage.stack, "identity", await order.delivered(), *requests) == [
        200,
        401,
        401,
    ]
