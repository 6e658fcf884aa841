"""Rotations while OpenBao, External Secrets, K-ORC or the worker is down."""

import asyncio
from collections.abc import Callable
from functools import partial

import pytest

from activities.api.temporal.replies import Rotated
from tests.support.stack.services import (
    GENERATION,
    Service,
    account,
    with_account,
)
from tests.support.stack.stage import Stage, until
from tests.support.stack.tenants import Tenants

pytestmark = pytest.mark.timeout(600)
Register = Callable[..., Service]


@pytest.mark.row("A12")
@pytest.mark.parametrize("part", ["openbao", "external-secrets"])
async def test_a_rotation_waits_for_the_end_of_an_outage(
    real_stack: Stage, register: Callable[..., Service], part: str
) -> None:
    service = register("preflight", account=lambda name: account(f"{name}-project", "member"))
    await service.place()
    await service.is_ready()
    assert await service.handle.execute_update("rotate", result_type=Rotated) == Rotated(generation=2, delivered=True)
    before = await service.credentials()
    async with real_stack.without(part):
        answer = await service.handle.execute_update("rotate", result_type=Rotated)
        assert await service.logs_in() is not None
        assert (answer.generation, answer.delivered) == (2, False)
        assert "The rotation waits until ExternalSecret" in answer.waits_on
    await until(service.credentials, lambda data: data["password"] != before["password"])
    assert (await service.is_ready())["status"]["account"]["passwordGeneration"] == 3
    assert await service.logs_in() is not None


@pytest.mark.row("U18", "AC08", "AC18")
async def test_new_credentials_are_delivered_and_old_ones_revoked_only_after_the_backup(tenants: Tenants) -> None:
    tenant = tenants()
    raised, credential = tenant.order("KeystoneUser", f"{tenant.name}-raised"), tenant.credential
    credential.spec["rotation"] = {"gracePeriod": "0s"}
    await tenant.ready()
    orders = (tenant.user, raised, credential)
    before = [await each.delivered() for each in orders]
    first_expiry = (await credential.status())["credentialExpiresAt"]
    async with tenant.stage.without("external-secrets"):
        await tenant.user.backdate("lastPasswordRotation")
        await asyncio.gather(raised.edit(passwordGeneration=2), credential.edit(credentialGeneration=2))
        await tenant.user.wait_for_message("UserReady", "the scheduled password rotation waits until")
        await raised.reads("DeliveryReady", "BackupNotSynced")
        await credential.wait_for_message("CredentialReady", "the delivered Secret still contains it")
        assert (await credential.status())["deliveredCredentialExpiresAt"] == first_expiry
        assert [await each.delivered() for each in orders] == before
        assert await tenant.user.logs_in()
        assert await credential.logs_in()
    await asyncio.gather(tenant.user.ready_with(passwordGeneration=2), raised.ready_with(passwordGeneration=2))
    await credential.ready_with(credentialGeneration=2, previousCredentialID=None, deliveredCredentialExpiresAt=None)
    for order, old in zip(orders, before, strict=True):
        delivered = {key: value for key, value in (await order.delivered()).items() if key != "cacert"}
        assert delivered.items() <= (await order.stored() or {})["data"].items()
        assert await order.logs_in()
        assert await order.logs_in(old) is None


@pytest.mark.row("R12", "AC20")
async def test_password_rotation_neither_removes_a_role_nor_blocks_a_credentials_deletion(tenants: Tenants) -> None:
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


@pytest.mark.row("A11", "A12")
async def test_one_password_per_generation_despite_concurrent_requests_and_worker_kills(
    real_stack: Stage, register: Register
) -> None:
    """Reconciliations and worker kills keep the password.

    Concurrent requests yield one generation, and a request made while the worker is down is served later.
    """
    service = with_account(register, "once")
    await service.place()
    await service.is_ready()
    first = await service.passwords()
    for _ in range(3):
        await service.update("resync_now")
    await real_stack.kill("worker")
    await real_stack.start("worker")
    await service.update("resync_now")
    assert await service.passwords() == first

    answers = await asyncio.gather(service.update("rotate"), service.update("rotate"), service.nudge())
    assert {each["generation"] for each in answers if each} <= {2, 3}
    await service.resync()
    live = await service.is_ready()
    reached = live["status"]["account"]["passwordGeneration"]
    assert reached == max(each["generation"] for each in answers if each)
    assert set(await until(service.passwords, lambda found: set(found) == {reached})) == {reached}
    assert await service.logs_in() is not None

    await real_stack.kill("worker")
    try:
        await service.nudge()
        await service.nudge()
    finally:
        await real_stack.start("worker")
    await until(service.live, lambda live: (live or {})["status"]["account"]["passwordGeneration"] == reached + 1)
    await service.is_ready()
    await until(service.passwords, lambda found: set(found) == {reached + 1})
    user = await service.child("User", "user")
    assert user is not None
    assert user["metadata"]["annotations"][GENERATION] == str(reached + 1)
    assert await service.logs_in() is not None
