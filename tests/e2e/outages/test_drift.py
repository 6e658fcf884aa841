"""Faults that cause no event, so that only the watcher's periodic resync or its signal for an overdue date helps."""

import asyncio
import sqlite3
from contextlib import closing, suppress
from datetime import UTC, datetime, timedelta
from functools import partial

import pytest
from hvac.exceptions import InvalidRequest

from deploy.local import kube
from deploy.local.parts import mariadb, temporal
from tests.bench import history
from tests.support.stack.admins import saved
from tests.support.stack.bystander import credentials_when_ready, tenant_orders
from tests.support.stack.databases import ESO, sealed
from tests.support.stack.kinds import check_removal
from tests.support.stack.plane_sites import site_with
from tests.support.stack.services import account, catalog
from tests.support.stack.shell import Shell
from tests.support.stack.stage import condition, unique, until
from tests.support.stack.vhosts import needs_broker, opens
from tests.support.stack.workers import watcher_with

pytestmark = pytest.mark.timeout(1200)
PERIOD = 30
NEXT_KEYSTONE_CHECK = 70
"""An order asks Keystone at most once a minute."""


@pytest.fixture
async def short_period(real_stack):
    async with watcher_with(real_stack, C5C3_RESYNC_SECONDS=str(PERIOD)):
        yield


async def test_drift_in_keystone_is_reported_and_the_order_recovers_by_itself(
    real_stack, short_period, tenants, entries
):
    api, user = real_stack.keystone, await tenants().user.place()
    entry = await entries("public").place()
    path = f"/users/{(await user.is_ready())['status']['userID']}"
    service_id = (await entry.is_ready())["status"]["serviceID"]

    await api.request("PATCH", path, {"user": {"enabled": False}})
    await api.delete("services", service_id)
    await user.reads("UserReady", "DisabledInKeystone", seconds=PERIOD)
    await entry.reads("CatalogReady", "MissingInKeystone", seconds=PERIOD)
    assert not await user.logs_in()

    await api.request("PATCH", path, {"user": {"enabled": True}})
    await user.is_ready(120)
    assert await user.logs_in()


async def test_database_whose_openbao_token_was_revoked_gets_a_new_user(short_period, ground):
    database = await ground.database("ledger", policy="Delete").place()
    await database.settles()
    before = await database.delivered()

    def revoke_tokens_of_external_secrets():
        tokens = ground.bao.auth.token
        for accessor in tokens.list_accessors()["data"]["keys"]:
            with suppress(InvalidRequest):  # the token's owner has logged out since the list
                meta = tokens.lookup_accessor(accessor)["data"]["meta"] or {}
                if (meta.get("service_account_namespace"), meta.get("service_account_name")) == (ground.namespace, ESO):
                    tokens.revoke_accessor(accessor)

    await asyncio.to_thread(revoke_tokens_of_external_secrets)
    await until(partial(database.logs_in, before), lambda works: not works)
    after = await until(database.delivered, lambda data: data["username"] != before["username"], PERIOD)
    assert await database.logs_in(after)
    await database.is_ready()
    await database.delete()
    await database.gone()


@needs_broker
async def test_vhost_that_the_broker_has_lost_is_created_again(short_period, bus):
    order = await bus.ready()
    await order.quiet()
    await bus.api("DELETE", f"/vhosts/{order.vhost}")
    await until(order.row, bool, PERIOD)
    await until(partial(opens, await order.url()), bool)
    await order.is_ready()


async def test_fifty_orders_do_not_lock_out_an_admin_whose_password_has_changed(real_stack, tmp_path):
    attempts = 5
    rules = real_stack.keystone_rules(security_compliance={"lockout_failure_attempts": attempts})
    async with rules, site_with(real_stack, tmp_path, "password") as site:
        tenant = site.tenant
        for number in range(50 - len(tenant.orders)):
            tenant.order("KeystoneProject", f"{tenant.name}-{number}")
        await tenant.ready()

        async def failures():
            query = "SELECT failed_auth_count FROM keystone.local_user WHERE user_id = %s", (site.admin.user["id"],)
            ((count,),) = await asyncio.to_thread(mariadb.execute, real_stack.stack, query)
            return count or 0

        async def is_checked():
            projects = await kube.items(real_stack.stack, "management", tenant.project.resource, tenant.namespace)
            return all(condition(each, "ProjectReady")["reason"] != "NotCheckedInKeystone" for each in projects)

        await site.admin.change_password()
        async with watcher_with(real_stack, C5C3_RESYNC_SECONDS=str(PERIOD)):
            await until(failures, bool, PERIOD)
            await asyncio.sleep(3 * PERIOD)
            print(f"{await failures()} failed attempts")
            assert await failures() < attempts

            saved(tmp_path, admin=site.admin.cloud())
            await site.follow(f"c5c3-orders plane update {site.key} --credential")
            await until(is_checked, bool)
            (user,) = await real_stack.keystone.users(name=tenant.name)
            await real_stack.keystone.request("PATCH", f"/users/{user['id']}", {"user": {"enabled": False}})
            await tenant.user.reads("UserReady", "DisabledInKeystone", seconds=5 * PERIOD)
            await real_stack.keystone.request("PATCH", f"/users/{user['id']}", {"user": {"enabled": True}})


