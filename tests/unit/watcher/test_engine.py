"""The whole active replica, with scripted API servers and a recording signaller."""

import asyncio
import base64
import json
import logging
import time
from collections.abc import AsyncIterator
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pytest
from aiohttp import web

from activities.api.kubernetes.kinds import Kind
from activities.api.orders.identity import OrderRef
from tests.support import clock
from tests.support.fakes.scripted_apiserver import refusal, saying, serving, silent
from tests.support.registry import REGISTRY
from tests.support.waiting import until
from tests.support.watcher.engine import PACE, Rig
from tests.support.watcher.objects import (
    Object,
    child,
    order,
    part,
    plane,
    ready,
    ref,
    secret,
    service,
    with_condition,
)
from tests.support.watcher.running import running
from watcher.engine import Engine
from watcher.events.sources import sources_of
from watcher.health import Health
from watcher.periodic import recovery
from watcher.queue.signals import SignalNotAccepted


def registration(name: str, url: str, *, created: str = "", **data: str) -> Object:
    kubeconfig = {
        "apiVersion": "v1", "kind": "Config", "current-context": "x",
        "clusters": [{"name": "x", "cluster": {"server": url}}],
        "users": [{"name": "x", "user": {"token": "t"}}],
        "contexts": [{"name": "x", "context": {"cluster": "x", "user": "x"}}],
    }  # fmt: skip
    values = {"kubeconfig": json.dumps(kubeconfig), **data}
    return {
        "metadata": {"name": name, "namespace": "c5c3-clusters", "uid": name, "resourceVersion": "1",
                     "creationTimestamp": created},
        "data": {key: base64.b64encode(value.encode()).decode() for key, value in values.items()},
    }  # fmt: skip


@clock.virtual
async def test_a_cold_start_signals_every_order_and_every_run_whose_order_is_gone(rig: Rig) -> None:
    rig.server.objects = [ready(order("done")), order("young")]
    rig.signaller.open = [ref("gone"), ref("done"), ref("elsewhere", cluster="edge-9")]
    async with running(rig.engine):
        await until(lambda: len(rig.signaller.signals) == 3)
        await asyncio.sleep(0.2)
    assert set(rig.signaller.signalled) == {ref("done"), ref("young"), ref("gone")}
    assert not rig.signaller.started(ref("gone"))
    assert rig.signaller.started(ref("young"))
    assert rig.signaller.signalled.index(ref("young")) < rig.signaller.signalled.index(ref("done"))


@pytest.mark.row("T13")
@clock.virtual
async def test_orders_written_while_temporal_is_down_are_signalled_afterwards(rig: Rig) -> None:
    rig.signaller.refusing = SignalNotAccepted("Temporal returned UNAVAILABLE", affects_all=True)
    rig.signaller.open = [ref("gone")]
    async with running(rig.engine):
        await until(lambda: rig.server.versions)
        await rig.server.of("keystoneprojects").say("ADDED", order("new"))
        await asyncio.sleep(0.3)
        assert rig.signaller.signals == []
        health = Health(engine=rig.engine, queue_seconds=0.2)
        assert any("a signal has been pending" in why for why in health.why_not_ready())
        rig.signaller.refusing = None
        await until(lambda: {ref("new"), ref("gone")} <= set(rig.signaller.signalled))
        await until(lambda: health.why_not_ready() == [])


@clock.virtual
async def test_a_cluster_that_returns_from_a_long_outage_has_its_orders_signalled(rig: Rig) -> None:
    far = ref("far", cluster="edge-1")
    async with serving(bookmark_seconds=0.1) as (target, _):
        rig.server.of("secrets").objects = [registration("edge-1", target.url)]
        rig.server.objects, target.objects = [ready(order("near"))], [ready(order("far"))]
        async with running(rig.engine):
            await until(lambda: {far, ref("near")} <= set(rig.signaller.signalled))
            before = len(rig.signaller.signals)
            for stream in rig.engine.streams:
                stream.fresh_at -= PACE.outage if stream.cluster.name else 0
            await until(lambda: len(rig.signaller.signals) > before and not rig.engine.queue.backlog)
    assert set(rig.signaller.signalled[before:]) == {far}


