"""Orders recover from a long outage of Keystone, and from the deletion of their secret store. `-s` prints the times."""

import asyncio
import time
from collections.abc import Awaitable, Callable
from functools import partial

import pytest

from activities.api.planes.openbao import TENANT_STORE
from deploy.local import kube
from tests.support.fakes.external_secrets import STORE_FINALIZER
from tests.support.stack.entries import Entry, endpoints
from tests.support.stack.services import PUSHES, Service, full_service
from tests.support.stack.stage import Object, Placed, Plane, Stage, until
from tests.support.stack.tenants import Tenants

pytestmark = [pytest.mark.prove, pytest.mark.timeout(2400)]

OUTAGE = 350
"""Seconds. K-ORC makes an attempt after 328 s, and the next one after 655 s."""
PATIENCE = 300

STORES = "secretstores.external-secrets.io"
SERVED = {"namespace": "team-ext", "plane": Plane("cp-ext", "openstack-ext")}


@pytest.mark.parametrize("korc", ["has a token", "has no token"])
async def test_every_order_recovers_within_two_minutes_after_a_keystone_outage(
    real_stack: Stage, tenants: Tenants, register: Callable[..., Service], entries: Callable[..., Entry], korc: str
) -> None:
    """With a token, K-ORC gives up on a failed write. Without one it repeats the login, with pauses up to 1,000 s."""
    new, served = tenants("new"), tenants("served", **SERVED)
    password, credential, revoked, leaving = map(tenants, ("password", "credential", "revoked", "leaving"))
    credential.credential.spec["rotation"] = {"gracePeriod": "0s"}
    reader = revoked.order("KeystoneRoleAssignment", f"{revoked.name}-reader", **revoked.pair, role="reader")
    new_service, rotated_service, leaving_service = (
        full_service(register, stem) for stem in ("new", "rotated", "leaving")
    )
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


async def test_deleted_store_of_a_served_plane_is_recreated(
    real_stack: Stage, tenants: Tenants, register: Callable[..., Service]
) -> None:
    """The stack's External Secrets sets no finalizer on a store, so the test does what version 2.9 does."""
    here = real_stack.stack
    tenant = tenants("store", **SERVED)
    service = full_service(register, "store", **SERVED)
    await tenant.ready()
    await service.place()
    await service.is_ready()
    orders = (tenant.user, tenant.credential, service)
    backups = [(await order.stored() or {})["data"] for order in orders]

    async def delete_store(namespace: str) -> None:
        where = ("management", STORES, namespace, TENANT_STORE)
        held = await kube.patch(here, *where, {"metadata": {"finalizers": [STORE_FINALIZER]}})
        uid = held["metadata"]["uid"]
        await real_stack.delete(*where)
        await until(partial(kube.items, here, "management", PUSHES, namespace), partial(_have_policy, "None"))
        await kube.patch(here, *where, {"metadata": {"finalizers": None}})
        await until(partial(kube.get, here, *where), lambda new: new and new["metadata"]["uid"] != uid)
        await until(partial(kube.items, here, "management", PUSHES, namespace), partial(_have_policy, "Delete"))

    for namespace in ("openstack-ext", "team-ext"):
        print(f"{await _timed(delete_store(namespace)):4.0f} s  the store of {namespace} is in use again")
    for order in orders:
        await order.is_ready()
    assert [(await order.stored() or {})["data"] for order in orders] == backups

    await tenant.remove()
    assert await tenant.user.stored("metadata") is None


def _have_policy(policy: str, pushes: list[Object]) -> bool:
    return {push["spec"]["deletionPolicy"] for push in pushes} == {policy}
