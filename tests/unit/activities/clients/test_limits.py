"""Every response of an API server has limits, and no valid object exceeds them."""

import asyncio
import itertools
import json
import tracemalloc
from contextlib import aclosing, asynccontextmanager

import pytest

from activities.api.kubernetes.kinds import CONTROL_PLANE, KEYSTONE_PROJECT, SECRET
from activities.clients import slots
from activities.clients.errors import ClusterError, ImplausibleResponse, ListTooLarge
from activities.clients.kube import bodies, connection, reads, transport
from activities.clients.kube.bodies import MIB
from activities.clients.kube.cluster import Cluster
from activities.clients.kube.other_planes import list_in_plane_namespaces
from activities.clients.kube.reads import SharedReads
from activities.clients.kube.target import TargetCluster
from activities.clients.kube.transport import Transport
from activities.clients.kube.watches import SharedWatches
from tests.support import clock
from tests.support.fakes.misbehaving_apiserver import (
    endless_line,
    event,
    gzip_bomb,
    misbehaving,
    one_byte_a_second,
    page,
    paging,
    sending,
    streaming,
)
from tests.support.fakes.scripted_apiserver import client

ETCD_BYTES = 3 * MIB // 2


def secret(number=0, **metadata):
    return {"metadata": {"name": f"s{number}", "namespace": "team", "uid": "u", "resourceVersion": "1", **metadata}}


def with_field(text: bytes) -> bytes:
    """A Secret whose `managedFields` are this JSON."""
    return json.dumps(secret(managedFields="HERE")).encode().replace(b'"HERE"', text)


@asynccontextmanager
async def connected(behavior, name="", type_=Cluster):
    async with misbehaving(behavior) as server:
        cluster = type_(name, Transport(server.url))
        try:
            yield server, cluster
        finally:
            await cluster.close()


async def watched(cluster, seconds=60):
    return [each async for each in cluster.watch(SECRET, "team", "1", seconds=seconds)]


REQUESTS = {
    "get": lambda cluster: cluster.get(SECRET, "team", "s0"),
    "list": lambda cluster: cluster.list(SECRET),
    "watch": watched,
    "create": lambda cluster: cluster.create(SECRET, secret()),
    "update": lambda cluster: cluster.update(SECRET, secret()),
    "patch": lambda cluster: cluster.patch(SECRET, "team", "s0", {}),
    "delete": lambda cluster: cluster.delete(SECRET, "team", "s0", "u"),
    "version": lambda cluster: cluster.server_version(),
    "discovery": lambda cluster: cluster.group_lacks(SECRET),
    "openapi": lambda cluster: cluster.schemas(SECRET),
}
every_request = pytest.mark.parametrize("send", REQUESTS.values(), ids=REQUESTS)


@every_request
@pytest.mark.parametrize("status", [200, 401, 404])
@clock.virtual
async def test_compressed_response_is_limited_by_its_decoded_size(send, status, monkeypatch):
    monkeypatch.setattr(bodies, "MOST_BYTES", MIB)
    async with connected(gzip_bomb(secret(), 500, status)) as (_, cluster):
        tracemalloc.start()
        try:
            with pytest.raises(ImplausibleResponse, match="not from a Kubernetes API server: it is larger than 1 MiB"):
                await send(cluster)
            assert tracemalloc.get_traced_memory()[1] < 8 * MIB
        finally:
            tracemalloc.stop()


@pytest.mark.parametrize("name", ["get", "watch"])
@clock.virtual
async def test_response_without_an_end_is_rejected(name):
    async with connected(endless_line()) as (_, cluster):
        with pytest.raises(ImplausibleResponse, match="larger than 16 MiB"):
            await REQUESTS[name](cluster)


