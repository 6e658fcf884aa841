"""Orders of every Keystone kind during one outage, which five scenarios share."""

import asyncio
import socket
import ssl
import threading
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import AsyncExitStack, contextmanager
from functools import partial
from pathlib import Path

import pytest
import pytest_asyncio

from deploy.local.authority import LOCAL_NAMES, authority, issue
from tests.support.stack.entries import endpoints
from tests.support.stack.scenarios import Scenario, side_by_side
from tests.support.stack.services import SERVICE_TYPE, Service, account, catalog, full_service
from tests.support.stack.stage import FINALIZER, Object, Order, Plane, Stage, condition, unique, until
from tests.support.stack.tenants import Ordered, Tenants

pytestmark = pytest.mark.timeout(900)
Register = Callable[..., Service]

UNLATCHED_AT = "c5c3.io/korc-transport-unlatched-at"

ASSIGNMENTS_STOPPED = "the controller of role assignments is stopped"
DOWN = "Keystone is down"
IMPOSTOR = "another server has Keystone's port"
BACK_WITHOUT_WORKER = "Keystone is back, and no retry can take a name yet"
BACK = "Keystone and the worker are back"


@pytest.mark.row("S24", "S29", "U09", "U25", "R11", "AC19", "AC25", "CE12", "CE14", "P09")
@pytest.mark.korc_2_6("it stops only the simulator, and waits until K-ORC gives up after a broken connection")
async def test_orders_report_an_outage_of_keystone_and_recover(
    real_stack, register, tenants, entries, place, own_plane, tmp_path
):
    async with side_by_side(
        catalog_and_account_recover_from_an_outage_without_adopting_foreign_resources(real_stack, register),
        a_tenant_recovers_from_an_outage_and_keeps_no_revoked_access(tenants),
        entries_recover_from_an_outage_and_a_deletion_during_it_spares_a_foreign_service(real_stack, entries),
        a_role_withdrawn_during_an_outage_is_revoked_afterwards(register),
        deletion_waits_for_keystone_only_while_the_plane_exists(real_stack, place, own_plane),
    ) as reach:
        async with real_stack.without("standin-roleassignment"):
            await reach(ASSIGNMENTS_STOPPED)
            await real_stack.kill("keystone")
        async with AsyncExitStack() as worker_stopped:
            async with real_stack.without("keystone"):
                await reach(DOWN)
                with impostor(real_stack.stack.ports["keystone"], tmp_path):
                    await reach(IMPOSTOR)
                await worker_stopped.enter_async_context(real_stack.without("worker"))
            await reach(BACK_WITHOUT_WORKER)
        await reach(BACK)


async def latched(service: Service, kind: str, suffix: str) -> Object:
    """Waits until K-ORC has given up on the child, and returns it."""

    def holds(child: Object | None) -> bool:
        said = condition(child, "Progressing")
        return (said.get("status"), said.get("reason")) == ("False", "InvalidConfiguration")

    found = await until(lambda: service.child(kind, suffix), holds)
    assert found is not None
    return found


async def catalog_and_account_recover_from_an_outage_without_adopting_foreign_resources(
    real_stack: Stage, register: Register
) -> Scenario:
    """K-ORC has a token when Keystone stops, so it treats every failed create as a permanent misconfiguration.

    Of four orders, one recovers. Two lose their names to foreign resources before K-ORC retries, and one of those is
    deleted at once. The fourth meets another server on Keystone's port.
    """
    warm = await full_service(register, "warm").place()
    await warm.is_ready()
    heals, collides, leaves = (
        full_service(register, "heals"),
        full_service(register, "collides"),
        full_service(register, "leaves"),
    )
    distrusts = register("distrusts", catalog=catalog("public"))
    everyone = (heals, collides, leaves)

    yield DOWN
    await asyncio.gather(*(each.place() for each in everyone))
    for each in everyone:
        for kind, suffix in (("Service", "service"), ("Project", "project")):
            child = await latched(each, kind, suffix)
            assert "connection refused" in condition(child, "Progressing")["message"]
            assert "id" not in child["status"]
        await each.reads("catalog", "CatalogFailed", "WaitingForCatalog")
        await each.reads("account", "ServiceAccountsFailed", "WaitingForServiceAccounts")

    yield IMPOSTOR
    await distrusts.place()
    await latched(distrusts, "Service", "service")
    assert "x509" in (await distrusts.reads("catalog", "CatalogFailed"))["message"]

    yield BACK_WITHOUT_WORKER
    strangers: list[tuple[str, Object]] = []
    make = real_stack.keystone.create
    for each in (collides, leaves):
        strangers.append(("services", await make("services", name=each.name, type=SERVICE_TYPE)))
        strangers.append(("projects", await make("projects", name=each.project, domain_id="default")))
        strangers.append(("users", await make("users", name=each.name, domain_id="default")))

    theirs = {row["id"] for _, row in strangers}
    try:
        yield BACK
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


