"""Delivered credentials keep working through rotations, outages and a renewed authority. `-s` shows the figures."""

import asyncio
import time
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from datetime import UTC, datetime

import pytest
import pytest_asyncio

from activities.api.planes.openbao import CLIENT
from activities.kinds.mariadbdatabase.steps.context import _YOUNGEST_REISSUED
from deploy.local import kube
from deploy.local.parts import openbao, stores
from tests.support.stack.client import logging_in, new_database, refreshed, replica_down, rotated
from tests.support.stack.databases import Database
from tests.support.stack.services import Service, account
from tests.support.stack.stage import Stage, until

pytestmark = pytest.mark.timeout(900)

OUTAGE = 10
LIFETIME = 40
"""Seconds that stand for the 48 hours of a database credential."""
PARTS = (
    "worker", "watcher", "temporal", "korc", "external-secrets", "cert-manager", "standin-database",
    "standin-roleassignment", "openbao", "keystone", "mariadb", "target", "management", "etcd",
)  # fmt: skip


@pytest_asyncio.fixture
async def service(register: Callable[..., Service]) -> Service:
    order = await register("login", account=lambda name: account(name, "reader")).place()
    await order.is_ready()
    return order


@pytest_asyncio.fixture
async def database(real_stack: Stage) -> AsyncIterator[Database]:
    order = await new_database(real_stack, "login", "target").place()
    await order.is_ready()
    yield order
    await order.delete()
    await order.gone()


@asynccontextmanager
async def short_lived(database: Database) -> AsyncIterator[None]:
    """Credentials expire after `LIFETIME` and are refreshed at half of it, as they are at half of 48 hours."""

    def limit(seconds: int) -> int:
        bao, path = openbao.connection(database.stage.stack).client(), "sys/mounts/database/mariadb/tune"
        before = bao.read(path)["data"]["max_lease_ttl"]
        bao.write_data(path, data={"max_lease_ttl": f"{seconds}s"})
        return int(before)

    async def refresh() -> None:
        while True:
            await asyncio.sleep(LIFETIME / 2)
            await database.refresh()

    usual = await asyncio.to_thread(limit, LIFETIME)
    refreshing = asyncio.create_task(refresh())
    try:
        await refreshed(database)
        yield
    finally:
        refreshing.cancel()
        await asyncio.to_thread(limit, usual)


async def outlived(database: Database) -> None:
    """Waits until the server refuses the credential that is delivered now, and half a lifetime more."""
    current = await database.delivered()
    await until(lambda: database.logs_in(current), lambda accepted: not accepted, LIFETIME, pause=1)
    await asyncio.sleep(LIFETIME / 2)


async def wait_until_certificate_can_be_reissued(database: Database) -> None:
    """The worker does not reissue a client certificate in its first minutes, which outlast `LIFETIME`."""
    secret = await database.estate.get("secrets", CLIENT)
    age = datetime.now(UTC) - datetime.fromisoformat(secret["metadata"]["creationTimestamp"])
    await asyncio.sleep((_YOUNGEST_REISSUED - age).total_seconds())


async def test_rotations_fail_no_database_login_and_keystone_logins_fail_only_by_refusal(
    service: Service, database: Database
) -> None:
    for _ in range(10):
        async with logging_in("rotation", service, database) as (keystone, mariadb):
            await rotated(service)
            await refreshed(database)
        assert mariadb.failures == []
        assert set(keystone.failures) <= {"refused"}


@pytest.mark.parametrize("part", PARTS)
async def test_logins_fail_only_during_an_outage_of_the_backend_that_they_need(
    real_stack: Stage, service: Service, database: Database, part: str
) -> None:
    async with logging_in(f"outage of {part}", service, database) as (keystone, mariadb):
        began = time.time()
        await real_stack.kill(part)
        await asyncio.sleep(OUTAGE)
        await real_stack.start(part)
        print(f"\n{part} was down for {time.time() - began:.1f} s")
        await refreshed(database)
        await service.handle.execute_update("resync_now")
        await service.is_ready()
        real_stack.provoke(began, time.time())
    assert bool(mariadb.failures) == (part == "mariadb"), mariadb.failures
    assert bool(keystone.failures) == (part in ("keystone", "mariadb")), keystone.failures
    assert "refused" not in keystone.failures


@pytest.mark.parametrize("part", ["openbao", "external-secrets"])
async def test_logins_keep_working_through_a_rotation_during_an_outage(
    real_stack: Stage, service: Service, database: Database, part: str
) -> None:
    before = await service.credentials()
    async with logging_in(f"rotation without {part}", service, database) as (keystone, mariadb):
        async with real_stack.without(part):
            await service.nudge()
            await database.refresh()
            await asyncio.sleep(OUTAGE)
            assert keystone.failures == []
        await until(service.credentials, lambda data: data["password"] != before["password"])
    assert mariadb.failures == []


async def test_logins_keep_working_while_a_replica_is_down_longer_than_a_credential_lives(
    service: Service, database: Database
) -> None:
    async with (
        short_lived(database),
        logging_in("replica down", service, database) as (keystone, mariadb),
        replica_down(database.estate),
    ):
        await outlived(database)
    assert (keystone.failures, mariadb.failures) == ([], [])


@pytest.mark.timeout(1500)
async def test_logins_keep_working_through_a_renewal_of_openbaos_ca(
    real_stack: Stage, service: Service, database: Database
) -> None:
    """The stores get new certificates by hand, as the operating page describes. The orders' certificate does not."""
    here = real_stack.stack
    await wait_until_certificate_can_be_reissued(database)
    async with short_lived(database), logging_in("renewed authority", service, database) as (keystone, mariadb):
        async with real_stack.without("openbao"):
            openbao.authority_pair(here).certificate.unlink()
            await kube.apply(here, "management", stores._issuer(here))
        await real_stack.delete("management", "secrets", stores.ESO, "eso-openbao-client-tls")
        for namespace in stores.tenants(here):
            await real_stack.delete("management", "secrets", namespace, "eso-tenant-client-tls")
        await outlived(database)
    assert (keystone.failures, mariadb.failures) == ([], [])
    await rotated(service)
    assert await service.logs_in()