@every_request
@pytest.mark.parametrize("status", [301, 302, 307, 308])
@clock.virtual
async def test_redirect_is_not_followed(send, status):
    async with (
        misbehaving(sending(secret())) as other,
        connected(sending(b"", status, Location=other.url)) as (_, cluster),
    ):
        with pytest.raises(ImplausibleResponse, match="redirect"):
            await send(cluster)
        assert other.requests == []


@every_request
@pytest.mark.parametrize("status", [200, 401, 500])
@clock.virtual
async def test_response_of_one_byte_a_second_is_given_up(send, status):
    async with connected(one_byte_a_second(status)) as (_, cluster):
        with pytest.raises(ClusterError) as failed:
            await send(cluster)
        assert failed.value.status == 0


@clock.virtual
async def test_watch_whose_headers_never_end_is_given_up():
    async def drip(_, writer):
        writer.write(b"HTTP/1.1 200 OK\r\nPadding: ")
        for _ in range(600):
            writer.write(b"a")
            await asyncio.sleep(1)
        writer.close()

    async with await asyncio.start_server(drip, "127.0.0.1", 0) as server:
        cluster = client(f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}")
        with pytest.raises(ClusterError, match="timed out"):
            await watched(cluster)
        await cluster.close()


@clock.virtual
async def test_watch_ends_even_if_the_server_ignores_its_time_limit():
    async with connected(streaming(lambda: [event(secret())] * 1000, pause=1)) as (_, cluster):
        assert 60 < len(await watched(cluster, seconds=60)) < 200


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        (b"[" * 30_000 + b"]" * 30_000, "levels deep"),
        (b"[" + b"[]," * 2_000_000 + b"[]]", "MiB of memory"),
        (b"[" + b'"",' * 2_000_000 + b"0]", "strings"),
        (b"1" * 4000, "out of range"),
        (b"1e999", "out of range"),
        (b"NaN", ""),
        (b'"\\ud800"', ""),
        (b'"\xed\xa0\x80"', ""),
    ],
    ids=["deep", "lists", "strings", "integer", "infinity", "nan", "surrogate", "encoded surrogate"],
)
@pytest.mark.parametrize("name", ["get", "watch"])
@clock.virtual
async def test_json_that_no_api_server_sends_is_rejected(name, text, cause):
    body = with_field(text)
    if name == "watch":
        body = b'{"type": "ADDED", "object": %s}\n' % body
    async with connected(sending(body)) as (_, cluster):
        with pytest.raises(ClusterError, match=f"not from a Kubernetes API server.*{cause}"):
            await REQUESTS[name](cluster)


