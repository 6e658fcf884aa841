"""KeystoneUser: its waits, its claim and its schedule."""

import asyncio
import re
from datetime import datetime

import pytest

from tests.support import reference_orders as given
from tests.support.tenants import CREDENTIAL, READY, SERVICE, USER, Order, Tenant, ago, hours
from tests.support.world import TARGET

WAITING = "WaitingForServiceAccounts"


@pytest.fixture
async def due(tenant: Tenant) -> Order:
    """A user at generation 2 whose rotation is due."""
    user = await given.recorded(await given.user(tenant))
    await user.set_status(lastPasswordRotation=ago(hours=721))
    return user


@pytest.mark.row("U07", "U27", "U30")
async def test_user_order_reports_a_reason_for_each_wait_and_then_becomes_ready(tenant: Tenant) -> None:
    user, plane_ns = await tenant.order(USER, userName="Ann", passwordGeneration=3), tenant.world.plane_ns
    await tenant.registered.store(False, plane_ns)
    with tenant.untouched():
        await user.reads("SecretStoreNotReady", 10, plane_ns)
    await tenant.registered.store(True, plane_ns)
    await user.reads("ProbingForCollision", 10)
    assert (user.reasons[1], await user.children()) == (WAITING, {"user-probe"})
    await tenant.respond(USER)
    await user.reads(WAITING, 10)
    await user["user"].fail("the password is too weak")
    await user.reads("ServiceAccountsFailed", 10, "the password is too weak")
    assert await user.status() == {}
    await user["user"].patch({"status": None}, "status")
    tenant.pushes = False
    await user.settle()
    await user.reads("BackupNotSynced", 10, on=1)
    assert not await user.delivered.get()
    tenant.pushes = True

    status = await user.converge()
    with tenant.untouched():
        await user.reads("UserProvisioned", None, "'Ann'", "'Default'", "generation 3")
    assert hours(status.pop("lastPasswordRotation"), status.pop("nextPasswordRotation")) == 720
    assert status == {
        "userID": tenant.keystone.id_of("User", "Ann"),
        "passwordGeneration": 3,
        "secretName": "owner-credentials",
        "secretKeys": ["clouds.yaml", "password"],
    }
    assert await user.children() == {"user", "password-v3", "source", "backup"}
    password = (await user["password-v3"].values())["password"]
    assert re.fullmatch(r"[\w-]{43}", password)
    values = given.login(plane_ns, username="Ann", password=password, user_domain_name="Default")
    assert list(tenant.eso.bao.values()) == [values]
    assert await user.delivered.values() == {key: values[key] for key in status["secretKeys"]}


@pytest.mark.row("U06")
@pytest.mark.parametrize("first", [0, 2, None], ids=["an order first", "a registration first", "at once"])
async def test_exactly_one_of_three_orders_gets_a_contested_user_name(tenant: Tenant, first: int | None) -> None:
    tenant.keystone.add("Project", "service")
    rivals = [
        await tenant.order(USER, "one", userName="ann"),
        await tenant.order(USER, "two", userName="Ánn"),
        await tenant.order(SERVICE, account={"userName": "ANN", "project": {"name": "service"}}),
    ]
    await asyncio.gather(*(each.reconcile() for each in rivals))
    await tenant.respond(SERVICE)  # no probe finds a user
    if first is not None:
        await rivals[first].reconcile()
    await asyncio.gather(*(each.reconcile() for each in rivals))
    (winner,) = [each for each in rivals if await each["user"].get()]
    assert first in (None, rivals.index(winner))
    assert [each for each in rivals if "ServiceAccountCollision" not in each.reasons] == [winner]
    if first == 0:
        await rivals[1].reads("ServiceAccountCollision", 10, "never takes over", "userName")
        await tenant.respond(USER)
        await winner.remove()
        await rivals[1].converge()


@pytest.mark.row("U11")
@pytest.mark.parametrize("status", ["kept", "stale", "lost"])
async def test_a_due_schedule_rotates_once(tenant: Tenant, due: Order, status: str) -> None:
    began = ago(seconds=1)
    await due.reads("UserProvisioned", 10, "has pushed to OpenBao again")
    for _ in ("OpenBao has answered", "Keystone has answered"):
        await tenant.respond(USER)
        assert await due.reconcile(report=status == "kept") == (WAITING, WAITING)
    assert await due.children("password") == {"password-v2", "password-v3"}
    assert (await due.delivered.values())["password"] == "second"
    midway = await due.status()
    assert (midway["passwordGeneration"], midway["lastPasswordRotation"] >= began) == (2, status == "kept")
    if status == "lost":
        await due.lose_status()
    while await tenant.respond(USER):
        await due.reconcile(report=status == "kept")
    after = await due.converge()
    assert (after["passwordGeneration"], await due.children("password")) == (3, {"password-v3"})
    assert after["lastPasswordRotation"] >= began
    assert hours(after["lastPasswordRotation"], after["nextPasswordRotation"]) == 720
    assert due.verdicts[0].until == datetime.fromisoformat(after["nextPasswordRotation"])
    assert (await due["password-v3"].values()).items() < (await due.delivered.values()).items()