@clock.virtual
async def test_each_source_signals_its_orders_on_both_clusters(rig: Rig) -> None:
    async with serving(bookmark_seconds=0.1) as (target, _), running(rig.engine):
        rig.server.of("secrets").objects = [registration("edge-1", target.url)]
        target.objects = [ready(order("far"))]
        await rig.server.of("secrets").say("ADDED", registration("edge-1", target.url))
        await until(lambda: rig.signaller.signalled == [ref("far", cluster="edge-1")])
        await rig.server.of("controlplanes").say("ADDED", plane())
        await until(lambda: len(rig.signaller.signals) == 2)
        await rig.server.of("projects").say("ADDED", child(of=ref("far", cluster="edge-1"), status="True"))
        await until(lambda: len(rig.signaller.signals) == 3)
        await target.say("MODIFIED", order("far", generation=2))
        await until(lambda: len(rig.signaller.signals) == 4)
    assert set(rig.signaller.signalled) == {ref("far", cluster="edge-1")}


@clock.virtual
async def test_bad_cluster_registration_affects_no_other_and_is_reread_when_corrected(
    rig: Rig, caplog: pytest.LogCaptureFixture
) -> None:
    secrets = rig.server.of("secrets")
    async with serving(bookmark_seconds=0.1) as (target, _), serving(bookmark_seconds=0.1) as (other, _):
        plugin = registration("bad", "http://x")
        plugin["data"]["kubeconfig"] = base64.b64encode(
            json.dumps({"users": [{"name": "x", "user": {"exec": {"command": "rm"}}}]}).encode()
        ).decode()
        strange = registration("strange", "http://x")
        strange["data"]["kubeconfig"] = base64.b64encode(b"users: 7\nclusters: [1]").decode()
        secrets.objects = [plugin, strange, {"metadata": {"name": "empty"}}, registration("good", other.url)]
        other.objects = [order("o")]
        with caplog.at_level(logging.ERROR):
            async with running(rig.engine):
                await until(lambda: rig.signaller.signalled == [ref("o", cluster="good")])
                await until(lambda: len(rig.engine.engaged) == 4)
                assert rig.engine.engaged == {"bad": False, "strange": False, "empty": False, "good": True}
                assert [len(m) < 300 and "is not watched" in m for m in caplog.messages] == [True] * 3
                assert any("exec" in message for message in caplog.messages)
                assert rig.engine.describe_stale_streams(30) == []
                target.objects = [order("t")]
                await secrets.say("MODIFIED", registration("bad", target.url))
                await until(lambda: ref("t", cluster="bad") in rig.signaller.signalled)
                assert rig.engine.engaged["bad"]