async def test_resync_of_an_unchanged_order_costs_few_temporal_actions(real_stack, register):
    """`-s` prints the figures of docs/measured.md."""

    async def actions_once_quiet():
        await asyncio.gather(*(order.quiet() for order in orders))
        return await history.actions(real_stack.stack.ports["temporal-metrics"])

    async def lengths_of_other_histories():
        own, client = {order.workflow_id for order in orders}, real_stack.temporal
        others = {run.id async for run in client.list_workflows('ExecutionStatus = "Running"')} - own
        return {name: (await client.get_workflow_handle(name).describe()).history_length for name in others}

    async def cost_of_resync(order):
        """The server counts the actions of all workflows, so this measures again if another test's workflow ran."""
        while True:
            others, before = await lengths_of_other_histories(), await actions_once_quiet()
            await order.handle.signal("resync")
            after = await actions_once_quiet()
            if await lengths_of_other_histories() == others:
                return after - before
            await asyncio.sleep(NEXT_KEYSTONE_CHECK)

    service = register("idle", catalog=catalog("public", "internal"), account=lambda name: account(name, "member"))
    orders = [*tenant_orders(real_stack, unique("idle"), "team-a"), service]
    credentials = await credentials_when_ready(orders)
    for order in orders:
        await order.handle.signal("resync")
    await asyncio.sleep(NEXT_KEYSTONE_CHECK)
    spent = {order.body["kind"]: await cost_of_resync(order) for order in orders}
    print(spent)
    await asyncio.gather(*(order.delete() for order in orders))
    await check_removal(real_stack, orders, credentials)
    assert all(0 < actions <= 5 for actions in spent.values()), spent


async def works_past_its_expiry(credential):
    """Logs in with the current Secret every two seconds, until the first credential has expired."""
    first = await credential.delivered()
    end = datetime.fromisoformat((await credential.status())["credentialExpiresAt"]) + timedelta(seconds=5)
    while datetime.now(UTC) < end:
        assert await credential.logs_in() or await credential.logs_in(), "the second attempt reads the Secret again"
        await asyncio.sleep(2)
    assert not await credential.logs_in(first)


async def test_credential_is_rotated_although_temporal_has_lost_its_timer(real_stack, tenants):
    tenant = tenants()
    tenant.credential.spec["rotation"] = {"interval": "2m", "gracePeriod": "90s"}
    await tenant.ready()
    await asyncio.gather(*(order.quiet() for order in tenant.orders))
    with closing(sqlite3.connect(temporal.database(real_stack.stack), timeout=30)) as database, database:
        deleted = database.execute(
            "DELETE FROM timer_tasks WHERE instr(data, ?)", (tenant.credential.workflow_id.encode(),)
        )
        assert deleted.rowcount
    await works_past_its_expiry(tenant.credential)
    await tenant.credential.ready_with(credentialGeneration=2)


@needs_broker
async def test_sealed_openbao_neither_lets_a_credential_expire_nor_keeps_a_leaked_password(
    real_stack, tenants, bus, tmp_path
):
    tenant, vhost = tenants(), await bus.ready()
    credential = tenant.credential
    credential.spec["rotation"] = {"interval": "2m", "gracePeriod": "90s"}
    await tenant.ready()
    leaked = await vhost.url()
    async with sealed(real_stack):
        rotation = Shell(real_stack, tmp_path).run(f"c5c3-orders rotate --now {vhost.workflow_id}")
        printed, _ = await asyncio.gather(rotation, works_past_its_expiry(credential))
        assert "The new credential has no backup in OpenBao yet" in printed
        assert (await opens(leaked), await opens(await vhost.url())) == (False, True)
        for order in (credential, vhost):
            pending = await order.wait_for_message("DeliveryReady", "has no backup yet")
            assert pending["reason"] == "BackupNotSynced"
    for order, key in ((credential, "application_credential_secret"), (vhost, "password")):
        await order.is_ready(120)
        assert (await order.stored())["data"][key] == (await order.delivered())[key]
