"""The scripts that map Nova's cells, with TLS to MariaDB and RabbitMQ, and with a database that rejects writes."""

import asyncio
from contextlib import asynccontextmanager

import pytest

from deploy.local.authority import authority, issue
from deploy.local.demo.orders import TENANT
from deploy.local.parts import mariadb
from tests.support.stack.api_servers import Service, needs_linux, own_call, running
from tests.support.stack.samples import placed
from tests.support.stack.secured_broker import secured_broker
from tests.support.stack.vhosts import needs_broker

pytestmark = [pytest.mark.prove, pytest.mark.timeout(1200), needs_broker, needs_linux]


@pytest.fixture
async def database_ca(real_stack, tmp_path):
    """Gives the MariaDB a certificate, and yields its CA."""
    signer = authority(tmp_path, "database-ca")
    pair = issue(signer, tmp_path, "mariadb", ("127.0.0.1",))
    settings = mariadb.MariaDB().settings_file(real_stack.stack)
    try:
        async with real_stack.without("mariadb"):
            settings.write_text(f"[mariadbd]\nssl_cert = {pair.certificate}\nssl_key = {pair.key}\n")
        yield signer.certificate.read_text()
    finally:
        async with real_stack.without("mariadb"):
            settings.write_text("")


@pytest.fixture
async def plane_with_tls(real_stack, database_ca, tmp_path):
    async with secured_broker(real_stack, tmp_path) as broker:
        await broker.start(plain=False)
        ground = broker.bus.ground
        await broker.store("database-ca", {"ca.crt": database_ca})
        database = {"tls": {"mode": "verify-full", "caBundleSecretRef": {"name": "database-ca"}}}
        await ground.patch("controlplanes.c5c3.io", ground.name, {"spec": {"infrastructure": {"database": database}}})
        yield ground.namespace


@asynccontextmanager
async def read_only(stage):
    await asyncio.to_thread(mariadb.execute, stage.stack, ("SET GLOBAL read_only = 1", ()))
    try:
        yield
    finally:
        await asyncio.to_thread(mariadb.execute, stage.stack, ("SET GLOBAL read_only = 0", ()))


async def test_cells_work_over_tls_after_a_rotation(real_stack, plane_with_tls, tmp_path):
    async with (
        placed(real_stack, TENANT),
        Service(real_stack, "placement", tmp_path, {}).ordered() as placement,
        Service(real_stack, "nova", tmp_path, {}).ordered(plane_with_tls) as nova,
    ):
        await placement.migrate()
        await nova.migrate()
        await nova.rotate_now()
        # Two replicas start at once.
        await asyncio.gather(*(nova.script(*nova.settings.before_start) for _ in range(2)))
        cells = await nova.script("nova-manage cell_v2 list_cells")
        for query in (
            "?ssl=true",
            *(f"ssl_ca={nova.folder}/secrets/{db}/ca.crt" for db in ("nova-db", "nova-cell0-db")),
        ):
            assert query in cells
        async with running(placement, nova):
            assert await nova.request("GET", "/servers") == {"servers": []}
            assert await own_call(nova, "conductor") == "conductor"


async def test_scripts_fail_without_printing_a_password(real_stack, tmp_path):
    async with Service(real_stack, "nova", tmp_path, {}).ordered() as nova:
        with pytest.raises(AssertionError, match="doesn't exist"):
            await nova.script(*nova.settings.before_start)
        await nova.migrate()
        # Nova writes the URL only if it has changed.
        await nova.run("c5c3-orders rotate --now mdbdb/nova-cell0-db -n team-b")
        async with read_only(real_stack):
            for lines in (nova.settings.before_start, nova.settings.migrate):
                with pytest.raises(AssertionError, match=r"(?s)--read-only.*pymysql://\*\*\*"):
                    await nova.script(*lines)
        assert not any(password in nova.log.read_text() for password in nova.passwords())