@clock.virtual
async def test_a_registration_that_is_replaced_while_it_is_read_is_read_again(
    rig: Rig, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The 404 was in flight when the new registration arrived."""
    management, told, answers = rig.engine._management, asyncio.Event(), [None]

    async def late(kind: Kind, namespace: str | None, name: str) -> Object | None:
        if answers:
            await told.wait()
            return answers.pop()
        return registration("edge-1", "http://127.0.0.1:9")

    monkeypatch.setattr(management, "get", late)
    changed = asyncio.Event()
    task = asyncio.ensure_future(rig.engine._engage("edge-1", changed))
    await asyncio.sleep(0.02)
    changed.set()
    told.set()
    await until(lambda: rig.engine.engaged.get("edge-1"))
    task.cancel()
    await asyncio.wait([task])


@clock.virtual
async def test_a_cluster_that_is_removed_is_left_alone_and_others_go_on(rig: Rig) -> None:
    secrets = rig.server.of("secrets")
    async with serving(bookmark_seconds=0.1) as (target, _):
        secrets.objects = [registration("edge-1", target.url)]
        target.objects = [order("far")]
        async with running(rig.engine):
            await until(lambda: rig.engine.engaged.get("edge-1"))
            await until(lambda: len(rig.signaller.signals) == 1)
            streams = len(rig.engine.streams)
            await secrets.say("DELETED", registration("edge-1", target.url))
            await until(lambda: not rig.engine.engaged)
            assert len(rig.engine.streams) == streams - sum(source.on_targets for source in sources_of(REGISTRY))
            assert ref("far", cluster="edge-1") not in rig.engine.index
            await rig.server.of("keystoneprojects").say("ADDED", order("near"))
            await until(lambda: ref("near") in rig.signaller.signalled)
            await secrets.say("ADDED", registration("edge-1", target.url))
            await until(lambda: rig.signaller.signalled.count(ref("far", cluster="edge-1")) == 2)


@clock.virtual
async def test_order_that_two_registrations_list_with_one_uid_is_signalled_under_both(
    rig: Rig, caplog: pytest.LogCaptureFixture
) -> None:
    """The UID may be a copy. When the older registration is gone, the other one is signaled again."""
    secrets, old, new = rig.server.of("secrets"), ref("far", cluster="edge-1"), ref("far", cluster="another")
    async with serving(bookmark_seconds=0.1) as (target, _):
        target.objects = [ready(order("far"))]
        first = registration("edge-1", target.url, created="2026-01-01T00:00:00Z")
        second = registration("another", target.url, created="2026-02-01T00:00:00Z")
        secrets.objects = [second, first]
        async with running(rig.engine):
            await until(lambda: rig.engine.snapshot().duplicate_orders == {("another", "edge-1"): 1})
            assert [m for m in caplog.messages if "clusters edge-1 and another list an order with the same UID" in m]
            await until(lambda: old in rig.signaller.signalled)
            await asyncio.sleep(0.2)
            rig.signaller.signals.clear()
            await target.say("MODIFIED", order("far", generation=2))
            await until(lambda: rig.signaller.signals)
            await asyncio.sleep(0.2)
            assert set(rig.signaller.signalled) == {old, new}
            rig.signaller.signals.clear()
            await secrets.say("DELETED", first)
            await until(lambda: new in rig.signaller.signalled)
            assert rig.signaller.started(new)
            assert not rig.engine.snapshot().duplicate_orders


@clock.virtual
async def test_orders_with_a_database_on_a_cluster_are_signalled_when_it_reconnects(rig: Rig) -> None:
    """Objects deleted there in the meantime appear in none of our lists."""
    keystone = {"services": {"keystone": {"targetClusterRef": {"name": "edge-1"}}}}
    rig.server.of("controlplanes").objects = [{**plane(), "spec": keystone}]
    rig.server.of("mariadbdatabases").objects = [ready(order("reports"))]
    rig.server.objects = [ready(order("elsewhere"))]
    ours = OrderRef(kind="MariaDBDatabase", cluster="", namespace="team-a", name="reports")
    async with running(rig.engine):
        await until(lambda: set(rig.signaller.signalled) == {ours, ref("elsewhere")})
        async with serving(bookmark_seconds=0.1) as (target, _):
            await rig.server.of("secrets").say("ADDED", registration("edge-1", target.url))
            await until(lambda: rig.signaller.signalled.count(ours) == 2)


@clock.virtual
async def test_unchanged_cluster_registration_restarts_no_stream(rig: Rig) -> None:
    secrets = rig.server.of("secrets")
    async with serving(bookmark_seconds=0.1) as (target, _):
        secrets.objects = [registration("edge-1", target.url)]
        async with running(rig.engine):
            await until(lambda: target.listed)
            await secrets.say("MODIFIED", registration("edge-1", target.url))
            gets = len(secrets.requests)
            await until(lambda: any(what == "get" for what, _, _ in secrets.requests[gets - 2 :]))
            await asyncio.sleep(0.3)
            assert target.listed == 1
            await secrets.say("MODIFIED", registration("edge-1", target.url, namespaces="team-a, team-b"))
            await until(lambda: target.listed == 3)


@pytest.mark.row("T13")
@clock.virtual
async def test_health_names_the_stream_that_is_stale(rig: Rig) -> None:
    async with running(rig.engine):
        await until(lambda: rig.engine.describe_stale_streams(30) == [])
        health = Health(engine=rig.engine, fresh_seconds=0.5)
        assert health.why_not_ready() == []
        projects = rig.server.of("projects")
        projects.usual = silent
        projects.always = lambda: refusal(403, "Forbidden", "no")
        projects.cut()
        await until(lambda: health.why_not_ready() != [])
        (why,) = health.why_not_ready()
        assert why.startswith("projects on the management cluster: nothing received for")
        assert "Grant list and watch on projects.openstack.k-orc.cloud" in why
        projects.always, projects.usual = None, None
        await until(lambda: health.why_not_ready() == [])


@pytest.mark.row("T12")
@clock.virtual
async def test_silent_watches_are_replaced_before_readiness_fails(rig: Rig) -> None:
    """With the product's own limits."""
    for source in sources_of(REGISTRY):
        rig.server.of(source.kind.plural).usual = silent
    async with running(Engine(rig.engine._management, rig.signaller, "c5c3-clusters", REGISTRY)) as replica:
        health = Health(engine=replica)
        await until(lambda: rig.server.versions)
        rig.server.objects = [order("meanwhile")]
        for _ in range(200):
            await asyncio.sleep(1)
            assert health.why_not_ready() == []
    assert rig.signaller.started(ref("meanwhile"))


@clock.virtual
async def test_dead_target_cluster_shows_in_a_metric_but_does_not_fail_readiness(rig: Rig) -> None:
    rig.server.of("secrets").objects = [registration("dead", "http://127.0.0.1:9")]
    async with running(rig.engine):
        await until(lambda: rig.engine.engaged.get("dead"))
        await until(lambda: rig.engine.describe_stale_streams(30) == [])
        await asyncio.sleep(0.5)
        await until(lambda: rig.engine.describe_stale_streams(0.4) == [])
        assert rig.engine.snapshot().stream_ages["dead", "KeystoneProject"] > 0.4
        await rig.server.of("keystoneprojects").say("ADDED", order("near"))
        await until(lambda: ref("near") in rig.signaller.signalled)


@clock.virtual
async def test_target_cluster_counts_as_silent_only_while_none_of_its_watches_works(rig: Rig) -> None:
    def fail(*plurals: str) -> None:
        for plural in every_kind:
            target.of(plural).always = (lambda: refusal(503, "Unavailable")) if plural in plurals else None

    every_kind = [source.kind.plural for source in sources_of(REGISTRY)]
    async with serving(bookmark_seconds=10) as (target, _):
        rig.server.of("secrets").objects = [registration("edge-1", target.url)]
        fail(*every_kind)
        async with running(rig.engine):
            await until(lambda: rig.engine.silent_clusters(3600) == ["edge-1"])
            fail("keystoneusers")
            await until(lambda: rig.engine.silent_clusters(2) == [])
            fail(*every_kind)
            await until(lambda: rig.engine.silent_clusters(2) == ["edge-1"])
            assert rig.engine.silent_clusters(3600) == []


@clock.virtual
async def test_target_cluster_is_not_silent_while_its_first_lists_are_pending(rig: Rig) -> None:
    rig.engine.streams.append(Mock(cluster=SimpleNamespace(name="edge-1"), served=None, trouble="", age=1))
    assert rig.engine.silent_clusters(90) == []


@clock.virtual
async def test_uninstalled_kinds_do_not_fail_readiness(rig: Rig) -> None:
    for plural in ("keystoneroleassignments", "keystoneapplicationcredentials"):
        rig.server.of(plural).always = lambda: web.Response(status=404, text="404 page not found\n")
    rig.server.objects = [order()]
    async with running(rig.engine):
        await until(lambda: rig.signaller.signalled == [ref()])
        await until(lambda: rig.engine.describe_stale_streams(30) == [])


@pytest.mark.row("S21")
@clock.virtual
async def test_keystoneservices_are_watched_on_the_management_cluster_even_without_external_secrets(rig: Rig) -> None:
    for plural in ("pushsecrets", "externalsecrets"):
        rig.server.of(plural).always = lambda: web.Response(status=404, text="404 page not found\n")
    secrets = rig.server.of("secrets")
    async with serving(bookmark_seconds=0.1) as (target, _):
        secrets.objects = [registration("edge-1", target.url)]
        rig.server.of("keystoneservices").objects = [order("images")]
        async with running(rig.engine):
            await until(lambda: rig.signaller.signalled == [service()])
            assert rig.signaller.started(service())
            await until(lambda: rig.engine.describe_stale_streams(30) == [] and target.listed)
            await secrets.say("ADDED", secret("images-credentials"))
            await until(lambda: len(rig.signaller.signals) == 2)
            await secrets.say("MODIFIED", secret("theirs"))
            await rig.server.of("users").say("ADDED", with_condition(part("u", of=service()), "Available", "True"))
            await until(lambda: len(rig.signaller.signals) == 3)
            assert target.of("keystoneservices").requests == []
            # Only the metadata of delivered database Secrets is watched.
            assert all("as=PartialObjectMetadata" in accept for _, _, accept in target.of("secrets").requests)
            asked = [accept for what, _, accept in secrets.requests if what != "get"]
            assert all("as=PartialObjectMetadata" in accept for accept in asked)
    assert set(rig.signaller.signalled) == {service()}


@clock.virtual
async def test_events_resume_after_an_api_server_outage(rig: Rig) -> None:
    async with running(rig.engine):
        await until(lambda: rig.engine.describe_stale_streams(30) == [])
        servers = [rig.server, *(rig.server.of(p) for p in ("projects", "controlplanes", "secrets"))]
        for server in servers:
            server.always = lambda: web.Response(status=502)
            server.cut()
        await asyncio.sleep(0.3)
        rig.server.objects = [order("meanwhile")]
        rig.server.watches.append(saying(("ADDED", order("meanwhile", resourceVersion="101"))))
        for server in servers:
            server.always = None
        await until(lambda: ref("meanwhile") in rig.signaller.signalled)


@clock.virtual
async def test_orders_are_signalled_again_if_a_child_kind_can_be_listed_only_after_the_start(
    rig: Rig, monkeypatch: pytest.MonkeyPatch
) -> None:
    """An order may have become Ready and lost its project meanwhile, which no list would show."""
    monkeypatch.setattr("watcher.queue.startup.HELD_SECONDS", 0.1)
    monkeypatch.setattr("watcher.queue.startup.COMPARED_SECONDS", 0.3)
    rig.server.objects = [ready(order("served"))]
    projects = rig.server.of("projects")
    projects.always = lambda: web.Response(status=503)
    async with running(rig.engine):
        await until(lambda: rig.signaller.signalled == [ref("served")])
        await asyncio.sleep(0.5)
        assert rig.signaller.signalled == [ref("served")]
        projects.always = None
        await until(lambda: rig.signaller.signalled == [ref("served"), ref("served")])


@clock.virtual
async def test_no_order_is_signalled_at_a_start_before_its_children_are_listed(rig: Rig) -> None:
    rig.server.objects = [ready(order("served")), order("waits")]
    projects = rig.server.of("projects")
    projects.always = lambda: web.Response(status=503)
    async with running(rig.engine):
        await asyncio.sleep(0.5)
        assert rig.signaller.signalled == []
        projects.always = None
        await until(lambda: rig.signaller.signalled == [ref("waits"), ref("served")])
        await asyncio.sleep(0.3)
        assert len(rig.signaller.signalled) == 2


@clock.virtual
async def test_order_whose_run_was_ended_is_signalled_without_an_event(
    rig: Rig, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The order may wait for something unwatched, so no event would restart its run."""
    over = order("over", deletionTimestamp="2026-01-01T00:00:00Z", finalizers=["example.org/hold"])
    rig.server.objects = [ready(order("served")), ready(order("ended")), order("waits"), over]
    rig.server.of("keystoneservices").objects = [ready(order("images"))]
    every = [ref("served"), ref("ended"), ref("waits"), service()]
    rig.signaller.open = list(every)
    monkeypatch.setattr(recovery, "MISSED_SECONDS", 0.15)
    async with running(rig.engine):
        await until(lambda: set(rig.signaller.signalled) == {*every, ref("over")})
        await asyncio.sleep(0.5)
        assert len(rig.signaller.signals) == 5, "an order with a run hears nothing"

        rig.signaller.open = [ref("served"), ref("waits")]
        await until(
            lambda: rig.signaller.signalled.count(ref("ended")) == rig.signaller.signalled.count(service()) == 2
        )
        assert rig.signaller.started(ref("ended"))
        rig.signaller.open = list(every)
        signals = len(rig.signaller.signals)
        await asyncio.sleep(0.5)
        assert len(rig.signaller.signals) == signals

        rig.signaller.refusing = SignalNotAccepted("Temporal returned UNAVAILABLE", affects_all=True)
        await asyncio.sleep(0.5)
        assert rig.signaller.tries == signals, "who cannot be asked is not missed"
    assert {rig.signaller.signalled.count(each) for each in (ref("served"), ref("waits"))} == {1}
    assert rig.signaller.signalled.count(ref("over")) == 1, "nothing is left to do for it, and its run ended"


@clock.virtual
async def test_run_briefly_missing_from_the_list_does_not_count_as_lost(
    rig: Rig, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Visibility lags, so a run that just started or continued as new may be missing from the list."""
    rig.server.objects = [ready(order("served"))]
    rig.signaller.open = [ref("served")]
    monkeypatch.setattr(recovery, "MISSED_SECONDS", 0.15)
    looks = 0
    listed = rig.signaller.open_runs

    async def every_other(kind: str) -> AsyncIterator[OrderRef]:
        nonlocal looks
        looks += 1
        if looks % 2:
            async for each in listed(kind):
                yield each

    rig.signaller.open_runs = every_other  # type: ignore[method-assign]
    monkeypatch.setattr(rig.signaller, "count_open_runs", AsyncMock(return_value=0))
    async with running(rig.engine):
        await until(lambda: rig.signaller.signalled)
        enough = looks + 6
        await until(lambda: looks > enough)
    assert rig.signaller.signalled == [ref("served")]


@clock.virtual
async def test_lost_run_is_found_by_listing_even_if_the_count_of_runs_equals_that_of_orders(
    rig: Rig, monkeypatch: pytest.MonkeyPatch
) -> None:
    rig.server.objects = [ready(order("lost"))]
    rig.signaller.open = [ref("elsewhere", cluster="unregistered")]
    monkeypatch.setattr(recovery, "MISSED_SECONDS", 0.02)
    counted, listed = Mock(wraps=rig.signaller.count_open_runs), Mock(wraps=rig.signaller.open_runs)
    async with running(rig.engine):
        await until(lambda: rig.signaller.signals)
        monkeypatch.setattr(rig.signaller, "count_open_runs", counted)
        monkeypatch.setattr(rig.signaller, "open_runs", listed)
        await until(lambda: rig.signaller.signalled.count(ref("lost")) >= 4)
    assert counted.call_count > 2 * listed.call_count


@clock.virtual
async def test_orders_that_a_cold_start_has_not_reached_are_not_reported_as_missed(
    rig: Rig, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    rig.server.objects = [ready(order(f"order-{number:02}")) for number in range(50)]
    monkeypatch.setattr(recovery, "MISSED_SECONDS", 0.1)

    async def started(_kind: str) -> AsyncIterator[OrderRef]:
        for each in (*rig.signaller.signalled, *rig.engine.queue.unsent):
            yield each

    monkeypatch.setattr(rig.signaller, "open_runs", started)
    async with running(rig.engine):
        await until(lambda: rig.signaller.signals)
        caplog.clear()
        await until(lambda: len(set(rig.signaller.signalled)) == 50)
    assert "orders that have none" not in caplog.text


@clock.virtual
async def test_a_stopped_run_is_started_again_if_its_order_exists(rig: Rig, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(recovery, "STOPPED_SECONDS", 0.02)
    rig.server.objects = [ready(order())]
    async with running(rig.engine):
        await until(lambda: rig.signaller.signals)
        rig.signaller.stopped = [ref("gone"), ref()]
        await until(lambda: len(rig.signaller.signals) > 1)
    assert rig.signaller.signalled == [ref(), ref()]


@pytest.mark.row("S22", "T13")
@clock.virtual
async def test_storm_of_child_events_causes_one_signal_every_five_seconds(rig: Rig) -> None:
    """With the product's own rates."""
    names, projects = [f"child-{number}" for number in range(200)], rig.server.of("projects")
    rig.server.objects = [ready(order())]
    rig.signaller.open = [ref()]
    projects.objects = [child(name, uid=name, status="True") for name in names]
    for source in sources_of(REGISTRY):
        rig.server.of(source.kind.plural).usual = silent  # no bookmarks
    async with running(Engine(rig.engine._management, rig.signaller, "c5c3-clusters", REGISTRY)):
        await asyncio.sleep(10)
        rig.signaller.signals.clear()
        began = time.monotonic()
        for name in names:
            await projects.say("MODIFIED", child(name, uid=name, status="False"))
            await asyncio.sleep(0.09)
        await asyncio.sleep(30)
    assert set(rig.signaller.signalled) == {ref()}
    assert [at - began for at, _, _ in rig.signaller.signals] == pytest.approx([0, 5, 10, 15, 20])


@clock.virtual
async def test_a_hundred_namespaces_are_all_watched(rig: Rig) -> None:
    assigned = ",".join(f"team-{n}" for n in range(100))
    patient = Engine(rig.engine._management, rig.signaller, "c5c3-clusters", REGISTRY)
    async with serving(bookmark_seconds=0.1) as (target, _):
        for source in sources_of(REGISTRY):
            target.of(source.kind.plural).usual = silent
        secrets = rig.server.of("secrets")
        secrets.objects = [registration("edge-1", target.url, namespaces="keystone", assignedNamespaces=assigned)]
        watches = {each.kind.plural: 101 for each in sources_of(REGISTRY) if each.on_targets} | {"databases": 1}
        async with running(patient):
            await until(lambda: {each: len(target.of(each).versions) for each in watches} == watches, seconds=60)
