"""The watcher remembers a limited amount of one tenant's objects, however many it receives."""

import asyncio
import gc
import json
import tracemalloc
from contextlib import contextmanager

import pytest

from activities.api.kubernetes.kinds import CONTROL_PLANE, KEYSTONE_PROJECT, SECRET
from activities.api.revoke import request as revoke_request
from activities.api.specs.on_targets import SPECS
from activities.api.validation.order import validate_order
from activities.clients.kube import connection
from activities.clients.kube.bodies import MIB
from tests.support import clock
from tests.support.fakes.misbehaving_apiserver import by_request, misbehaving, one_byte_a_second, paging
from tests.support.fakes.scripted_apiserver import client
from tests.support.waiting import until
from tests.support.watcher.handlers import House
from tests.support.watcher.objects import Recorder, order, plane, ref, secret
from tests.support.watcher.running import running
from watcher.events import handler
from watcher.index import capacity
from watcher.informer import Stream
from watcher.queue import workqueue
from watcher.queue.revoke_requests import RevokeRequestListener
from watcher.queue.workqueue import WorkQueue

LIMIT = MIB // 4


@pytest.fixture
def house(monkeypatch):
    monkeypatch.setattr(capacity, "NAMESPACE_BYTES", LIMIT)
    monkeypatch.setattr(capacity, "CLUSTER_BYTES", 2 * LIMIT)
    house = House()
    house.handler(CONTROL_PLANE).on_list_page([plane()])
    return house


@contextmanager
def keeping_less_than(most_bytes):
    tracemalloc.start()
    try:
        yield
        gc.collect()
        assert tracemalloc.get_traced_memory()[0] < most_bytes
    finally:
        tracemalloc.stop()


