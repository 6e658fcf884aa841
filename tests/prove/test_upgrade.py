"""From each release before the previous one to this checkout. tests/e2e/outages has the previous release."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager
from functools import partial

import pytest

from deploy.local import kube
from tests.support.stack.kinds import check_removal, delivered_to, keystone_ids
from tests.support.stack.services import KORC, Service, account, catalog
from tests.support.stack.stage import CP, Stage, condition, unique, until
from tests.support.stack.tenants import Tenant
from tests.support.stack.vhosts import bus_of, needs_broker
from tests.support.upgrades.installing import (
    CHECKOUT,
    EARLIER,
    PREVIOUS,
    RELEASE_0_2,
    RELEASE_0_3,
    RELEASE_0_4,
    RELEASE_0_5,
    RELEASE_0_6,
    RELEASE_0_7,
    RELEASE_0_8,
    RELEASE_0_9,
    install,
    installed,
    second_worker,
)
from tests.support.upgrades.proof import installation
from tests.support.upgrades.round_trip import upgraded

pytestmark = pytest.mark.timeout(1800)


@pytest.mark.parametrize(
    "commit", [RELEASE_0_3, RELEASE_0_4, RELEASE_0_5, RELEASE_0_6, RELEASE_0_7, RELEASE_0_8, RELEASE_0_9]
)
async def test_orders_with_all_fields_are_served_unchanged_after_an_upgrade(real_stack, tmp_path, commit):
    async with upgraded(real_stack, commit, tmp_path):
        pass


@needs_broker
@pytest.mark.parametrize(
    ("change", "commit"),
    [
        *(("upgrade", commit) for commit in (RELEASE_0_7, RELEASE_0_8, RELEASE_0_9, PREVIOUS)),
        ("rollback", PREVIOUS),
        ("both releases side by side", PREVIOUS),
    ],
)
async def test_open_teardowns_finish_and_leave_nothing(real_stack, tmp_path, change, commit):
    """The controllers are down, so each teardown waits partway."""
    ids = await keystone_ids(real_stack)
    async with (
        installed(real_stack, commit, tmp_path) as release,
        bus_of(real_stack) as bus,
        AsyncExitStack() as stack,
    ):
        if change != "upgrade":
            await install(real_stack, CHECKOUT)
        name = unique("open")
        orders = [
            *Tenant(real_stack, name).orders,
            Service(real_stack, f"{name}-api", "team-a", CP, catalog("public"), account(f"{name}-api", "member")),
            bus.ground.database(f"{name}-db", policy="Delete"),
            bus.order(f"{name}-jobs"),
        ]
        await asyncio.gather(*(order.place() for order in orders))
        for order in orders:
            await order.is_ready(120)
        credentials = [(order, await delivered_to(order)) for order in orders]
        if change == "both releases side by side":
            await stack.enter_async_context(second_worker(real_stack, release, tmp_path))

        async with real_stack.without("korc", "standin-database", "topology-operator"):
            await asyncio.gather(*(order.delete() for order in orders))
            for order in orders:
                await until(order.live, lambda live: condition(live, "Ready")["status"] == "False", 120)
            if change != "both releases side by side":
                await install(real_stack, CHECKOUT if change == "upgrade" else release)
        for order in orders:
            await order.gone(600)
        await check_removal(real_stack, orders, credentials)
    assert await keystone_ids(real_stack) == ids


@pytest.mark.parametrize("commit", [*EARLIER, RELEASE_0_2])
async def test_orders_are_served_unchanged_after_an_upgrade(real_stack, tmp_path, commit):
    async with installed(real_stack, commit, tmp_path) as release, installation(real_stack, release) as orders:
        await orders.change_to(CHECKOUT, gained=() if commit in ("bfe1838", RELEASE_0_2) else ("cacert",))
        await orders.resync_all()
        await orders.delete_all()


@asynccontextmanager
async def unreported(stage: Stage, *children: str) -> AsyncIterator[None]:
    """Within the block a policy denies every status of these K-ORC objects."""
    group, name = "admissionregistration.k8s.io", unique("unreported")
    rule = {
        "apiGroups": [KORC],
        "apiVersions": ["*"],
        "operations": ["UPDATE"],
        "resources": ["users/status", "services/status"],
    }
    specs = {
        "ValidatingAdmissionPolicy": {
            "matchConstraints": {"resourceRules": [{**rule, "resourceNames": list(children)}]},
            "validations": [{"expression": "false"}],
        },
        "ValidatingAdmissionPolicyBinding": {"policyName": name, "validationActions": ["Deny"]},
    }
    objects = [
        {"apiVersion": f"{group}/v1", "kind": kind, "metadata": {"name": name}, "spec": spec}
        for kind, spec in specs.items()
    ]
    await kube.apply(stage.stack, "management", objects)
    await asyncio.sleep(2)  # the API server reads policies once a second
    try:
        yield
    finally:
        for plural in ("validatingadmissionpolicybindings", "validatingadmissionpolicies"):
            await stage.delete("management", f"{plural}.{group}", None, name)


async def test_upgrade_completes_the_nameless_children_of_half_made_orders(real_stack, tmp_path, tenants, register):
    late = tenants("late")
    service = register("late", catalog=catalog("public"), account=lambda name: account(name, "reader"))
    # K-ORC answers the probes, and then gets no further with the user and the service.
    async with (
        installed(real_stack, "cd71183", tmp_path),
        unreported(real_stack, f"{late.user.prefix}user", f"{service.prefix}user", f"{service.prefix}service"),
    ):
        await asyncio.gather(service.place(), *(order.place() for order in late.orders))
        children = [
            await until(read, bool)
            for read in (
                partial(late.user.child, "User", "user"),
                partial(service.child, "User", "user"),
                partial(service.child, "Service", "service"),
            )
        ]
        assert not any("name" in child["spec"]["resource"] for child in children)
        await install(real_stack, CHECKOUT)
    for order in (*late.orders, service):
        await order.is_ready()

    assert all([await late.user.logs_in(), await late.credential.logs_in(), await service.logs_in()])
    # What K-ORC had made under a child's name could be a tenant's, so it stays (EARLIER_UPGRADES.md).
    for collection, read in (("users", real_stack.keystone.users), ("services", real_stack.keystone.services)):
        rows = await read()
        assert [row["name"] for row in rows if row["name"].startswith("c5c3-new-")] == []
        for row in (each for each in rows if each["name"].startswith((late.user.prefix, service.prefix))):
            assert await real_stack.keystone.assignments(user=row["id"]) == []
            await real_stack.keystone.delete(collection, row["id"])
