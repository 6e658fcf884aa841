"""Streams against a server that reproduces known failures of API servers and proxies."""

import asyncio
import json
import logging
import time
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager

import pytest
from aiohttp import web

from activities.api.kubernetes.kinds import KEYSTONE_PROJECT, SECRET
from activities.clients.kube.cluster import Cluster
from tests.support import clock
from tests.support.fakes.scripted_apiserver import (
    ScriptedApiServer,
    Watching,
    client,
    ended,
    gone,
    refusal,
    saying,
    serving,
    silent,
)
from tests.support.waiting import until
from tests.support.watcher.objects import Object, order
from watcher.informer import Stream, StreamTimings

QUICK = StreamTimings(
    idle_timeout=0.5, stable_after=0.3, watch_timeout=30, first_pause=0.05, longest_pause=0.2, unserved_pause=0.3
)


class Ledger:
    """A listener that records its calls."""

    def __init__(self) -> None:
        self.lists: list[list[str]] = []
        self.events: list[tuple[str, str]] = []

    def on_list_page(self, items: Sequence[Object], *, is_first_page: bool = True, is_last_page: bool = True) -> None:
        if is_first_page:
            self.lists.append([])
        self.lists[-1] += [item["metadata"]["name"] for item in items]

    def on_event(self, type_: str, found: Object) -> None:
        self.events.append((type_, found["metadata"]["name"]))


class Rig:
    def __init__(self, server: ScriptedApiServer, cluster: Cluster) -> None:
        self.server = server
        self.cluster = cluster
        self.ledger = Ledger()
        self.tasks: list[asyncio.Task[None]] = []
        self.target: Cluster | None = None

    def stream(self, pace: StreamTimings = QUICK, cluster: Cluster | None = None) -> Stream:
        stream = Stream(cluster or self.cluster, KEYSTONE_PROJECT, self.ledger, timings=pace)
        self.run(stream)
        return stream

    def run(self, stream: Stream) -> None:
        self.tasks.append(asyncio.ensure_future(stream.run()))


@pytest.fixture
@asynccontextmanager
async def rig() -> AsyncIterator[Rig]:
    async with serving(bookmark_seconds=0.1) as (server, cluster):
        rig = Rig(server, cluster)
        yield rig
        for task in rig.tasks:
            task.cancel()
            await asyncio.wait([task])
            assert task.cancelled(), "a stream never ends by itself"
        if rig.target:
            await rig.target.close()


@clock.virtual
async def test_lists_then_watches_from_the_lists_version_with_bookmarks(rig: Rig) -> None:
    rig.server.objects = [order()]
    rig.server.watches.append(saying(("ADDED", order("new", resourceVersion="101")), then=ended))
    rig.stream()
    await until(lambda: len(rig.server.versions) >= 2)
    assert rig.ledger.lists == [["reporting"]]
    assert rig.ledger.events == [("ADDED", "new")]
    assert rig.server.versions[:2] == ["100", "101"], "from the list's, then from the last event's"
    assert all(query["allowWatchBookmarks"] == "true" for what, query, _ in rig.server.requests if what == "watch")


@pytest.mark.row("T12")
@clock.virtual
async def test_expired_version_event_causes_a_relist(rig: Rig) -> None:
    rig.server.watches.append(saying(("ERROR", gone()), then=ended))
    rig.stream()
    await until(lambda: rig.server.listed == 1)
    rig.server.version, rig.server.objects = "200", [order("x")]
    await until(lambda: len(rig.server.versions) == 2)
    assert rig.ledger.lists == [[], ["x"]]
    assert rig.server.versions == ["100", "200"]


@pytest.mark.row("T12")
@clock.virtual
async def test_expired_version_response_to_the_watch_request_causes_a_relist(rig: Rig) -> None:
    rig.server.watches.append(refusal(410, "Expired", "too old resource version"))
    rig.stream()
    await until(lambda: rig.server.listed == 2)
    await until(lambda: len(rig.server.versions) == 2)
    assert None not in rig.server.versions


@pytest.mark.row("T12")
@clock.virtual
async def test_repeated_410_is_retried_with_growing_pauses(rig: Rig) -> None:
    rig.server.usual = saying(("ERROR", gone()), then=ended)
    rig.stream(StreamTimings())
    await asyncio.sleep(4)
    assert rig.server.listed == 4, "at 0, 0.5, 1.5 and 3.5 s"


@pytest.mark.row("T12")
@clock.virtual
async def test_a_watch_that_ends_at_once_is_begun_again_with_growing_pauses(rig: Rig) -> None:
    rig.server.usual = ended
    rig.stream(StreamTimings())
    await asyncio.sleep(4)
    assert len(rig.server.versions) == 4, "at 0, 0.5, 1.5 and 3.5 s"
    assert rig.server.listed == 1
    assert set(rig.server.versions) == {"100"}