def test_ten_thousand_orders_with_their_secrets_fit_into_one_namespace(monkeypatch):
    monkeypatch.setattr(capacity, "NAMESPACE_BYTES", capacity.NAMESPACE_BYTES // 100)
    house = House()
    for number in range(100):
        house.handler(KEYSTONE_PROJECT).on_event("ADDED", order(f"o{number}"))
        house.handler(SECRET).on_event("ADDED", secret(f"o{number}-credentials", of=ref(f"o{number}")))
    assert (len(house.index), house.handler(SECRET).snapshot_count) == (100, 100)


@pytest.mark.parametrize("cluster", ["", "edge-1"])
def test_full_namespace_is_reported_once_affects_no_other_and_recovers(house, cluster, caplog):
    orders = house.handler(KEYSTONE_PROJECT, cluster)
    orders.on_list_page([order(f"o{number}", "flood") for number in range(200)])
    kept = len(house.index)
    assert 10 < kept < 100
    assert len(house.cold) == kept
    assert caplog.text.count("namespace flood on") == 1

    orders.on_event("ADDED", order("new", "team-a"))
    orders.on_event("MODIFIED", order("o199", "flood", generation=2))
    assert house.changed() == {ref("new", cluster=cluster), ref("o199", "flood", cluster=cluster)}
    assert len(house.index) == kept + 1

    orders.on_list_page([])
    orders.on_list_page([order(f"o{number}", "flood") for number in range(100, 300)])
    assert len(house.index) == kept


def test_full_namespace_keeps_an_order_that_reports_a_new_reason(house):
    orders = house.handler(KEYSTONE_PROJECT)
    orders.on_list_page([order(f"o{number}") for number in range(200)])
    failing = {"conditions": [{"type": f"T{n}", "status": "False", "reason": f"R{n}"} for n in range(10)]}
    orders.on_event("MODIFIED", {**order("o0"), "status": failing})
    assert ref("o0") in house.index


def test_full_target_cluster_affects_no_other_cluster(house):
    for cluster in ("edge-1", ""):
        house.handler(KEYSTONE_PROJECT, cluster).on_list_page([order("o", f"n{number}") for number in range(300)])
    house.handler(KEYSTONE_PROJECT, "edge-2").on_list_page([order()])
    clusters = [each.cluster for each in house.index]
    assert clusters.count("edge-1") < 200
    assert (clusters.count(""), clusters.count("edge-2")) == (300, 1)


@pytest.mark.parametrize(("cluster", "is_limited"), [("", False), ("edge-1", True)])
def test_namespace_of_a_controlplane_has_no_limit(house, cluster, is_limited):
    secrets = house.handler(SECRET, cluster)
    secrets.on_list_page([secret(f"s{number}-credentials", namespace="openstack") for number in range(1000)])
    assert (secrets.snapshot_count < 1000) == is_limited


@pytest.mark.parametrize("kind", SPECS, ids=lambda kind: kind.kind)
@pytest.mark.parametrize(("conditions", "message"), [(1, ""), (50, ""), (2, "m" * 30_000)], ids=["one", "many", "long"])
def test_orders_of_any_kind_take_no_more_than_the_limit(house, kind, conditions, message):
    def add(number):
        reported = [
            {"type": f"T{n}", "status": "False", "reason": f"R{number}x{n}", "message": message}
            for n in range(conditions)
        ]
        raw = json.loads(json.dumps({**order(f"o{number}"), "status": {"conditions": reported}}))
        house.handler(kind, "edge-1").on_event("ADDED", validate_order(SPECS[kind], raw, on_target=True).body)
        house.changed()

    add(0)
    with keeping_less_than(LIMIT):
        for number in range(1, 100):
            add(number)


def test_unfinished_list_remembers_neither_unrelated_objects_nor_every_order_that_it_has_named(house, monkeypatch):
    monkeypatch.setattr(handler, "_MOST_UNKNOWN", 50)
    secrets = house.handler(SECRET)
    with keeping_less_than(LIMIT):
        for number in range(3000):
            items = [secret(f"s{number}"), secret("same", of=ref(f"o{number}"), version=str(number))]
            secrets.on_list_page(items, is_first_page=number == 0, is_last_page=False)


def test_order_whose_name_changes_at_every_event_does_not_grow(house):
    def rename(number):
        body = order(generation=number)
        body["spec"]["projectName"] = f"{number:064}"
        house.handler(KEYSTONE_PROJECT, "edge-1").on_event("MODIFIED", body)
        house.changed()

    for number in range(100):
        rename(number)
    assert len(house.index._entries[ref(cluster="edge-1")].names) < 10


def lease(namespace, number, names=0):
    now = "2026-01-01T00:00:00Z"
    request = revoke_request.RevokeRequest(plane_namespace=namespace, namespace=f"n{number}", since=now, requested=now)
    annotations = {
        revoke_request.REQUEST: request.model_dump_json(),
        revoke_request.INTACT: " ".join(map(str, range(names))),
    }
    return {"metadata": {"name": request.name, "namespace": namespace, "annotations": annotations}}


def test_leases_that_imitate_revocations_take_no_more_than_the_limit(house):
    listener = RevokeRequestListener(Recorder(), house.index, WorkQueue(Recorder(), house.index))
    with keeping_less_than(LIMIT):
        for number in range(500):
            listener.on_event("ADDED", lease("team-a", number))
    house.handler(KEYSTONE_PROJECT).on_event("ADDED", order("o", "n1"))
    listener.on_event("ADDED", lease("openstack", 1))
    assert listener.is_revoked(ref("o", "n1"))


def test_lists_of_orders_in_a_revocations_lease_are_not_kept(house):
    listener = RevokeRequestListener(Recorder(), house.index, WorkQueue(Recorder(), house.index))
    with keeping_less_than(LIMIT):
        listener.on_event("ADDED", lease("openstack", 1, names=20_000))


@clock.virtual
async def test_other_tasks_run_while_a_page_is_indexed(house):
    sizes = set()
    async with misbehaving(by_request(lists=paging(lambda number: order("o", f"n{number}"), 100))) as server:
        cluster = client(server.url)
        stream = Stream(cluster, KEYSTONE_PROJECT, house.handler(KEYSTONE_PROJECT))
        async with running(stream):
            while not stream.answered.is_set():
                sizes.add(len(house.index))
                await asyncio.sleep(0)
            assert len(house.cold) == 100
        await cluster.close()
    assert len(sizes) > 2


@clock.virtual
async def test_signals_for_orders_that_do_not_exist_do_not_pile_up(house, monkeypatch):
    monkeypatch.setattr(workqueue, "MOST_UNKNOWN", 100)
    house.handler(KEYSTONE_PROJECT).on_list_page([order()])
    signaller = Recorder()
    queue = WorkQueue(signaller, house.index)
    async with running(queue):
        queue.enqueue([*(ref(f"o{number}") for number in range(5000)), ref()])
        await asyncio.sleep(1)
        assert queue.pending == 0
    assert signaller.signalled == [ref()]


@clock.virtual
async def test_list_whose_first_page_times_out_is_repeated_with_smaller_pages(house):
    async def lists(request):
        is_large = int(request.query["limit"]) > 10 and "continue" not in request.query
        return await (one_byte_a_second() if is_large else paging(lambda number: order(f"o{number}"), 30))(request)

    async with misbehaving(by_request(lists=lists)) as server:
        cluster = client(server.url)
        async with running(Stream(cluster, KEYSTONE_PROJECT, house.handler(KEYSTONE_PROJECT))):
            await until(lambda: len(house.index) == 30, seconds=5 * connection.REQUEST_SECONDS)
        await cluster.close()
