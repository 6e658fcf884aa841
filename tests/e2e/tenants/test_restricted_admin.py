"""Revocations on a plane whose admin is a restricted application credential, which may delete no other credential."""

from __future__ import annotations

import asyncio

import pytest
import yaml

from deploy.local import kube
from tests.support.command_line import run
from tests.support.stack.admins import administrator, saved
from tests.support.stack.stage import Plane, unique
from tests.support.stack.tenants import Tenant

pytestmark = pytest.mark.timeout(900)


@pytest.fixture
async def plane(real_stack, tmp_path):
    here, plane = real_stack.stack, Plane(unique("mine"), "my-cloud")
    async with administrator(real_stack) as admin, real_stack.served_namespace(plane):
        clouds = saved(tmp_path, mine=await admin.cloud_with_credential())
        words = ("plane", "init", plane.name, "-n", plane.namespace, "--assign", "team-a=member")
        printed = await run(here, *words, OS_CLIENT_CONFIG_FILE=clouds)
        assert printed.code == 0, printed.err
        await kube.apply(here, "management", list(yaml.safe_load_all(printed.out)))
        yield plane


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
