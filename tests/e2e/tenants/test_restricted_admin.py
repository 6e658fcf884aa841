"""Revocations on a plane whose admin is a restricted application credential, which may delete no other credential."""

import asyncio

import pytest

from tests.support.stack.restricted_admin import plane
from tests.support.stack.stage import unique
from tests.support.stack.tenants import Tenant

__all__ = ["plane"]  # a fixture

pytestmark = pytest.mark.timeout(900)


async def delete_credential_after(tenant, **change):
    """Changes the user in Keystone, deletes the credential's order, and waits for the admin's 403."""
    await tenant.ready()
    await change_user(tenant, **change)
    await tenant.credential.delete()
    await tenant.credential.wait_for_message("Ready", "403")
    assert len(await tenant.credentials()) == 1


async def change_user(tenant, **change):
    id_ = (await tenant.user.status())["userID"]
    await tenant.stage.keystone.request("PATCH", f"/users/{id_}", {"user": change})


async def test_a_credential_is_revoked_once_its_users_login_works_again(real_stack, plane):
    disabled, changed = (Tenant(real_stack, unique(stem), plane=plane) for stem in ("disabled", "changed"))

    async def enabled_again():
        await delete_credential_after(disabled, enabled=False)
        await change_user(disabled, enabled=True)
        await disabled.credential.gone()

    async def rotated():
        await delete_credential_after(changed, password=unique("by-hand"))
        await changed.user.edit(passwordGeneration=2)
        await changed.credential.gone()

    await asyncio.gather(enabled_again(), rotated())
    assert await disabled.credentials() == await changed.credentials() == []
    await asyncio.gather(disabled.remove(), changed.remove())
