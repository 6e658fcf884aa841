"""Databases on a primary with a replica, and on Galera: a switchover, a lost server, and connections to each server."""

import asyncio
import json
from contextlib import suppress

import pymysql
import pytest
import sqlalchemy

from deploy.local import kube, stack
from deploy.local.authority import authority
from deploy.local.parts import mariadb, planes, replicated
from deploy.local.topology import GALERA, REPLICATION
from tests.support.stack.databases import ORDERS, estate
from tests.support.stack.replicated import VIEW_AND_TRIGGER, ReplicatedPlane
from tests.support.stack.sql_program import program_on
from tests.support.stack.stage import LEASES, condition, unique, until

pytestmark = pytest.mark.timeout(900)
with_replication = pytest.mark.parametrize("plane", [REPLICATION], ids=["replication"], indirect=True)


@pytest.fixture(params=[REPLICATION, pytest.param(GALERA, marks=pytest.mark.prove)], ids=lambda servers: servers.name)
async def plane(request, real_stack, tmp_path):
    await stack.up(real_stack.stack.instance, [request.param.name])
    async with estate(real_stack, topology=request.param) as ground:
        made = ReplicatedPlane(ground, tmp_path)
        await made.set_up_openbao()
        async with made.second_team():
            yield made
    await made.is_consistent()


@pytest.fixture
def order(plane):
    return plane.ground.database(unique("first"), policy="Delete")


@pytest.fixture
async def program(order):
    async with program_on(order, VIEW_AND_TRIGGER) as made:
        yield made


def rival_of(order):
    return order.estate.database(unique("rival"), namespace="team-b", schema=order.effective, policy="Delete")


async def delivered_login_works(program):
    await program.reads_secret()
    assert await program.runs("DELETE FROM t", "INSERT INTO t VALUES (1)", "SELECT a FROM v") == 2


async def deleted(order):
    await order.delete()
    await order.gone(60)


async def waits_for(order, pod):
    await until(order.live, lambda live: f"{pod} to confirm" in condition(live, "Ready").get("message", ""), 30)


async def deleted_after_the_wait_for(order, pod):
    """Moves the end of the deletion's ten minutes into the past, instead of waiting for it."""
    await order.delete()
    await waits_for(order, pod)
    deleted_at = (await order.live())["metadata"]["deletionTimestamp"]
    expired = {"metadata": {"annotations": {"c5c3.io/waits-until": deleted_at}}}
    await order.estate.patch(LEASES, f"{order.prefix}-unrevoked", expired)
    await order.gone(60)


async def reconnects(program):
    """Opens a connection. It tries again if the worker closes that connection during the handshake."""

    async def attempt():
        with suppress(sqlalchemy.exc.OperationalError, pymysql.OperationalError):
            program.holds()
        return program.held

    await until(attempt, bool, 10)


async def name_stays_claimed(order):
    assert not await order.has_schema()
    rival = await rival_of(order).place()
    result = await rival.reads("DatabaseReady", "DatabaseCollision", "DatabaseProvisioned")
    assert result["reason"] == "DatabaseCollision"
    await deleted(rival)


async def next_deletion_releases_the_name(order):
    await (await order.place()).is_ready()
    await deleted(order)
    assert await order.claims() == []


@pytest.mark.parametrize("command", ["refresh", "rotate --now"])
async def test_new_login_works_after_a_switchover_during_which_the_service_lags(plane, order, program, command):
    old = await order.delivered()
    async with plane.switching_over():
        running = asyncio.create_task(plane.shell.run(f"c5c3-orders {command} {order.workflow_id} --timeout 2m"))
        await asyncio.wait([running], timeout=8)
    await running
    await plane.is_consistent()
    await delivered_login_works(program)
    assert await plane.servers_that_admit(order, old) == (plane.topology.servers if command == "refresh" else [])


@with_replication
async def test_deletion_waits_while_the_service_leads_to_a_read_only_server(plane, order, program):
    async with plane.switching_over():
        await order.delete()
        await until(order.live, lambda live: "read-only" in condition(live, "Ready").get("message", ""), 30)
    await order.gone()
    await order.left_nothing()


