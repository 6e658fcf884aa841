"""Orders of every Keystone kind that are created, changed and deleted during a long outage of Keystone."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable
from functools import partial

import pytest

from tests.support.stack.entries import Entry, endpoints
from tests.support.stack.services import Service, whole
from tests.support.stack.stage import Placed, Plane, Stage, until
from tests.support.stack.tenants import Tenants

pytestmark = [pytest.mark.prove, pytest.mark.timeout(2400)]

OUTAGE = 350
"""Seconds. K-ORC makes an attempt after 328 s, and the next one after 655 s."""
PATIENCE = 300

SERVED = {"namespace": "team-ext", "plane": Plane("cp-ext", "openstack-ext")}


@pytest.mark.parametrize("korc", ["has a token", "has no token"])
async def test_every_order_recovers_within_two_minutes(
    real_stack: Stage, tenants: Tenants, register: Callable[..., Service], entries: Callable[..., Entry], korc: str
) -> None:
    """With a token, K-ORC gives up on a failed write. Without one it repeats the login, with pauses up to 1,000 s."""
    new, served = tenants("new"), tenants("served", **SERVED)
    password, credential, revoked, leaving = map(tenants, ("password", "credential", "revoked", "leaving"))
    credential.credential.spec["rotation"] = {"gracePeriod": "0s"}
    reader = revoked.order("KeystoneRoleAssignment", f"{revoked.name}-reader", **revoked.pair, role="reader")
    new_service, rotated_service, leaving_service = (whole(register, stem) for stem in ("new", "rotated", "leaving"))
    new_entry, moved_entry, leaving_entry = (entries("public") for _ in range(3))
    for tenant in (password, credential, revoked, leaving):
        await tenant.ready()
    for order in (rotated_service, leaving_service, moved_entry, leaving_entry):
        await order.place()
        await order.is_ready()
    replaced = [await order.delivered() for order in (password.user, credential.credential, revoked.credential)]
    rotation = new.order(
        "CredentialRotation",
        rotated_service.name,
        target="serviceAccountPassword",
        keystoneService=rotated_service.name,
        reMint=True,
    )
    created: list[Placed] = [*new.orders, *served.orders, new_service, new_entry]
    deleted: list[Placed] = [*leaving.orders, revoked.credential, reader, leaving_service, leaving_entry]
    moved = endpoints("public", host="moved.example.com")

    async with real_stack.without("keystone"):
        if korc == "has no token":
            await real_stack.kill("korc", "standin-roleassignment")
            await real_stack.start("korc", "standin-roleassignment")
        await asyncio.gather(*(order.place() for order in created), *(order.delete() for order in deleted))
        await password.user.edit(passwordGeneration=2)
        await credential.credential.edit(credentialGeneration=2)
        await moved_entry.edit(endpoints=moved)
        await asyncio.sleep(OUTAGE)

    recovered = {f"create {order.workflow_id}": order.is_ready(PATIENCE) for order in created}
    recovered |= {f"delete {order.workflow_id}": order.gone(PATIENCE) for order in deleted}
    recovered["rotate a password"] = password.user.ready_with(PATIENCE, passwordGeneration=2)
    recovered["rotate a credential"] = credential.credential.ready_with(
        PATIENCE, credentialGeneration=2, previousCredentialID=None
    )
    recovered["move an endpoint"] = until(moved_entry.urls, partial(_are, {"public": moved[0]["url"]}), PATIENCE, 1)
    seconds = dict(zip(recovered, await asyncio.gather(*map(_timed, recovered.values())), strict=True))
    for name in sorted(seconds, key=seconds.__getitem__):
        print(f"{seconds[name]:4.0f} s  {name}")

    assert [await password.user.logs_in(values) for values in replaced] == [None, None, None]
    for order in (new.credential, served.credential, password.user, credential.credential, rotated_service):
        assert await order.logs_in()
    assert await revoked.roles() == {"member"}
    assert await real_stack.keystone.users(name=leaving.name) == []
    assert (await rotated_service.status())["account"]["passwordGeneration"] == 2, await rotation.status()
    assert max(seconds.values()) < 120


def _are(wanted: object, found: object) -> bool:
    return found == wanted


async def _timed(wait: Awaitable[object]) -> float:
    began = time.monotonic()
    await wait
    return time.monotonic() - began