@pytest.mark.row("T12")
@clock.virtual
async def test_unavailable_server_is_retried_with_growing_pauses_until_it_recovers(rig: Rig) -> None:
    rig.server.always = lambda: web.Response(status=503, text="upstream connect error")
    stream = rig.stream(StreamTimings())
    await asyncio.sleep(3)
    assert rig.server.listed == 3, "at 0, 0.5 and 1.5 s"
    assert stream.served is None
    assert "503" in stream.trouble
    rig.server.always = None
    await until(lambda: stream.served)
    assert stream.trouble == ""


@pytest.mark.row("T12")
@clock.virtual
async def test_silent_watch_is_replaced_and_missed_changes_are_listed(rig: Rig) -> None:
    rig.server.watches.append(silent)
    stream = rig.stream()
    await until(lambda: rig.server.versions)
    rig.server.version, rig.server.objects = "105", [order("meanwhile")]
    began = time.monotonic()
    await until(lambda: rig.ledger.lists == [[], ["meanwhile"]])
    assert time.monotonic() - began >= 0.3
    await until(lambda: rig.server.versions == ["100", "105"])
    await asyncio.sleep(0.3)
    assert stream.age < 0.3, "bookmarks keep it fresh"


@pytest.mark.row("T12")
@clock.virtual
async def test_stream_keeps_relisting_if_every_watch_is_silent(rig: Rig) -> None:
    rig.server.usual = silent
    stream = rig.stream()
    await until(lambda: rig.server.listed == 4)
    assert stream.age < 1.0
    assert 3 <= len(rig.server.versions) <= 4