@pytest.mark.row("M23")
async def test_logins_and_connections_end_on_every_server_after_a_switchover(plane, order, program):
    revoke = f"c5c3-orders revoke team-a --plane {plane.ground.namespace}/cp --yes"
    delete = f"kubectl -n team-a delete mariadbdatabase {order.name}"
    for command in (f"c5c3-orders rotate --now {order.workflow_id}", revoke, delete):
        await order.settles()
        await delivered_login_works(program)
        login = await order.delivered()
        await plane.connects_everywhere(program)
        await plane.switch_over()

        assert "may stay open" not in await plane.shell.run(command)
        assert (program.open_connections, await plane.servers_that_admit(order, login)) == (0, [])
        if command == revoke:
            await plane.shell.run(f"{revoke} --undo")
    await order.left_nothing()
    await (await rival_of(order).place()).is_ready()


@pytest.mark.parametrize("with_plane", [True, pytest.param(False, marks=pytest.mark.prove)])
async def test_dump_on_another_server_during_a_deletion_stops_no_other_team(plane, order, program, with_plane):
    await plane.is_consistent()
    await program.reads_secret(plane.secondary)
    program.holds("LOCK TABLES t READ")
    if not with_plane:
        await plane.stage.delete("management", "controlplanes.c5c3.io", plane.ground.namespace, plane.ground.name)
    await deleted(order)
    await plane.is_consistent()
    assert (program.open_connections, await order.has_schema(), await order.claims()) == (0, False, [])


@pytest.mark.parametrize("fault", ["down", "lagging", pytest.param("frozen", marks=pytest.mark.prove)])
async def test_faulty_server_is_named_delays_only_the_deletion_and_keeps_the_name_claimed(plane, order, program, fault):
    pod = f"mariadb-{plane.topology.servers.index(plane.secondary)}"
    revoke = f"c5c3-orders revoke team-a --plane {plane.ground.namespace}/cp --yes"
    leaked = await order.delivered()
    await plane.is_consistent()
    async with getattr(plane, fault)(plane.secondary):
        printed = await plane.shell.run(f"c5c3-orders rotate --now {order.workflow_id} -o json")
        assert pod in json.loads(printed[printed.index("{") :])["warning"]
        assert not await order.logs_in(leaked)
        await delivered_login_works(program)
        assert pod in await plane.shell.run(revoke)
        await plane.shell.run(f"{revoke} --undo")
        await order.is_ready()
        await deleted_after_the_wait_for(order, pod)
        await name_stays_claimed(order)
    await next_deletion_releases_the_name(order)


@pytest.mark.prove
async def test_deletion_during_a_backup_closes_the_connections_once_the_server_has_caught_up(plane, order, program):
    await kube.patch(plane.stack, "management", ORDERS, "team-a", order.name, {"spec": {"deletionPolicy": "Retain"}})
    login = await order.delivered()
    await plane.is_consistent()
    await program.reads_secret(plane.secondary)
    async with plane.lagging(plane.secondary):
        await order.delete()
        await waits_for(order, f"mariadb-{plane.topology.servers.index(plane.secondary)}")
        assert not await order.logs_in(login)
        await reconnects(program)
    await order.gone(60)
    assert (program.open_connections, await plane.servers_that_admit(order, login)) == (0, [])


@pytest.mark.prove
@pytest.mark.parametrize("command", ["rotate", "revoke"])
async def test_repeated_command_closes_the_connections_of_a_server_that_has_caught_up(plane, order, program, command):
    line = f"c5c3-orders rotate --now {order.workflow_id}"
    if command == "revoke":
        line = f"c5c3-orders revoke team-a --plane {plane.ground.namespace}/cp --yes"
    await plane.is_consistent()
    await program.reads_secret(plane.secondary)
    async with plane.lagging(plane.secondary):
        assert "repeat" in (await plane.shell.run(line)).lower()
        await reconnects(program)
    assert "may stay open" not in await plane.shell.run(line)
    assert program.open_connections == 0