async def a_tenant_recovers_from_an_outage_and_keeps_no_revoked_access(tenants: Tenants) -> Scenario:
    tenant = tenants()
    keystone = tenant.stage.keystone
    leaving = tenant.order("KeystoneApplicationCredential", f"{tenant.name}-leaving", **tenant.pair)
    await tenant.ready()
    revoked = await leaving.delivered()
    heals, loses = (tenant.order("KeystoneUser", f"{tenant.name}-{each}") for each in ("heals", "loses"))
    reader = tenant.order("KeystoneRoleAssignment", f"{tenant.name}-reader", **tenant.pair, role="reader")

    yield ASSIGNMENTS_STOPPED
    await reader.place()
    await until(partial(reader.child, "Role", "role"), lambda role: bool((role or {}).get("status", {}).get("id")))

    yield DOWN
    await asyncio.gather(heals.place(), loses.place(), leaving.delete(), tenant.credential.edit(credentialGeneration=2))
    await asyncio.gather(cleared(heals, "User", "user"), cleared(loses, "User", "user"))
    await cleared(tenant.credential, "ApplicationCredential", "credential-v2")
    await reader.wait_for_message("AssignmentReady", "connection refused")
    await leaving.wait_for_message("Ready", "stays valid until Keystone responds")
    assert await leaving.child("Secret", "mint-cloud")
    assert condition(await tenant.credential.live(), "Ready")["status"] == "True"

    yield BACK_WITHOUT_WORKER
    stranger = await keystone.create("users", name=loses.name, domain_id="default", password="theirs")
    await loses.delete()

    yield BACK
    await asyncio.gather(heals.is_ready(120), reader.is_ready(120), loses.gone(120), leaving.gone(120))
    # If the role is granted only after generation 2 was made, it causes a third.
    await until(tenant.credential.token_roles, lambda roles: roles == {"member", "reader"}, 120)
    # The status is written after the Secret.
    await until(tenant.credential.status, lambda status: status["credentialGeneration"] in (2, 3), 120)
    await tenant.credential.is_ready(120)
    assert await heals.logs_in()
    assert await leaving.logs_in(revoked) is None
    assert await tenant.roles() == {"member", "reader"}
    assert await keystone.login(loses.name, "theirs")
    await keystone.delete("users", stranger["id"])


async def entries_recover_from_an_outage_and_a_deletion_during_it_spares_a_foreign_service(real_stack, entries):
    """K-ORC has a token when Keystone stops, so it takes a failed list for an empty one. Nothing is created."""
    heals, leaves, new_endpoint = (entries("public") for _ in range(3))
    await (await new_endpoint.place()).is_ready()

    yield DOWN
    await asyncio.gather(heals.place(), leaves.place(), new_endpoint.edit(endpoints=endpoints("public", "admin")))
    await new_endpoint.wait_for_message("CatalogReady", "has an endpoint with the requested interface and URL (K-ORC: ")
    assert await new_endpoint.child("Endpoint", "endpoint-admin-plain") is None
    for each in (heals, leaves):
        await each.reads("CatalogReady", "ProbingForCollision")
        assert await each.child("Service", "service") is None

    yield BACK_WITHOUT_WORKER
    theirs = await real_stack.keystone.create("services", name=leaves.name, type=leaves.spec["serviceType"])
    await leaves.delete()

    try:
        yield BACK
        await leaves.gone(120)
        assert await leaves.rows() == [theirs]
        await asyncio.gather(heals.is_ready(150), new_endpoint.is_ready(150))
        assert sorted(await new_endpoint.urls()) == ["admin", "public"]
    finally:
        await real_stack.keystone.delete("services", theirs["id"])


async def a_role_withdrawn_during_an_outage_is_revoked_afterwards(register: Register) -> Scenario:
    service = await register("withdrawn", account=lambda name: account(name, "member", "reader")).place()
    await service.is_ready()

    yield DOWN
    await service.edit(account={"roles": ["reader"]})
    await until(service.conditions, lambda found: "stays granted" in found["AccountReady"]["message"])

    yield BACK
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


async def deletion_waits_for_keystone_only_while_the_plane_exists(
    real_stack: Stage, place: Callable[..., Order], own_plane: Plane
) -> Scenario:
    """One order of a plane that stays and one of a plane that goes, both deleted while Keystone does not answer."""
    patient, orphan = place("patient"), place("orphan", namespace="team-b", plane=own_plane)
    await asyncio.gather(patient.place(), orphan.place())
    await asyncio.gather(patient.is_ready(), orphan.is_ready())
    rows = [*await patient.rows(), *await orphan.rows()]
    assert len(rows) == 2

    yield DOWN
    await asyncio.gather(patient.delete(), orphan.delete())
    for order in (patient, orphan):
        live = await asks_to_wait(order)
        assert order.child in condition(live, "Ready")["message"]
        assert FINALIZER in live["metadata"]["finalizers"]

    # The status includes K-ORC's message, and the child is not deleted before Keystone has answered.
    quoted = "cannot be deleted until Keystone responds (K-ORC: "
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

    yield BACK
    await patient.gone(150)
    await patient.left_nothing()
    await until(orphan.managed, lambda child: child is None, 150)
    assert await orphan.rows() == []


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
