"""Keystone is unreachable while K-ORC creates a project. Latches are cleared without harming foreign projects.

A real latch needs a K-ORC with a cached token. It treats list errors as "nothing found", so the probe reports the name
as free. The create then fails without an HTTP status, which K-ORC treats as a misconfiguration.
"""

import asyncio
import time
from collections.abc import Callable

import pytest

from deploy.local import kube
from tests.support.audit import requests
from tests.support.stack.stage import Object, Order, Stage, condition, until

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
        assert (
            "Existing projects are never adopted. For a new project, order a different projectName." in said["message"]
        )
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
