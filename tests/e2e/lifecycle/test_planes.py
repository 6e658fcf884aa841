"""A plane that the product serves, from `plane init` through a changed password and its own replacement."""

import asyncio

import pytest
import yaml

from deploy.local import kube
from tests.support.command_line import run
from tests.support.stack.admins import administrator, saved
from tests.support.stack.stage import PLANES, Plane, condition, unique, until
from tests.support.stack.tenants import Tenant

pytestmark = pytest.mark.timeout(900)


async def test_plane_reports_a_changed_admin_password_and_can_be_recreated_without_changing_orders(
    real_stack, tmp_path
):
    here, plane = real_stack.stack, Plane(unique("mine"), "my-cloud")
    where = ("management", PLANES, plane.namespace, plane.name)
    tenant = Tenant(real_stack, unique("tenant"), plane=plane)

    async def apply(admin, *options):
        words = ("plane", "init", plane.name, "-n", plane.namespace, "--assign", "team-a=member", *options)
        printed = await run(here, *words, OS_CLIENT_CONFIG_FILE=saved(tmp_path, mine=admin.cloud()))
        assert printed.code == 0, printed.err
        await kube.apply(here, "management", list(yaml.safe_load_all(printed.out)))

    async def reads(reason):
        await until(
            lambda: kube.get(here, *where), lambda live: condition(live, "AdminCredentialReady").get("reason") == reason
        )

    async def state():
        statuses = [(await each.is_ready())["status"] for each in tenant.orders]
        ids = [{key: value for key, value in status.items() if key.endswith("ID")} for status in statuses]
        return ids, await tenant.credential.delivered()

    async with administrator(real_stack) as admin, real_stack.served_namespace(plane):
        try:
            await apply(admin)
            await tenant.ready()
            before = await state()

            await admin.change_password()
            await real_stack.temporal.get_workflow_handle(f"ControlPlane:{plane.namespace}/{plane.name}").signal(
                "changed"
            )
            await reads("AuthenticationFailed")
            await tenant.project.reads("ProjectReady", "WaitingForAdminCredential")
            assert await tenant.credential.logs_in()
            explained = await run(here, "explain", f"controlplane/{plane.name}", "-n", plane.namespace)
            assert f"c5c3-orders resync ControlPlane:{plane.namespace}/{plane.name}" in " ".join(explained.out.split())
            await apply(admin)
            await reads("AdminCredentialReady")
            assert await state() == before

            await real_stack.delete(*where)
            await asyncio.gather(*(each.reads("Ready", "NotAllReady") for each in tenant.orders))
            await apply(admin, "--without-secret")
            assert await state() == before
        finally:
            await tenant.remove()
    assert (
        await real_stack.keystone.users(name=tenant.name) == await real_stack.keystone.projects(name=tenant.name) == []
    )
