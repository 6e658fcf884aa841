"""An order that waits for a dependency is signalled when an event or a probe finds it available."""

from base64 import b64encode
from itertools import pairwise
from pathlib import Path

from activities.api.kubernetes.kinds import (
    CONTROL_PLANE,
    CREDENTIAL_ROTATION,
    KEYSTONE_SERVICE,
    MARIADB_DATABASE,
    SECRET,
    SECRET_STORE,
    Kind,
)
from activities.api.planes.openbao import CLIENT
from tests.support.fakes import scripted_openbao
from tests.support.fakes.scripted_apiserver import serving
from tests.support.watcher.dependencies import signalled
from tests.support.watcher.handlers import House
from tests.support.watcher.objects import Object, order, part, plane_with_database, ready, secret, with_condition
from watcher.periodic.probes import DependencyProbes

STORE = "openbao-tenant-store"
HEALTH = "GET /v1/sys/health"


def waiting(kind: Kind, reason: str) -> House:
    """Orders a, b and c wait for this reason, and one more order is Ready."""
    house = House()
    status: Object = {"conditions": [{"type": "Some", "status": "False", "reason": reason}]}
    house.handler(CONTROL_PLANE).on_list_page([plane_with_database(1)])
    house.handler(kind).on_list_page([ready(order("done")), *({**order(name), "status": status} for name in "abc")])
    return house


def test_store_that_becomes_ready_signals_its_waiting_orders() -> None:
    house = waiting(KEYSTONE_SERVICE, "SecretStoreNotReady")
    for namespace, status, expected in (("team-a", "False", ""), ("team-b", "True", ""), ("team-a", "True", "a b c")):
        house.handler(SECRET_STORE).on_event(
            "MODIFIED", with_condition(part(STORE, namespace=namespace), "Ready", status)
        )
        assert signalled(house) == expected


def test_deleted_store_signals_the_services_of_its_namespace() -> None:
    house = waiting(KEYSTONE_SERVICE, "WaitingForServiceAccounts")
    for namespace, expected in (("team-b", ""), ("team-a", "a b c done")):
        house.handler(SECRET_STORE).on_event("DELETED", part(STORE, namespace=namespace))
        assert signalled(house) == expected


def test_service_change_signals_the_credentialrotation_that_targets_it() -> None:
    house = waiting(KEYSTONE_SERVICE, "WaitingForServiceAccounts")
    house.handler(CREDENTIAL_ROTATION).on_list_page([{**order("rotation"), "spec": {"keystoneService": "a"}}])
    for name, expected in (("b", False), ("a", True)):
        house.handler(KEYSTONE_SERVICE).on_event("MODIFIED", ready(order(name)))
        assert ("rotation" in signalled(house)) is expected


def test_issued_client_certificate_signals_the_waiting_orders() -> None:
    house = waiting(MARIADB_DATABASE, "WaitingForClientCertificate")
    for namespace, expected in (("team-a", ""), ("openstack", "a b c")):
        house.handler(SECRET).on_event("ADDED", secret(CLIENT, namespace=namespace))
        assert signalled(house) == expected


async def test_one_check_that_finds_mariadb_ready_signals_all_orders_that_wait_for_it() -> None:
    house = waiting(MARIADB_DATABASE, "ClusterNotReady")
    async with serving() as (server, cluster):
        probes = DependencyProbes(house.index, {"": cluster}, house._enqueue)
        for status, expected in (("False", ""), ("True", "a b c")):
            server.of("mariadbs").objects = [with_condition(part("mariadb"), "Ready", status)]
            await probes.round()
            assert signalled(house) == expected
        house.handler(MARIADB_DATABASE).on_list_page([])
        await probes.round()
        assert len(server.of("mariadbs").requests) == 2


async def test_waiting_orders_are_signalled_as_openbao_unseals_and_recovers(tmp_path: Path) -> None:
    house = waiting(MARIADB_DATABASE, "OpenBaoError")
    async with serving() as (server, cluster):
        with scripted_openbao.serving(tmp_path) as bao:
            vault = {"provider": {"vault": {"server": bao.bao.server}}}
            server.of("secretstores").objects = [{**part(STORE), "spec": vault}]
            pair = {key: b64encode(value).decode() for key, value in bao.pair.items()}
            server.of("secrets").objects = [{**part(CLIENT), "data": pair}]
            probes = DependencyProbes(house.index, {"": cluster}, house._enqueue)
            for status, expected in ((503, ""), (503, ""), (429, "a b c"), (200, ""), (200, "b")):
                bao.answer(HEALTH, status, {})
                await probes.round()
                assert signalled(house) == expected
            house.handler(MARIADB_DATABASE).on_event("MODIFIED", ready(order("b")))
            await probes.round()
            assert signalled(house) == "a c"
            assert bao.calls == [HEALTH] * 6


async def test_while_openbao_keeps_refusing_waiting_orders_are_signalled_in_turn_with_backoff() -> None:
    house = waiting(MARIADB_DATABASE, "OpenBaoError")
    probes = DependencyProbes(house.index, {}, house._enqueue)  # without a cluster, OpenBao counts as available
    await probes.round()
    assert signalled(house) == "a b c"
    trials = {}
    for number in range(1, 24 * 120 + 1):
        await probes.round()
        if name := signalled(house):
            trials[number / 2] = name
    assert list(trials.items())[:4] == [(1, "b"), (2, "c"), (3, "a"), (4, "b")]
    assert max(later - earlier for earlier, later in pairwise(trials)) == 30
    assert len(trials) < 70