async def test_openbao_of_0_4_0_serves_orders_and_keeps_the_name_until_it_is_set_up_again(plane, order):
    plane.set_up_openbao_as_0_4_0()
    async with program_on(order, VIEW_AND_TRIGGER) as program:
        printed = await plane.shell.run(f"c5c3-orders rotate --now {order.workflow_id}")
        assert ("setup-database-tenant" in printed, "all older credentials are revoked" in printed) == (True, False)
        await delivered_login_works(program)
        await plane.is_consistent()
        await program.reads_secret(plane.secondary)
        program.holds()
        logged = len(plane.stage.log("worker"))
        await deleted(order)
        assert "setup-database-tenant" in plane.stage.log("worker")[logged:]
        await name_stays_claimed(order)
        assert program.open_connections == 1

        await plane.set_up_openbao()
        await (await order.place()).is_ready()
        assert program.open_connections == 0
        await next_deletion_releases_the_name(order)


@with_replication
async def test_replica_that_runs_a_tenants_trigger_goes_on_replicating(plane, order, program):
    """With MariaDB's default format, a replica runs triggers itself, and lists its thread under their definer."""
    await program.runs("CREATE TRIGGER slow AFTER INSERT ON t FOR EACH ROW UPDATE ticks SET n = n + 1")
    await plane.is_consistent()
    with mariadb.connect(plane.stack, port=plane.stack.ports[plane.secondary]) as administrator:
        administrator.begin()
        administrator.query(f"SELECT * FROM {order.effective}.ticks LOCK IN SHARE MODE")
        await plane.as_root(plane.primary, "SET binlog_format=MIXED", f"INSERT INTO {order.effective}.t VALUES (1)")
        threads = "SELECT ID FROM information_schema.PROCESSLIST WHERE COMMAND='Slave_SQL' AND USER LIKE 'v-%'"
        await until(lambda: plane.as_root(plane.secondary, threads), bool, 10)
        await plane.shell.run(f"c5c3-orders rotate --now {order.workflow_id}")
    await plane.is_consistent()


@with_replication
async def test_each_server_is_verified_by_its_pods_name_and_a_renewed_ca_is_named(plane, order, tmp_path):
    namespace = plane.ground.namespace

    async def renew(name):
        signer = authority(tmp_path / name, name)
        replicated.write_certificate(plane.stack, plane.topology, signer, namespace)
        for server in plane.topology.servers:
            await plane.as_root(server, "FLUSH LOCAL SSL")
        bundle = planes.secret(namespace, "mariadb-ca-bundle", ca_crt=signer.certificate.read_text())
        await kube.apply(plane.stack, "management", [bundle])

    await renew("first")
    tls = {"mode": "verify-full", "caBundleSecretRef": {"name": "mariadb-ca-bundle"}}
    await plane.ground.patch("controlplanes.c5c3.io", "cp", {"spec": {"infrastructure": {"database": {"tls": tls}}}})
    await plane.set_up_openbao()
    await renew("second")
    try:
        await order.place()
        message = (await order.reads("DatabaseReady", "OpenBaoError"))["message"]
        assert "certificate" in message[:160]
        assert "setup-database-tenant" in message
    finally:
        await plane.set_up_openbao()
    await order.resync()
    await next_deletion_releases_the_name(order)


@pytest.mark.prove
@with_replication
async def test_proxy_that_drops_connections_is_reported_as_a_fault_of_the_mariadb(plane, order):
    async with await asyncio.start_server(lambda _, writer: writer.close(), "127.0.0.1") as dropping:
        plane.topology.service_file(plane.stack).write_text(str(dropping.sockets[0].getsockname()[1]))
        try:
            await plane.set_up_openbao()
            await order.place()
            assert (await order.reads("DatabaseReady", "OpenBaoError"))["message"].startswith("MariaDB")
            assert "unseal" not in await plane.shell.run(f"c5c3-orders explain {order.workflow_id} || true")
            assert order.workflow_id in await plane.shell.run("c5c3-orders doctor || true")
        finally:
            plane.topology.move_service(plane.stack)
    await order.is_ready(120)
