"""What a tenant writes into its orders defeats neither `revoke` nor the platform's rules, and harms no other tenant."""

import asyncio
import time
from contextlib import asynccontextmanager

import pytest

from deploy.local import kube
from deploy.local.parts import operator
from tests.support.command_line import run
from tests.support.fakes.misbehaving_apiserver import misbehaving, sending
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
        await delete_revoke_requests(real_stack)


async def delete_revoke_requests(stage):
    for lease in await kube.items(stage.stack, "management", LEASES, selector="c5c3.io/lockout"):
        await stage.delete("management", LEASES, lease["metadata"]["namespace"], lease["metadata"]["name"])


async def test_deeply_nested_list_does_not_stop_revoke(real_stack, order):
    credentials = await credentials_when_ready([order("KeystoneUser")])
    registration = (real_stack.stack, "management", "secrets", operator.CLUSTERS, TARGET)
    data = (await kube.get(*registration))["data"]
    nested = b'{"metadata": {"resourceVersion": "1"}, "items": ' + b"[" * 30_000 + b"]" * 30_000 + b"}"
    async with misbehaving(sending(nested)) as server:
        try:
            async with real_stack.without("worker"):
                await kube.patch(*registration, {"stringData": {"kubeconfig": server.kubeconfig}})
            revoked = await run(real_stack.stack, "revoke", f"team-a@{TARGET}", "--yes", "--timeout", "100s")
            assert await accepted(credentials) == [], revoked
            assert revoked.code == 0, revoked
        finally:
            async with real_stack.without("worker"):
                await kube.patch(*registration, {"data": data})
                await delete_revoke_requests(real_stack)


async def test_forged_reason_does_not_make_the_control_plane_log_in(real_stack, order):
    served = Plane("cp-ext", "openstack-ext")
    plane = Ordered(real_stack, "ControlPlane", served.name, served.namespace, "management", served, {})
    forged = order("KeystoneProject", namespace="team-b")
    forged.plane = served
    await (await forged.place()).reads("ProjectReady", "NamespaceNotAssigned")
    await plane.is_ready()
    await plane.quiet()
    before = await plane.passes()
    for reason in ("AuthenticationFailed", "Other") * 3:
        await write(
            forged, {"status": {"conditions": [condition("ProjectReady", reason=reason, message="")]}}, "status"
        )
    # The watcher handles the events of one order in sequence.
    await forged.edit(description="edited")
    await forged.reads("ProjectReady", "NamespaceNotAssigned")
    await plane.quiet()
    assert await plane.passes() == before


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


async def test_order_that_is_recreated_with_a_second_plane_does_not_reset_the_retention(real_stack, order):
    planes = (real_stack.stack, "management", "controlplanes.c5c3.io", CP.namespace)
    project, first = order("KeystoneProject", "management"), await kube.get(*planes, CP.name)
    async with restoring_assignments(real_stack) as assignments:
        await set_assignments(real_stack, [{**each, "retainProjects": True} for each in assignments])
        await (await project.place()).is_ready()
        before = await project.child("Project", "project")
        await intruder.strip(project)
        try:
            await kube.apply(*planes[:2], [{**first, "metadata": {"name": "second", "namespace": CP.namespace}}])
            await kube.patch(*planes, "second", {"status": first["status"]}, "status")
            project.plane, project.spec = Plane("second", CP.namespace), {"deletionPolicy": "Delete"}
            await until((await project.place()).open_runs, bool)
            await project.resync()
            after = await project.child("Project", "project")
            assert (after["spec"], after["metadata"]["annotations"]) == (
                before["spec"],
                before["metadata"]["annotations"],
            )
            await project.reads("ProjectReady", "SpecInvalid")

            await project.delete()
            await project.gone()
            project.plane = CP
            await (await project.place()).is_ready()
        finally:
            await real_stack.delete(*planes[1:], "second")
