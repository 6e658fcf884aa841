"""A plane without a Keystone, which the product serves."""

import asyncio
from contextlib import asynccontextmanager

import pytest

from deploy.local import kube
from deploy.local.parts import mariadb, openbao, planes
from tests.support.stack.databases import Estate
from tests.support.stack.stage import PLANES, condition, unique, until

pytestmark = pytest.mark.timeout(600)

NAMESPACE = "dbs"
DATABASE = {"database": {"clusterRef": {"name": "mariadb"}}}
BROKER = {"messaging": {"clusterRef": {"name": "rabbitmq"}}}


@asynccontextmanager
async def plane(stage, infrastructure):
    made = Estate(stage, NAMESPACE, openbao.connection(stage.stack).client(), unique("dbs"))
    spec = {
        "openStackRelease": "2025.2",
        "infrastructure": infrastructure,
        "namespaceAssignments": [{"namespace": "team-a"}],
    }
    meta = {"namespace": NAMESPACE, "name": made.name}
    objects = [
        {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE}},
        {"apiVersion": "c5c3.io/v1alpha1", "kind": "ControlPlane", "metadata": meta, "spec": spec},
    ]
    await kube.apply(stage.stack, "management", objects)
    try:
        yield made
    finally:
        await stage.delete("management", PLANES, NAMESPACE, made.name)


async def reads(estate, reason, ready):
    def has_it(live):
        found = (condition(live, "DBCredentialsReady").get("reason"), condition(live, "Ready").get("status"))
        return found == (reason, ready)

    return await until(lambda: estate.get(PLANES, estate.name), has_it)


async def resync(estate):
    handle = estate.stage.temporal.get_workflow_handle(f"ControlPlane:{NAMESPACE}/{estate.name}")
    await handle.execute_update("resync_now")


@asynccontextmanager
async def server(estate):
    here = estate.stage.stack
    body = {
        "apiVersion": "k8s.mariadb.com/v1alpha1",
        "kind": "MariaDB",
        "metadata": {"namespace": NAMESPACE, "name": "mariadb"},
        "spec": {"rootPasswordSecretKeyRef": {"name": "mariadb-root", "key": "password"}},
    }
    root = planes.secret(NAMESPACE, "mariadb-root", password=mariadb.root_password(here))
    await kube.apply(here, "management", [root, body])
    await planes.set_conditions(here, "MariaDB", NAMESPACE, "mariadb", {"Ready": ("Ready", "Running")})
    try:
        yield
    finally:
        await estate.stage.delete("management", "mariadbs.k8s.mariadb.com", NAMESPACE, "mariadb")
        await asyncio.to_thread(estate.bao.delete, f"database/mariadb/config/keystone-{NAMESPACE}")


async def test_database_order_becomes_ready_once_its_plane_is_onboarded(real_stack):
    async with plane(real_stack, DATABASE) as estate:
        await reads(estate, "MariaDBNotFound", "False")
        async with server(estate):
            await resync(estate)
            live = await reads(estate, "WaitingForOnboarding", "False")
            assert f"setup-database-tenant dbs {estate.name}" in condition(live, "Ready")["message"]
            order = await estate.database(unique("app"), policy="Delete").place()
            try:
                await order.reads("DatabaseReady", "WaitingForDBCredentials")

                await estate.onboard()
                await resync(estate)
                live = await reads(estate, "DatabaseOnboarded", "True")
                assert [each["type"] for each in live["status"]["conditions"]] == ["DBCredentialsReady", "Ready"]
                await order.is_ready()
                assert await order.logs_in(await order.delivered())
                assert await estate.role("order.dbs.plane-query") is None

                await asyncio.sleep(1)  # the age of a plane is known to the second
                async with plane(real_stack, DATABASE) as second:
                    await reads(second, "DuplicateControlPlane", "False")
            finally:
                await order.delete()
                await order.gone()


async def test_a_plane_with_only_a_broker_is_ready(real_stack):
    async with plane(real_stack, BROKER) as estate:
        await reads(estate, "NoDatabaseCredentials", "True")


async def test_plane_condition_set_by_hand_is_not_overwritten_until_it_is_removed(real_stack):
    async with plane(real_stack, DATABASE) as estate:
        await reads(estate, "MariaDBNotFound", "False")
        by_hand = {
            "type": "DBCredentialsReady",
            "status": "True",
            "reason": "SetByHand",
            "message": "",
            "lastTransitionTime": "2026-01-01T00:00:00Z",
        }
        await estate.patch(PLANES, estate.name, {"status": {"conditions": [by_hand]}}, "status")
        await reads(estate, "SetByHand", "True")

        await estate.patch(PLANES, estate.name, {"status": {"conditions": []}}, "status")
        await reads(estate, "MariaDBNotFound", "False")
