"""A tenant's orders while Keystone, OpenBao, K-ORC or the worker is away."""

from __future__ import annotations

import asyncio
from functools import partial

import pytest

from tests.support.stack.stage import condition, until
from tests.support.stack.tenants import Ordered, Tenants

pytestmark = pytest.mark.timeout(900)


async def cleared(order: Ordered, kind: str, suffix: str) -> None:
    """Waits until K-ORC has latched a transport error on the child, and the order has cleared it."""
    await until(partial(order.child, kind, suffix), lambda child: "korc-transport-unlatched-at" in str(child))


@pytest.mark.row("U09", "U25", "R11", "AC19", "AC25")
async def test_a_keystone_outage_heals_and_leaves_no_access_behind(tenants: Tenants) -> None:
    tenant = tenants()
    keystone = tenant.stage.keystone
    leaving = tenant.order("KeystoneApplicationCredential", f"{tenant.name}-leaving", **tenant.pair)
    await tenant.ready()
    revoked = await leaving.delivered()
    heals, loses = (tenant.order("KeystoneUser", f"{tenant.name}-{each}") for each in ("heals", "loses"))
    reader = tenant.order("KeystoneRoleAssignment", f"{tenant.name}-reader", **tenant.pair, role="reader")
    async with tenant.stage.without("standin-roleassignment"):
        await reader.place()
        await until(partial(reader.child, "Role", "role"), lambda role: bool((role or {}).get("status", {}).get("id")))
        await tenant.stage.kill("keystone")
    async with tenant.stage.without("keystone"):
        await asyncio.gather(
            heals.place(), loses.place(), leaving.delete(), tenant.credential.edit(credentialGeneration=2)
        )
        await asyncio.gather(cleared(heals, "User", "user"), cleared(loses, "User", "user"))
        await cleared(tenant.credential, "ApplicationCredential", "credential-v2")
        await reader.says("AssignmentReady", "connection refused")
        await leaving.says("Ready", "stays valid until Keystone responds")
        assert await leaving.child("Secret", "mint-cloud")
        assert condition(await tenant.credential.live(), "Ready")["status"] == "True"
    stranger = await keystone.create("users", name=loses.name, domain_id="default", password="theirs")
    await loses.delete()

    await asyncio.gather(heals.is_ready(120), reader.is_ready(120), loses.gone(120), leaving.gone(120))
    await tenant.credential.ready_with(120, credentialGeneration=2)
    assert await heals.logs_in()
    assert await tenant.credential.logs_in()
    assert await leaving.logs_in(revoked) is None
    assert await tenant.roles() == {"member", "reader"}
    assert await keystone.login(loses.name, "theirs")
    await keystone.delete("users", stranger["id"])


@pytest.mark.row("U18", "AC08", "AC18")
async def test_nothing_is_delivered_or_ended_before_the_backup(tenants: Tenants) -> None:
    tenant = tenants()
    raised, credential = tenant.order("KeystoneUser", f"{tenant.name}-raised"), tenant.credential
    credential.spec["rotation"] = {"gracePeriod": "0s"}
    await tenant.ready()
    orders = (tenant.user, raised, credential)
    before = [await each.delivered() for each in orders]
    async with tenant.stage.without("external-secrets"):
        await tenant.user.backdate("lastPasswordRotation")
        await asyncio.gather(raised.edit(passwordGeneration=2), credential.edit(credentialGeneration=2))
        await tenant.user.says("UserReady", "the scheduled password rotation waits until")
        await raised.reads("DeliveryReady", "BackupNotSynced")
        await credential.says("CredentialReady", "the delivered Secret still holds it")
        assert [await each.delivered() for each in orders] == before
        assert await tenant.user.logs_in()
        assert await credential.logs_in()
    await asyncio.gather(tenant.user.ready_with(passwordGeneration=2), raised.ready_with(passwordGeneration=2))
    await credential.ready_with(credentialGeneration=2, previousCredentialID=None)
    for order, old in zip(orders, before, strict=True):
        assert (await order.delivered()).items() <= (await order.stored() or {})["data"].items()
        assert await order.logs_in()
        assert await order.logs_in(old) is None


@pytest.mark.row("R12", "AC20")
async def test_a_new_password_stops_neither_a_role_nor_a_deletion(tenants: Tenants) -> None:
    tenant = tenants()
    await tenant.ready()
    async with tenant.stage.without("korc"):
        await tenant.credential.delete()
        await tenant.user.edit(passwordGeneration=2)
        await tenant.role.reads("AssignmentReady", "WaitingForUser")
        assert await tenant.roles() == {"member"}
    await tenant.role.is_ready()
    await tenant.credential.gone()
    assert (await tenant.roles(), await tenant.credentials()) == ({"member"}, [])


@pytest.mark.prove
@pytest.mark.row("AC12")
@pytest.mark.parametrize(
    "after", ["Secret/secret-v2", "ApplicationCredential/credential-v2", "Project/credential-v1-probe"]
)
async def test_a_rotation_continues_after_the_worker_is_killed(tenants: Tenants, after: str) -> None:
    tenant = tenants()
    order = tenant.credential
    order.spec["rotation"] = {"gracePeriod": "0s"}
    await tenant.ready()
    await order.backdate("lastRotation")
    await until(partial(order.child, *after.split("/")), bool, pause=0.005)
    await tenant.stage.kill("worker")
    assert await order.logs_in()
    await tenant.stage.start("worker")
    status = await order.ready_with(credentialGeneration=2, previousCredentialID=None)
    assert [each["id"] for each in await tenant.credentials()] == [status["credentialID"]]
    assert await order.logs_in()
