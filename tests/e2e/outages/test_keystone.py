"""Registrations and tenants during an outage of Keystone."""

from __future__ import annotations

import asyncio
import socket
import ssl
import threading
from collections.abc import Callable, Iterator
from contextlib import AsyncExitStack, contextmanager
from functools import partial
from pathlib import Path

import pytest

from deploy.local.authority import LOCAL_NAMES, authority, issue
from tests.support.stack.services import Service, catalog, whole
from tests.support.stack.stage import Object, Stage, condition, until
from tests.support.stack.tenants import Ordered, Tenants

pytestmark = pytest.mark.timeout(900)
Register = Callable[..., Service]

UNLATCHED_AT = "c5c3.io/korc-transport-unlatched-at"


async def latched(service: Service, kind: str, suffix: str) -> Object:
    """Waits until K-ORC has given up on the child, and returns it."""

    def holds(child: Object | None) -> bool:
        said = condition(child, "Progressing")
        return (said.get("status"), said.get("reason")) == ("False", "InvalidConfiguration")

    found = await until(lambda: service.child(kind, suffix), holds)
    assert found is not None
    return found


@pytest.mark.row("S24", "S29")
async def test_catalog_and_account_recover_from_an_outage_without_adopting_foreign_resources(
    real_stack: Stage, register: Register, tmp_path: Path
) -> None:
    """K-ORC has a token when Keystone stops, so it treats every failed create as a permanent misconfiguration.

    Of four orders, one recovers. Two lose their names to foreign resources before K-ORC retries, and one of those is
    deleted at once. The fourth meets another server on Keystone's port.
    """
    warm = await whole(register, "warm").place()
    await warm.is_ready()
    heals, collides, leaves = whole(register, "heals"), whole(register, "collides"), whole(register, "leaves")
    distrusts = register("distrusts", catalog=catalog("public"))
    everyone = (heals, collides, leaves)
    idle = AsyncExitStack()
    async with real_stack.without("keystone"):
        await asyncio.gather(*(each.place() for each in everyone))
        for each in everyone:
            for kind, suffix in (("Service", "service"), ("Project", "project")):
                child = await latched(each, kind, suffix)
                assert "connection refused" in condition(child, "Progressing")["message"]
                assert "id" not in child["status"]
            await each.reads("catalog", "CatalogFailed", "WaitingForCatalog")
            await each.reads("account", "ServiceAccountsFailed", "WaitingForServiceAccounts")
        with impostor(real_stack.stack.ports["keystone"], tmp_path):
            await distrusts.place()
            await latched(distrusts, "Service", "service")
            assert "x509" in (await distrusts.reads("catalog", "CatalogFailed"))["message"]
        await idle.enter_async_context(real_stack.without("worker"))  # or a retry could take the names first
    strangers: list[tuple[str, Object]] = []
    make = real_stack.keystone.create
    async with idle:
        for each in (collides, leaves):
            strangers.append(("services", await make("services", name=each.name, type="registry")))
            strangers.append(("projects", await make("projects", name=each.project, domain_id="default")))
            strangers.append(("users", await make("users", name=each.name, domain_id="default")))
    theirs = {row["id"] for _, row in strangers}
    try:
        await leaves.delete()
        await leaves.gone(90)
        assert await leaves.objects() == {}
        for row in (*await leaves.service_rows(), *await leaves.project_rows(), *await leaves.user_rows()):
            assert row["id"] in theirs

        await heals.is_ready(120)
        assert await heals.logs_in() is not None
        assert await heals.role_names() == {"member", "reader"}
        healed = await heals.child("Service", "service")
        assert healed is not None
        assert UNLATCHED_AT in healed["metadata"]["annotations"]

        said = await collides.reads("catalog", "ServiceCollision", seconds=120)
        assert collides.name in said["message"]
        await collides.reads("account", "ServiceAccountCollision", seconds=120)
        await collides.delete()
        await collides.gone(90)
        for row in (*await collides.service_rows(), *await collides.project_rows(), *await collides.user_rows()):
            assert row["id"] in theirs, "a stranger's resource went, or one of ours is left"
        there = [await collides.service_rows(), await collides.project_rows(), await collides.user_rows()]
        assert [len(rows) for rows in there] == [1, 1, 1]

        await distrusts.is_ready(150)
        await distrusts.delete()
        await distrusts.gone()
        await distrusts.left_nothing()
    finally:
        for collection, row in strangers:
            await real_stack.keystone.delete(collection, row["id"])


async def cleared(order: Ordered, kind: str, suffix: str) -> None:
    """Waits until K-ORC has latched a transport error on the child, and the order has cleared it."""
    await until(partial(order.child, kind, suffix), lambda child: "korc-transport-unlatched-at" in str(child))


@pytest.mark.row("U09", "U25", "R11", "AC19", "AC25")
async def test_a_tenant_recovers_from_an_outage_and_keeps_no_revoked_access(tenants: Tenants) -> None:
    tenant = tenants()
    keystone = tenant.stage.keystone
    leaving = tenant.order("KeystoneApplicationCredential", f"{tenant.name}-leaving", **tenant.pair)
    await tenant.ready()
    revoked = await leaving.delivered()
    heals, loses = (tenant.order("KeystoneUser", f"{tenant.name}-{each}") for each in ("heals", "loses"))
    reader = tenant.order("KeystoneRoleAssignment", f"{tenant.name}-reader", **tenant.pair, role="reader")
    async with tenant.stage.without("standin-roleassignment"):
        await reader.place()
        await until(partial(reader.child, "Role", "role"), lambda role: bool((role or {}).get("status", {}).get("id")))
        await tenant.stage.kill("keystone")
    async with tenant.stage.without("keystone"):
        await asyncio.gather(
            heals.place(), loses.place(), leaving.delete(), tenant.credential.edit(credentialGeneration=2)
        )
        await asyncio.gather(cleared(heals, "User", "user"), cleared(loses, "User", "user"))
        await cleared(tenant.credential, "ApplicationCredential", "credential-v2")
        await reader.says("AssignmentReady", "connection refused")
        await leaving.says("Ready", "stays valid until Keystone responds")
        assert await leaving.child("Secret", "mint-cloud")
        assert condition(await tenant.credential.live(), "Ready")["status"] == "True"
    stranger = await keystone.create("users", name=loses.name, domain_id="default", password="theirs")
    await loses.delete()

    await asyncio.gather(heals.is_ready(120), reader.is_ready(120), loses.gone(120), leaving.gone(120))
    await tenant.credential.ready_with(120, credentialGeneration=2)
    assert await heals.logs_in()
    assert await tenant.credential.logs_in()
    assert await leaving.logs_in(revoked) is None
    assert await tenant.roles() == {"member", "reader"}
    assert await keystone.login(loses.name, "theirs")
    await keystone.delete("users", stranger["id"])


@contextmanager
def impostor(port: int, folder: Path) -> Iterator[None]:
    """A TLS server with an untrusted certificate. Every handshake fails."""
    pair = issue(authority(folder, "another-ca"), folder, "impostor", LOCAL_NAMES)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(pair.certificate, pair.key)
    listener = socket.create_server(("127.0.0.1", port))
    listener.settimeout(0.2)
    stop = threading.Event()

    def serve() -> None:
        while not stop.is_set():
            try:
                connection, _ = listener.accept()
            except TimeoutError:
                continue
            try:
                connection.settimeout(2)
                with context.wrap_socket(connection, server_side=True):
                    pass
            except OSError:
                connection.close()

    thread = threading.Thread(target=serve)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()
        listener.close()
