"""Keystone is unreachable while K-ORC creates or deletes. Latches are cleared without harming foreign projects.

A real latch needs a K-ORC with a cached token. It treats list errors as "nothing found", so the probe reports the name
as free. The create then fails without an HTTP status, which K-ORC treats as a misconfiguration.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncIterator, Callable

import pytest
import pytest_asyncio

from deploy.local import kube
from tests.support.audit import requests
from tests.support.stack.services import Service, account
from tests.support.stack.stage import FINALIZER, Object, Order, Plane, Stage, condition, unique, until

pytestmark = pytest.mark.timeout(1800)
Place = Callable[..., Order]

ROLE = "clusterroles.rbac.authorization.k8s.io"


async def latched(order: Order) -> Object:
    """Waits until K-ORC has given up on the order's managed Project, and returns it."""
    found = await until(
        order.managed,
        lambda child: (
            condition(child, "Progressing").get("status") == "False"
            and condition(child, "Progressing").get("reason") == "InvalidConfiguration"
        ),
    )
    assert found is not None
    return found


async def warm(stage: Stage, place: Place) -> None:
    """Makes K-ORC log in with the plane's credentials, so that it holds a token when Keystone goes."""
    order = await place("warm").place()
    await order.is_ready()


@pytest.mark.prove
@pytest.mark.row("P05")
@pytest.mark.row("S29")
async def test_orders_recover_from_an_outage_without_adopting_foreign_projects(real_stack: Stage, place: Place) -> None:
    """One outage, three orders. One recovers, and two lose their names to foreign projects before K-ORC retries.

    One of the two is deleted at once, the other after reporting the collision. Both foreign projects survive.
    """
    await warm(real_stack, place)
    heals, collides, leaves = place("heals"), place("collides"), place("leaves")
    async with real_stack.without("keystone"):
        await asyncio.gather(*(order.place() for order in (heals, collides, leaves)))
        for order in (heals, collides, leaves):
            child = await latched(order)
            assert "connection refused" in condition(child, "Progressing")["message"]
            assert "id" not in child["status"]
            await order.reads("ProjectFailed", "WaitingForProject")
    strangers = {
        order.name: (await real_stack.keystone.create("projects", name=order.name, domain_id="default"))["id"]
        for order in (collides, leaves)
    }
    try:
        await leaves.delete()
        await leaves.gone(90)
        assert [row["id"] for row in await leaves.rows()] == [strangers[leaves.name]]

        live = await heals.is_ready(120)
        (row,) = await heals.rows()
        assert live["status"]["projectID"] == row["id"]
        healed = await heals.managed()
        assert healed is not None
        assert "c5c3.io/korc-transport-unlatched-at" in healed["metadata"]["annotations"]

        said = await collides.reads("ProjectCollision", seconds=120)
        assert "delete that project in Keystone" in said["message"]
        await until(collides.managed, lambda child: child is None)  # Keystone refused the name, so the child goes
        await collides.delete()
        await collides.gone(90)
        assert [row["id"] for row in await collides.rows()] == [strangers[collides.name]]
    finally:
        for id_ in strangers.values():
            await real_stack.keystone.delete("projects", id_)


@pytest.mark.row("P05")
async def test_missing_right_to_clear_a_terminal_korc_error_is_reported_until_it_is_granted(
    real_stack: Stage, place: Place
) -> None:
    await warm(real_stack, place)
    order = place("forbidden")
    role = await kube.get(real_stack.stack, "management", ROLE, None, "c5c3-orders")
    assert role is not None
    kept = [rule for rule in role["rules"] if "projects/status" not in rule["resources"]]
    assert len(kept) == len(role["rules"]) - 1
    began = time.time()
    try:
        await kube.patch(real_stack.stack, "management", ROLE, None, "c5c3-orders", {"rules": kept})
        async with real_stack.without("keystone"):
            await order.place()
            await latched(order)
            said = await order.reads("TransportErrorRetryFailed")
            assert "403" in said["message"] or "Forbidden" in said["message"]
            waits = await until(order.describe, lambda found: bool(found.get("nextLookSeconds")))
            assert waits["nextLookSeconds"] >= 10, "a refusal is tried again after a pause, not in a loop"
            asked = requests(real_stack.stack, "management", began)
            assert (order.child, 403) in [(request.name, request.code) for request in asked]
    finally:
        await kube.patch(real_stack.stack, "management", ROLE, None, "c5c3-orders", {"rules": role["rules"]})
        real_stack.provoke(began, time.time() + 3)
    await order.handle.signal("resync")
    await order.is_ready(120)
    assert len(await order.rows()) == 1


async def test_a_role_withdrawn_during_an_outage_is_revoked_afterwards(
    real_stack: Stage, register: Callable[..., Service]
) -> None:
    service = await register("withdrawn", account=lambda name: account(name, "member", "reader")).place()
    await service.is_ready()
    async with real_stack.without("keystone"):
        await service.edit(account={"roles": ["reader"]})
        await until(service.conditions, lambda found: "stays granted" in found["AccountReady"]["message"])
    await service.is_ready(120)
    assert await service.role_names() == {"reader"}
    assert not [name for name in await service.children() if name.endswith("-probe")]


async def asks_to_wait(order: Order) -> Object:
    """Waits until the deletion is blocked and `Ready` reports the cause."""
    found = await until(
        order.live, lambda live: condition(live, "Ready").get("message", "").startswith("Deletion waits")
    )
    assert found is not None
    return found


@pytest_asyncio.fixture
async def own_plane(real_stack: Stage) -> AsyncIterator[Plane]:
    """A plane that a test may break: the local one's spec under another name."""
    plane = Plane(unique("cp"), unique("plane"))
    spec: Object = {
        "infrastructure": {"database": {"clusterRef": {"name": "mariadb"}}},
        "services": {"keystone": {"mode": "Managed"}},
    }
    await real_stack.plane(plane, spec, "team-b")
    yield plane
    await real_stack.drop_plane(plane)


@pytest.mark.row("P09")
async def test_deletion_waits_for_keystone_only_while_the_plane_exists(
    real_stack: Stage, place: Place, own_plane: Plane
) -> None:
    """One order of a plane that stays and one of a plane that goes, both deleted while Keystone does not answer."""
    patient, orphan = place("patient"), place("orphan", namespace="team-b", plane=own_plane)
    await asyncio.gather(patient.place(), orphan.place())
    await asyncio.gather(patient.is_ready(), orphan.is_ready())
    rows = [*await patient.rows(), *await orphan.rows()]
    assert len(rows) == 2

    async with real_stack.without("keystone"):
        await asyncio.gather(patient.delete(), orphan.delete())
        for order in (patient, orphan):
            live = await asks_to_wait(order)
            assert order.child in condition(live, "Ready")["message"]
            assert FINALIZER in live["metadata"]["finalizers"]

        # The status includes K-ORC's message, and the child is not deleted before Keystone has answered.
        quoted = "stays in Keystone until Keystone responds (K-ORC: "
        await until(patient.live, lambda live: quoted in condition(live, "Ready").get("message", ""))
        waiting = await patient.managed()
        assert waiting is not None
        assert "deletionTimestamp" not in waiting["metadata"]

        await real_stack.delete("management", "controlplanes.c5c3.io", own_plane.namespace, own_plane.name)
        await orphan.gone()
        left = await orphan.managed()
        assert left is not None
        assert "deletionTimestamp" in left["metadata"], "the deletes are issued all the same"
        assert await patient.live() is not None

    await patient.gone(150)
    await patient.left_nothing()
    await until(orphan.managed, lambda child: child is None, 150)
    assert await orphan.rows() == []
