"""What a tenant writes into its orders defeats neither `revoke` nor the platform's rules, and harms no other tenant."""

from __future__ import annotations

import asyncio
import time
from contextlib import asynccontextmanager

import pytest

from deploy.local import kube
from tests.support.command_line import run
from tests.support.stack import intruder
from tests.support.stack.bystander import accepted, credentials_when_ready
from tests.support.stack.entries import Entry, endpoints
from tests.support.stack.intruder import forge, write
from tests.support.stack.previews import restoring_assignments, set_assignments
from tests.support.stack.stage import CP, LEASES, TARGET, Plane, unique, until
from tests.support.stack.tenants import Ordered

pytestmark = pytest.mark.timeout(900)

MISSING = Plane("nope", CP.namespace)


@pytest.fixture(scope="module", autouse=True)
async def no_rules(real_stack):
    async with intruder.crds_without_rules(real_stack):
        yield


@pytest.fixture
async def order(real_stack):
    """A factory of unplaced orders. They are deleted afterward, and so is the data that they retain."""
    made = []

    def make(kind, cluster="target", namespace="team-a", **spec):
        if kind == "MariaDBDatabase":
            made.append(intruder.database(real_stack))
        else:
            helper = Entry if kind == "KeystoneCatalogEntry" else Ordered
            made.append(helper(real_stack, kind, unique("input"), namespace, cluster, CP, spec))
        return made[-1]

    yield make
    await intruder.remove(made)
    await intruder.delete_retained(made)


@asynccontextmanager
async def without_permission(stage, resource):
    role = (stage.stack, "target", "clusterroles.rbac.authorization.k8s.io", None, "c5c3-operator")
    rules, began = (await kube.get(*role))["rules"], time.time()
    try:
        reduced = [{**rule, "resources": [each for each in rule["resources"] if each != resource]} for rule in rules]
        await kube.patch(*role, {"rules": reduced})
        yield
    finally:
        await kube.patch(*role, {"rules": rules})
        stage.provoke(began, time.time())


def condition(type_, **fields):
    return {
        "type": type_,
        "status": "False",
        "reason": "Padded",
        "lastTransitionTime": "2026-01-01T00:00:00Z",
        **fields,
    }


async def test_oversized_reason_does_not_stop_revoke(real_stack, order):
    paused, padded = order("KeystoneProject"), order("KeystoneProject")
    credentials = await credentials_when_ready([paused, padded, order("KeystoneUser"), order("MariaDBDatabase")])
    await intruder.pause(paused)
    try:
        async with without_permission(real_stack, "keystoneprojects/status"):
            conditions = [condition("ProjectReady", reason="R" * 270_000, message="padded")]
            await write(padded, {"status": {"conditions": conditions}}, "status")
            revoked = await run(real_stack.stack, "revoke", f"team-a@{TARGET}", "--yes", "--timeout", "100s")
            assert await accepted(credentials) == [], revoked
            assert revoked.code == 0, revoked
    finally:
        for lease in await kube.items(real_stack.stack, "management", LEASES, selector="c5c3.io/lockout"):
            await real_stack.delete("management", LEASES, lease["metadata"]["namespace"], lease["metadata"]["name"])


async def test_copied_uid_does_not_stop_the_delivery_of_another_tenant(real_stack, order):
    victim, copy = order("KeystoneUser", "management"), order("KeystoneUser")
    live = await (await victim.place()).is_ready()
    uid, before = live["metadata"]["uid"], await victim.delivered()
    await forge(copy, {}, uid=uid)
    async with intruder.namespace_uid(real_stack, copy.namespace, uid):
        # Only the worker restarts, so it reads the copy first.
        await victim.quiet()
        async with real_stack.without("worker"):
            pass
        await copy.resync()
        await victim.edit(passwordGeneration=2)
        await victim.ready_with(passwordGeneration=2)
    assert (await victim.delivered())["password"] != before["password"]
    assert await victim.logs_in()


async def test_foreign_conditions_are_preserved_and_stay_out_of_the_history(order):
    padded = await order("KeystoneProject", namespace="team-b").place()
    await padded.reads("ProjectReady", "NamespaceNotAssigned")
    foreign = [condition(f"Check{number}", message="x" * 32_000) for number in range(30)]
    await write(padded, {"status": {"conditions": foreign}}, "status")
    for number in range(12):
        await padded.edit(description=f"edit {number}")
        await until(padded.status, lambda status, number=number: status["observedGeneration"] == number + 2)

    assert (await padded.status())["conditions"][:30] == foreign
    assert (await padded.handle.describe()).raw_description.workflow_execution_info.history_size_bytes < 500_000


async def delete_with_a_missing_plane(order):
    """Uses only requests that the role `edit` permits."""
    await intruder.strip(order)
    order.plane = MISSING
    body = order.body
    body["metadata"]["finalizers"] = [f"c5c3.io/{order.kind.lower()}-teardown"]
    await kube.apply(order.stage.stack, order.cluster, [body])
    await order.delete()
    await order.gone(120)


async def test_order_that_is_recreated_with_a_missing_plane_is_torn_down_by_its_own(real_stack, order):
    project = order("KeystoneProject", "management")
    entry = order("KeystoneCatalogEntry", "management", serviceType=unique("type"), endpoints=endpoints("public"))
    await credentials_when_ready([project, entry])
    await intruder.pause(project)
    async with restoring_assignments(real_stack) as assignments:
        await set_assignments(real_stack, [{**each, "retainProjects": True} for each in assignments])
        await asyncio.gather(*map(delete_with_a_missing_plane, (project, entry)))
        await until(project.children, lambda children: not children)
    assert (bool(await real_stack.keystone.projects(name=project.name)), await entry.rows()) == (True, [])