def filling_etcd(piece: bytes) -> bytes:
    return b"[" + b",".join([piece] * (ETCD_BYTES // (len(piece) + 1))) + b"]"


PADDINGS = {
    "escaped": b'"\xf0\x9f\x98\x80' + b"\\u003c" * ETCD_BYTES + b'"',
    "brackets in text": json.dumps('\\"{[' * (ETCD_BYTES // 4) + "\\").encode(),
    "deep": b'{"f:a":' * 9_990 + b'"]}"' + b"}" * 9_990,
    "empty lists": filling_etcd(b"[]"),
    "empty objects": filling_etcd(b"{}"),
    "nested lists": filling_etcd(b"[" * 50 + b"]" * 50),
    "nested objects": filling_etcd(b'{"":' * 50 + b"0" + b"}" * 50),
    "numbers": b"[1e+308,-9223372036854775808,0.0000012345678901234567]",
}


@pytest.mark.parametrize("padding", PADDINGS)
@pytest.mark.parametrize("name", ["get", "list", "watch"])
@clock.virtual
async def test_any_object_that_etcd_stores_is_read_and_little_of_it_is_kept(name, padding):
    frame = {"get": b"%s", "list": b'{"metadata": {}, "items": [%s]}', "watch": b'{"type": "ADDED", "object": %s}\n'}
    async with connected(sending(frame[name] % with_field(PADDINGS[padding]))) as (_, cluster):
        answer = await REQUESTS[name](cluster)
    body = answer[0]["object"] if name == "watch" else answer.get("items", [answer])[0]
    assert secret()["metadata"].items() <= body["metadata"].items()
    assert bodies.size_of(body) <= bodies.KEPT_BYTES


@pytest.mark.parametrize(
    "piece", [b"[]", b"{}", b'{"a":1000}', b"[[[1.5]]]", b'"ab"', b'"\\ud83d\\ude00%s"' % (b"a" * 999)]
)
def test_estimate_is_about_the_memory_that_the_parsed_form_takes(piece):
    tracemalloc.start()
    try:
        parsed = bodies.parse(b'{"a": [%s]}' % b",".join([piece] * 2000))
        used, _ = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert 0.9 * used < bodies.size_of(parsed) < 2.5 * used


@clock.virtual
async def test_large_controlplane_is_kept_whole():
    plane = {**secret(), "spec": {"namespaceAssignments": [{"namespace": f"n{n}"} for n in range(40_000)]}}
    assert bodies.size_of(plane) > bodies.KEPT_BYTES
    async with connected(sending(plane)) as (_, cluster):
        assert await cluster.get(CONTROL_PLANE, "team", "s0") == plane


@clock.virtual
async def test_page_that_is_too_large_is_read_in_smaller_pages_which_grow_again(monkeypatch):
    monkeypatch.setattr(bodies, "MOST_BYTES", MIB)

    def item(number):
        return secret(number, annotations={"a": "a" * 200_000} if number < 20 else {})

    async with connected(paging(item, 2000), "edge") as (server, cluster):
        names = [each["metadata"]["name"] async for one in cluster.pages(SECRET) for each in one["items"]]
        assert names == [f"s{number}" for number in range(2000)]
        assert server.requests[-1].query["limit"] == "500"
        assert cluster.connection.failure_reason == ""


@clock.virtual
async def test_deletion_of_many_large_objects_succeeds_although_its_response_is_too_large():
    async with connected(endless_line()) as (server, cluster):
        await cluster.delete_all(SECRET, "team", {"a": "b"})
        assert len(server.requests) == 1


@pytest.mark.parametrize(
    ("limit", "value", "behavior", "requests"),
    [
        ("MOST_OBJECTS", 2000, paging(secret), 5),
        ("MOST_PAGES", 3, paging(secret), 3),
        ("MOST_SHORT_PAGES", 100, sending(page([secret()], "again")), 101),
        ("MOST_SECONDS", 12, streaming(lambda: [json.dumps(page([secret()], "again")).encode()], pause=5), 3),
    ],
)
@clock.virtual
async def test_list_without_an_end_is_rejected(limit, value, behavior, requests, monkeypatch):
    monkeypatch.setattr(reads, limit, value)
    async with connected(behavior) as (server, cluster):
        with pytest.raises(ImplausibleResponse, match="the list does not end"):
            await cluster.list(SECRET)
        assert len(server.requests) == requests


@clock.virtual
async def test_long_list_keeps_every_object_without_its_padding(monkeypatch):
    monkeypatch.setattr(bodies, "MOST_BYTES", MIB)
    monkeypatch.setattr(reads, "WHOLE_BYTES", MIB)
    monkeypatch.setattr(reads, "MOST_COLLECTED_BYTES", 4 * MIB)
    annotations = {"padding": "a" * 200_000, "c5c3.io/paused": "true"}
    async with connected(paging(lambda n: secret(n, annotations=annotations, managedFields=[]), 60)) as (_, cluster):
        items = (await cluster.list(SECRET))["items"]
    assert len(items) == 60
    assert items[-1] == secret(59, annotations={"c5c3.io/paused": "true"})


@clock.virtual
async def test_unknown_fields_of_a_target_clusters_orders_count_toward_the_limit_of_a_list(monkeypatch):
    monkeypatch.setattr(reads, "MOST_COLLECTED_BYTES", 8 * MIB)
    behavior = paging(lambda number: {**secret(number), "unknown": "a" * 10_000}, 1000)
    async with connected(behavior, "edge", TargetCluster) as (_, cluster):
        with pytest.raises(ListTooLarge):
            await cluster.list(KEYSTONE_PROJECT)


@clock.virtual
async def test_objects_in_a_tenants_namespace_do_not_count_toward_a_list_of_the_planes_objects(monkeypatch):
    monkeypatch.setattr(reads, "MOST_COLLECTED_BYTES", MIB // 4)
    secrets = paging(lambda number: secret(number, namespace="openstack" if number == 700 else "team"), 1000)

    async def behavior(request):
        return await (secrets if request.path.endswith("/secrets") else sending(page([])))(request)

    async with connected(behavior) as (_, cluster):
        assert await list_in_plane_namespaces(cluster, SECRET, "openstack") == [secret(700, namespace="openstack")]


@clock.virtual
async def test_long_lists_of_a_target_cluster_are_limited_and_read_one_after_another(monkeypatch):
    monkeypatch.setattr(reads, "WHOLE_BYTES", 0)
    monkeypatch.setattr(reads, "MOST_COLLECTED_BYTES", 2 * MIB)
    async with connected(paging(secret, 5000), "edge") as (server, cluster):
        results = await asyncio.gather(cluster.list(SECRET, "a"), cluster.list(SECRET, "b"), return_exceptions=True)
    assert [type(result) for result in results] == [ListTooLarge, ListTooLarge]
    later = [request.path for request in server.requests if "continue" in request.query]
    assert len(list(itertools.groupby(later))) == 2


@clock.virtual
async def test_list_of_quick_pages_without_an_end_occupies_only_its_clusters_share_of_the_slots():
    pool = slots.BackendSlots(16)
    quick_page = streaming(lambda: [json.dumps(page([], "again")).encode()], pause=0.5)

    async def activity():
        pool.enter()
        await cluster.list(SECRET)

    async with connected(quick_page, "edge") as (_, cluster):
        failed, running = await asyncio.wait([asyncio.create_task(activity()) for _ in range(16)], timeout=5)
        assert len(running) == 4
        assert all("the cluster is slow" in str(task.exception()) for task in failed)
        late, _ = await asyncio.wait([asyncio.create_task(activity())], timeout=slots.SLOW_SECONDS / 2)
        assert "the cluster is slow" in str(late.pop().exception())
        for task in running:
            task.cancel()


@clock.virtual
async def test_unfinished_bodies_of_one_cluster_share_a_limit_that_does_not_delay_small_ones(monkeypatch):
    monkeypatch.setattr(bodies, "SHARED_BYTES", MIB)
    async with connected(streaming(lambda: [b"a" * MIB] * 2, pause=20)) as (server, cluster):
        watches = [asyncio.create_task(watched(cluster)) for _ in range(20)]
        await asyncio.sleep(5)
        assert MIB < cluster.connection.bodies.buffered < 4 * MIB
        server.behavior = sending(secret())
        assert await cluster.get(SECRET, "team", "s0") == secret()
        for task in watches:
            task.cancel()
        await asyncio.wait(watches)
        assert cluster.connection.bodies.buffered == 0
        assert not cluster.connection.bodies.overdraft.locked()


@pytest.mark.parametrize(("name", "pauses"), [("edge", True), ("", False)])
@clock.virtual
async def test_target_cluster_pauses_after_a_body_that_was_expensive_to_parse(name, pauses, monkeypatch):
    monkeypatch.setattr(bodies.time, "thread_time", itertools.count().__next__)
    async with connected(sending(event(secret()) * 3), name) as (_, cluster):
        began = asyncio.get_running_loop().time()
        await watched(cluster)
        assert (asyncio.get_running_loop().time() > began) == pauses


@pytest.mark.parametrize("type_", [Cluster, TargetCluster])
@clock.virtual
async def test_watch_keeps_no_event_while_it_waits_for_the_next(type_):
    body = b'{"type": "ADDED", "object": %s}\n' % with_field(b'"%s"' % (b"a" * 4 * MIB))
    async with connected(streaming(lambda: [body], pause=30), type_=type_) as (_, cluster):
        tracemalloc.start()
        try:
            async with aclosing(cluster.watch(SECRET, "team", "1", seconds=60)) as events:
                await anext(events)
                waiting = asyncio.ensure_future(anext(events, None))
                await asyncio.sleep(1)
                kept, _ = tracemalloc.get_traced_memory()
                await waiting
        finally:
            tracemalloc.stop()
    assert kept < 2 * MIB


@clock.virtual
async def test_implausible_responses_make_a_target_cluster_unreachable_and_the_error_says_why():
    async with connected(sending(b"", 307, Location="/elsewhere"), "edge") as (server, cluster):
        for _ in range(20):
            with pytest.raises(ClusterError, match="not from a Kubernetes API server: it is a redirect") as failed:
                await cluster.get(SECRET, "team", "s0")
            assert failed.value.transient
        assert len(server.requests) == connection.SILENCES + 1
        assert "redirect" in cluster.connection.failure_reason


@pytest.mark.parametrize(
    "fields",
    [
        {"message": "a" * 100_000, "reason": "a" * 100_000},
        {"message": ["a" * 100_000], "reason": "Silent", "details": "text", "code": "text"},
        {"reason": {}, "details": {"causes": [1], "retryAfterSeconds": {}}, "code": 10**20},
        {"details": {"causes": 1}, "code": None},
    ],
)
@pytest.mark.parametrize("name", ["get", "watch"])
@clock.virtual
async def test_error_quotes_little_of_a_status_whatever_its_shape(name, fields):
    status = {"kind": "Status", **fields}
    async with connected(sending(status, 500) if name == "get" else sending(event(status, "ERROR"))) as (_, cluster):
        with pytest.raises(ClusterError) as failed:
            await REQUESTS[name](cluster)
    assert (failed.value.status, failed.value.reason) == (500, "")
    assert len(str(failed.value)) < transport.MOST_QUOTED + 100


async def test_cookies_are_not_kept():
    async with misbehaving(sending(secret(), Set_Cookie="a=b")) as server:
        # Use a name, because aiohttp never keeps the cookies of an IP address.
        cluster = client(server.url.replace("127.0.0.1", "localhost"))
        for _ in range(2):
            await cluster.get(SECRET, "team", "s0")
        await cluster.close()
    assert "Cookie" not in server.requests[-1].headers


@clock.virtual
async def test_shared_reads_keep_a_limited_amount(monkeypatch):
    monkeypatch.setattr(reads, "KEPT_BYTES", 5 * MIB // 2)
    asked = []

    async def get(kind, namespace, name):
        asked.append(name)
        return {"data": "a" * MIB}

    shared = SharedReads(get)
    for _ in range(2):
        asked.clear()
        for name in "abcabc":
            await shared.after(0, SECRET, "team", name)
        assert asked == list("abcc")
        await asyncio.sleep(reads.KEPT_SECONDS + 1)


@clock.virtual
async def test_shared_watch_remembers_a_limited_amount_and_a_late_subscriber_misses_nothing():
    starts = []

    async def watch(kind, namespace, version, **_):
        starts.append(version)
        for number in range(int(version) + 1, 6):
            yield {"type": "ADDED", "object": secret(resourceVersion=str(number), padding="a" * MIB)}
        await asyncio.sleep(60)

    shared = SharedWatches(watch)
    received = []
    for listener in (lambda _: None, received.append):
        shared.subscribe(SECRET, "team", "1", listener)
        await asyncio.sleep(1)
    await shared.close()
    assert (starts, len(received)) == (["1", "1"], 4)