@pytest.mark.row("T12")
@clock.virtual
async def test_half_open_connection_is_abandoned() -> None:
    """A peer that takes requests and never answers, as after a change of the control plane's machine."""
    asked = 0

    async def swallow(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        nonlocal asked
        while await reader.readline():
            asked += 1
        writer.close()

    async with serving(bookmark_seconds=0.1) as (server, cluster):
        hole = await asyncio.start_server(swallow, "127.0.0.1", 0)
        port = hole.sockets[0].getsockname()[1]
        ledger = Ledger()
        dead = client(f"http://127.0.0.1:{port}")
        stream = Stream(cluster, KEYSTONE_PROJECT, ledger, timings=QUICK)
        watch, cluster.watch = cluster.watch, dead.watch  # type: ignore[method-assign]
        task = asyncio.ensure_future(stream.run())
        await until(lambda: asked and server.listed == 2)
        cluster.watch = watch  # type: ignore[method-assign]
        await until(lambda: server.versions)
        task.cancel()
        await asyncio.wait([task])
        await dead.close()
        hole.close()


@pytest.mark.row("T12")
@clock.virtual
async def test_event_of_five_mebibytes_is_received(rig: Rig) -> None:
    huge = order("huge", resourceVersion="101", annotations={"a": "x" * (5 << 20)})
    rig.server.watches.append(saying(("ADDED", huge), ("ADDED", order("small", resourceVersion="102")), then=ended))
    rig.stream()
    await until(lambda: len(rig.server.versions) == 2)
    assert rig.ledger.events == [("ADDED", "huge"), ("ADDED", "small")]
    assert rig.server.versions == ["100", "102"], "nothing was read twice"


@clock.virtual
async def test_deeply_nested_object_is_received(rig: Rig) -> None:
    """Any user can write such an object if a definition preserves unknown fields."""
    line = json.dumps({"type": "ADDED", "object": {**order("deep", resourceVersion="101"), "spec": "NESTED"}})

    async def deep(watching: Watching) -> None:
        await watching.response.write(line.replace('"NESTED"', '{"a":' * 9_900 + "{}" + "}" * 9_900).encode() + b"\n")
        await watching.send("ADDED", order("flat", resourceVersion="102"))

    rig.server.watches.append(deep)
    rig.stream()
    await until(lambda: len(rig.server.versions) == 2)
    assert rig.ledger.events == [("ADDED", "deep"), ("ADDED", "flat")]


@clock.virtual
async def test_listener_exception_does_not_end_the_stream(rig: Rig, monkeypatch: pytest.MonkeyPatch) -> None:
    failures = [RecursionError("too deep"), OverflowError("too long")]
    listed = rig.ledger.on_list_page

    def stumble(items: Sequence[Object], **page: bool) -> None:
        if failures:
            raise failures.pop()
        listed(items, **page)

    monkeypatch.setattr(rig.ledger, "on_list_page", stumble)
    rig.stream()
    await until(lambda: len(rig.ledger.lists) == 1)


@clock.virtual
async def test_event_cut_off_by_a_broken_connection_is_received_again(rig: Rig) -> None:
    async def cut(watching: object) -> None:
        await watching.response.write(b'{"type": "ADDED", "object": {"meta')  # type: ignore[attr-defined]
        watching.response._req.transport.abort()  # type: ignore[attr-defined]

    rig.server.watches += [cut, saying(("ADDED", order("new", resourceVersion="101")))]
    rig.stream()
    await until(lambda: rig.ledger.events == [("ADDED", "new")])
    assert rig.server.versions == ["100", "100"]
    assert rig.server.listed == 1


@clock.virtual
async def test_forbidden_list_logs_the_missing_right_once(rig: Rig, caplog: pytest.LogCaptureFixture) -> None:
    rig.server.always = lambda: refusal(403, "Forbidden", 'keystoneprojects.c5c3.io is forbidden: User "x" cannot list')
    with caplog.at_level(logging.WARNING):
        stream = rig.stream()
        await until(lambda: rig.server.listed >= 4)
    assert len(caplog.messages) == 1
    assert "Grant list and watch on keystoneprojects.c5c3.io" in caplog.messages[0]
    rig.server.always = None
    await until(lambda: stream.served)


@clock.virtual
async def test_unserved_kind_is_retried_and_does_not_affect_readiness_until_first_served(rig: Rig) -> None:
    rig.server.always = lambda: web.Response(status=404, text="404 page not found\n", content_type="text/plain")
    stream = rig.stream()
    assert stream.affects_readiness, "not known yet"
    await until(lambda: stream.served is False)
    assert not stream.affects_readiness
    await asyncio.sleep(0.7)
    assert rig.server.listed == 3, "once per unserved_pause"
    assert rig.ledger.lists == [], "a missing kind is never read as no objects"
    rig.server.always = None
    await until(lambda: stream.served)
    assert stream.affects_readiness
    rig.server.always = lambda: web.Response(status=404, text="404 page not found\n", content_type="text/plain")
    rig.server.watches.clear()
    assert stream.affects_readiness, "once served it counts for ever"


@clock.virtual
async def test_target_cluster_stream_never_affects_readiness(rig: Rig) -> None:
    rig.target = client(rig.server.url, "edge-1")
    stream = rig.stream(cluster=rig.target)
    await until(lambda: stream.served)
    assert not stream.affects_readiness


@pytest.mark.parametrize("version", ["", None])
@clock.virtual
async def test_a_list_without_a_version_is_an_error_and_no_watch_follows(rig: Rig, version: str | None) -> None:
    rig.server.lists.append(web.json_response({"metadata": {"resourceVersion": version}, "items": []}))
    rig.stream()
    await until(lambda: rig.server.versions)
    assert rig.server.versions == ["100"]
    assert rig.server.listed == 2


@pytest.mark.parametrize("metadata", [{}, {"resourceVersion": ""}, {"resourceVersion": None}])
@clock.virtual
async def test_event_without_a_version_keeps_the_last_resource_version(rig: Rig, metadata: Object) -> None:
    rig.server.watches.append(saying(("BOOKMARK", {"metadata": metadata}), then=ended))
    rig.stream()
    await until(lambda: len(rig.server.versions) == 2)
    assert rig.server.versions == ["100", "100"]


@clock.virtual
async def test_non_json_response_does_not_end_the_stream(rig: Rig) -> None:
    rig.server.lists += [web.Response(text="<html>captive portal</html>"), web.json_response({"items": []})]

    async def page(watching: object) -> None:
        await watching.response.write(b"<html>captive portal</html>\n")  # type: ignore[attr-defined]

    rig.server.watches.append(page)
    stream = rig.stream()
    await until(lambda: len(rig.server.versions) == 2)
    assert rig.server.listed == 4
    assert stream.served


@clock.virtual
async def test_secrets_come_as_metadata_only(rig: Rig) -> None:
    rig.run(Stream(rig.cluster, SECRET, rig.ledger, namespace="c5c3-clusters", metadata_only=True, timings=QUICK))
    server = rig.server.of("secrets")
    await until(lambda: server.versions)
    accepts = {what: accept for what, _, accept in server.requests}
    assert accepts["list"].startswith("application/json;as=PartialObjectMetadataList")
    assert accepts["watch"].startswith("application/json;as=PartialObjectMetadata;")


@pytest.mark.parametrize("was_watched", [True, False])
@clock.virtual
async def test_deleted_namespace_of_a_target_is_empty_until_it_is_recreated(rig: Rig, caplog, was_watched) -> None:
    rig.target = client(rig.server.url, "edge-1")
    rig.server.objects = [order()]
    stream = Stream(rig.target, KEYSTONE_PROJECT, rig.ledger, namespace="team-a", timings=QUICK)
    rig.run(stream)
    if was_watched:
        await until(lambda: rig.server.versions)
    rig.server.always = lambda: refusal(403, "Forbidden")
    rig.server.cut()
    await asyncio.sleep(5)
    assert (rig.ledger.lists[-1], stream.served, stream.answered.is_set()) == ([], True, True)
    assert stream.age < 1
    assert [record for record in caplog.records if record.levelno >= logging.WARNING] == []

    rig.server.of("namespaces").objects = [{"metadata": {"name": "team-a"}}]
    await until(lambda: "permission denied" in stream.trouble)
    rig.server.always = None
    await until(lambda: rig.ledger.lists[-1] == ["reporting"])