@pytest.mark.row("U11")
async def test_rotation_that_spans_a_status_write_creates_exactly_one_new_password(tenant: Tenant, due: Order) -> None:
    """The User is written only after an import has found it, and the status is written meanwhile."""
    conditions = (await due["user"].get())["status"]["conditions"]
    aged = [{**each, "lastTransitionTime": ago(hours=721)} for each in conditions]
    await due["user"].patch({"status": {"conditions": aged}}, "status")
    assert (await due.converge())["passwordGeneration"] == 3
    created = [call.name for call in tenant.operator.calls if call.method == "POST"]
    assert sorted(created) == [due["password-v3"].name, due["user-probe"].name]


@pytest.mark.row("U14")
@pytest.mark.parametrize("way_out", ["deleted", "raised"])
async def test_due_password_rotation_waits_for_application_credentials_that_are_being_deleted(
    tenant: Tenant, due: Order, way_out: str
) -> None:
    await tenant.order(CREDENTIAL, "stays")
    going = [await tenant.order(CREDENTIAL, name) for name in ("b", "a")]
    for each in (*going, await tenant.order(CREDENTIAL, "c", userRef={"name": "other"})):
        await each.patch({"metadata": {"finalizers": [each.kind.finalizer]}})
        await each.delete()
    uid = (await tenant.world.live(due.ref))["metadata"]["uid"]
    await due["password-v2"].patch({"metadata": {"annotations": {"c5c3.io/order-uid": uid}}})
    await due["user"].patch({"metadata": {"annotations": {"c5c3.io/keystone-id": (await due.status())["userID"]}}})
    words = 'the scheduled password rotation waits until KeystoneApplicationCredential(s) "a", "b" in'
    with tenant.untouched():
        assert (await due.reads("UserProvisioned", 60, words, due.ref.namespace, "deleted")).status
    assert (await due.status())["nextPasswordRotation"] < ago()
    if way_out == "raised":
        await due.edit(passwordGeneration=3)
    for each in going if way_out == "deleted" else ():
        await each.tear_down()
    assert (await due.converge())["passwordGeneration"] == 3


@pytest.mark.row("U15")
async def test_a_due_rotation_waits_for_the_delivery(tenant: Tenant, due: Order) -> None:
    waits = "the scheduled password rotation waits until the current password is delivered"
    await due.delivered.delete()
    await due.delivered.create({}, labels={})
    await due.reads("UserProvisioned", 600, waits, "DeliveryRefused")
    tenant.pushes = False
    await due["backup"].patch({"status": {"syncedResourceVersion": "1-earlier"}}, "status")
    await due.reads("UserProvisioned", 10, waits, "BackupNotSynced")
    assert await due.children("password") == {"password-v2"}
    await due.edit(passwordGeneration=5)
    assert await due.settle() == ("UserProvisioned", "BackupNotSynced")
    assert await due.children("password") == {"password-v5"}


@pytest.mark.row("U15")
async def test_due_rotation_waits_until_keystone_has_a_public_endpoint(tenant: Tenant) -> None:
    user = await tenant.order(USER, cluster=TARGET)
    await user.settle()
    await user.set_status(lastPasswordRotation=ago(hours=721))
    with tenant.untouched():
        await user.reads("UserProvisioned", 600, "waits until the current password is delivered")
        await user.reads("KeystoneNotPublished", 600, 'target cluster "edge-1"', on=1)
    await tenant.edit_plane(services={"keystone": {"publicEndpoint": "https://id.example.org/v3"}})
    assert (await user.converge())["passwordGeneration"] == 2
    assert '"https://id.example.org/v3"' in (await user.delivered.values())["clouds.yaml"]


@pytest.mark.row("U16")
async def test_failure_to_list_credentials_blocks_only_a_due_rotation(tenant: Tenant, due: Order) -> None:
    listing = "GET keystoneapplicationcredentials"
    with tenant.refusing(listing), tenant.untouched():
        await due.fails("ServiceAccountError", "listing KeystoneApplicationCredentials")
    with tenant.refusing(listing, unserved=True):
        assert (await due.converge())["passwordGeneration"] == 3
    with tenant.refusing(listing):
        assert await due.reconcile() == READY[USER]


async def test_rotation_request_rotates_once_and_an_emptied_annotation_does_not_rotate(tenant: Tenant) -> None:
    user = await given.user(tenant)
    await user["user"].patch({"metadata": {"annotations": {given.GENERATION: ""}}})
    assert (await user.converge())["passwordGeneration"] == 2
    assert (await user["user"].get())["metadata"]["annotations"][given.GENERATION] == "2"
    for _ in range(2):
        await user.rotate(2)
        assert (await user.converge())["passwordGeneration"] == 3
