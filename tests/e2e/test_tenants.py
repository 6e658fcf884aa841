"""A tenant's four orders together, from creation through rotation to deletion."""

from __future__ import annotations

import pytest

from tests.e2e.tenants import Tenants

pytestmark = pytest.mark.real


@pytest.mark.row("U01", "U10", "R01", "AC06", "AC21")
async def test_a_tenant_logs_in_rotates_and_leaves_nothing(tenants: Tenants) -> None:
    tenant = tenants()
    user, credential, keystone = tenant.user, tenant.credential, tenant.stage.keystone
    credential.spec["rotation"] = {"gracePeriod": "1s"}
    await tenant.ready()
    password, first = await user.delivered(), await credential.delivered()
    unscoped, scoped = await user.logs_in(), await credential.logs_in()
    assert unscoped
    assert (unscoped["user"]["domain"]["name"], unscoped.get("project")) == ("Default", None)
    assert scoped
    (member,) = (each["id"] for each in scoped["roles"] if each["name"] == "member")
    await tenant.role.ready_with(roleID=member, userID=scoped["user"]["id"], projectID=scoped["project"]["id"])

    await user.edit(passwordGeneration=4)
    await user.ready_with(passwordGeneration=4)
    assert await user.logs_in(password) is None
    assert await user.logs_in()
    assert [name for name in await user.children() if "password" in name] == ["Secret/password-v4"]
    assert await credential.logs_in(first)

    await credential.is_ready()
    await credential.handle.execute_update("rotate")
    status = await credential.ready_with(credentialGeneration=2, previousCredentialID=None)
    assert [each["id"] for each in await tenant.credentials()] == [status["credentialID"]]
    assert await credential.logs_in()
    assert await credential.logs_in(first) is None

    await tenant.remove()
    assert await keystone.users(name=tenant.name) == await keystone.projects(name=tenant.name) == []
    for each in (user, credential):
        assert (await each.delivered(), await each.stored("metadata")) == ({}, None)
