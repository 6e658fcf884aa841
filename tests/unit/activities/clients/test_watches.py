"""Steps share one watch, and each receives the events that a watch of its own would deliver."""

import asyncio
from collections.abc import AsyncGenerator, AsyncIterator
from contextlib import asynccontextmanager

import pytest

from activities.api.kubernetes.kinds import KORC_PROJECT, KORC_USER, Kind
from activities.clients.errors import ClusterError
from activities.clients.kube import watches
from activities.clients.kube.watches import Event, SharedWatches
from tests.support import clock

PLACE = (KORC_PROJECT, "openstack")


def event(version: int, type_: str = "MODIFIED") -> Event:
    return {"type": type_, "object": {"metadata": {"resourceVersion": str(version)}}}


class Server:
    """Sends the given events to every watch. `opened` lists each watch's location and start version."""

    def __init__(self) -> None:
        self.opened: list[tuple[str, str, str]] = []
        self.open: list[asyncio.Queue[Event | ClusterError]] = []

    async def watch(
        self, kind: Kind, namespace: str | None, resource_version: str, *, seconds: int, metadata_only: bool
    ) -> AsyncGenerator[Event]:
        self.opened.append((kind.kind, namespace or "", resource_version))
        mine: asyncio.Queue[Event | ClusterError] = asyncio.Queue()
        self.open.append(mine)
        try:
            while True:
                told = await mine.get()
                if isinstance(told, ClusterError):
                    raise told
                yield told
        finally:
            self.open.remove(mine)

    async def tell(self, *told: Event | ClusterError) -> None:
        await asyncio.sleep(0.01)
        for each in told:
            for one in self.open:
                one.put_nowait(each)
        await asyncio.sleep(0.01)


@pytest.fixture
def server() -> Server:
    return Server()


@pytest.fixture
@asynccontextmanager
async def shared(server: Server) -> AsyncIterator[SharedWatches]:
    shared = SharedWatches(server.watch)
    yield shared
    await shared.close()
    assert server.open == []


class Listener:
    """`heard` lists the received versions."""

    def __init__(self) -> None:
        self.heard: list[int] = []

    def __call__(self, told: Event) -> None:
        self.heard.append(int(told["object"]["metadata"]["resourceVersion"]))


@clock.virtual
async def test_subscribers_of_one_kind_and_namespace_share_a_watch(server: Server, shared: SharedWatches) -> None:
    one, other, elsewhere = Listener(), Listener(), Listener()
    shared.subscribe(*PLACE, "10", one)
    shared.subscribe(*PLACE, "10", other)
    shared.subscribe(KORC_USER, "openstack", "10", elsewhere)
    await server.tell(event(11), event(12, "BOOKMARK"), event(13, "DELETED"))
    assert server.opened == [("Project", "openstack", "10"), ("User", "openstack", "10")]
    assert one.heard == other.heard == elsewhere.heard == [11, 13]


@clock.virtual
async def test_subscriber_gets_only_events_after_its_own_resource_version(
    server: Server, shared: SharedWatches
) -> None:
    """The object may have changed since the step's write, and the watch may lag behind that write."""
    early, late, ahead = Listener(), Listener(), Listener()
    shared.subscribe(*PLACE, "10", early)
    await server.tell(event(11), event(12), event(13))
    shared.subscribe(*PLACE, "11", late)
    shared.subscribe(*PLACE, "14", ahead)
    await server.tell(event(14), event(15))
    assert (early.heard, late.heard, ahead.heard) == ([11, 12, 13, 14, 15], [12, 13, 14, 15], [15])
    assert len(server.opened) == 1


@clock.virtual
async def test_subscriber_with_a_version_older_than_the_buffer_opens_another_watch(
    server: Server, shared: SharedWatches, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(watches, "_REMEMBERED", 2)
    one, older, after = Listener(), Listener(), Listener()
    shared.subscribe(*PLACE, "10", one)
    shared.subscribe(*PLACE, "9", older)
    await server.tell(event(11), event(12), event(13))
    assert [version for _, _, version in server.opened] == ["10", "9"]
    assert one.heard == older.heard == [11, 12, 13]
    shared.subscribe(*PLACE, "10", after)  # 11 is forgotten
    await server.tell()
    assert [version for _, _, version in server.opened] == ["10", "9", "10"]


@clock.virtual
async def test_unused_watch_is_kept_briefly_for_reuse_and_then_closed(
    server: Server, shared: SharedWatches, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(watches, "KEPT_SECONDS", 0.1)
    gone, heard = Listener(), Listener()
    shared.subscribe(*PLACE, "10", gone)()
    leave = shared.subscribe(*PLACE, "10", heard)
    await asyncio.sleep(0.2)
    await server.tell(event(11))
    assert (gone.heard, heard.heard, len(server.opened)) == ([], [11], 1)
    leave()
    await asyncio.sleep(0.2)
    assert server.open == []


@clock.virtual
async def test_subscribers_keep_getting_events_after_a_watch_fails(
    server: Server, shared: SharedWatches, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(watches, "_PAUSE_SECONDS", 0)
    before, after = Listener(), Listener()
    shared.subscribe(*PLACE, "10", before)
    await server.tell(event(11), ClusterError("watching projects", 0, "Reset", ""))
    await server.tell(ClusterError("watching projects", 410, "Expired", "too old"))
    shared.subscribe(*PLACE, "20", after)
    await server.tell(event(21))
    assert (before.heard, after.heard) == ([11, 21], [21])
    assert [version for _, _, version in server.opened] == ["10", "11", ""]


@clock.virtual
async def test_failing_subscriber_does_not_affect_other_subscribers(server: Server, shared: SharedWatches) -> None:
    def fails(_: Event) -> None:
        raise ValueError("an object like no other")

    heard = Listener()
    shared.subscribe(*PLACE, "10", fails)
    shared.subscribe(*PLACE, "10", heard)
    await server.tell(event(11), event(12))
    assert heard.heard == [11, 12]


@clock.virtual
async def test_a_silent_watch_is_reopened_only_while_it_is_used(
    server: Server, shared: SharedWatches, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(watches, "_SILENT_SECONDS", 0.01)
    monkeypatch.setattr(watches, "_PAUSE_SECONDS", 0)
    shared.subscribe(*PLACE, "10", Listener())()
    await server.tell(event(11))
    await asyncio.sleep(0.1)
    assert (len(server.opened), shared.position(*PLACE)) == (1, "11")
    shared.subscribe(*PLACE, "11", Listener())
    async with asyncio.timeout(30):
        while len(server.opened) < 2:
            await server.tell()
    assert server.opened[1] == ("Project", "openstack", "11")


@clock.virtual
async def test_unused_watches_beyond_the_limit_are_closed(
    server: Server, shared: SharedWatches, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(watches, "_MOST_UNUSED", 2)
    shared.subscribe(*PLACE, "10", Listener())
    for namespace in "abcd":
        shared.subscribe(KORC_USER, namespace, "10", Listener())()
        await server.tell()
    assert (len(server.open), shared.position(*PLACE)) == (3, "10")
