"""A start signals only the Ready orders that changed meanwhile. Another release signals all, the changed ones first."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import pytest
from aiohttp import web

from activities.clients.kube.cluster import Cluster
from tests.support import clock
from tests.support.fakes.scripted_apiserver import ScriptedApiServer, serving
from tests.support.registry import REGISTRY
from tests.support.watcher.objects import Recorder, child, order, plane, ready, ref, secret, service
from tests.support.watcher.running import running
from watcher.engine import Engine
from watcher.queue.signals import SignalNotAccepted
from watcher.queue.startup import FINGERPRINTS, NAME
from watcher.queue.workqueue import RateLimits

NAMES = "abcdefghijkl"
Installation = tuple[ScriptedApiServer, Cluster]


@pytest.fixture
@asynccontextmanager
async def installation() -> AsyncIterator[Installation]:
    async with serving() as (server, cluster):
        server.objects = [ready(order(name, name, finalizers=["c5c3.io/keystoneproject-teardown"])) for name in NAMES]
        server.of("projects").objects = [child(name, of=ref(name, name), status="True") for name in NAMES]
        server.of("controlplanes").objects = [plane()]
        yield server, cluster


async def start(
    server: ScriptedApiServer, cluster: Cluster, release: str = "1", seconds: float = 70, signaller=None
) -> list[str]:
    """The signalled orders of a watcher that runs for this long. Temporal has all runs."""
    signaller = signaller or Recorder()
    signaller.open = [ref(each["metadata"]["name"], each["metadata"]["namespace"]) for each in server.objects]
    signaller.open += [service() for _ in server.of("keystoneservices").objects]
    engine = Engine(
        cluster,
        signaller,
        "c5c3-clusters",
        REGISTRY,
        rates=RateLimits(cold_start_per_second=1),
        namespace="own",
        release=release,
    )
    async with running(engine):
        await asyncio.sleep(seconds)
    return [each.name for each in signaller.signalled]


def change_six(server: ScriptedApiServer) -> None:
    server.of("secrets").objects = [secret("g-credentials", namespace="g")]
    server.of("controlplanes").objects[0]["spec"]["namespaceAssignments"].append({"namespace": "h"})
    server.objects[8]["metadata"]["annotations"] = {"c5c3.io/paused": "true"}
    server.objects[9]["metadata"]["finalizers"] = []
    server.of("projects").objects[10]["metadata"]["generation"] = 2
    del server.of("projects").objects[11]


@clock.virtual
async def test_only_changed_and_unready_orders_are_signalled(installation: Installation) -> None:
    server, _ = installation
    assert sorted(await start(*installation)) == list(NAMES)
    writes = len(server.of("leases").said)
    assert (await start(*installation), len(server.of("leases").said)) == ([], writes)
    change_six(server)
    server.objects[0]["status"]["conditions"][0]["status"] = "False"
    assert sorted(await start(*installation)) == list("aghijkl")
    assert await start(*installation) == ["a"]


@clock.virtual
async def test_new_release_signals_all_orders_and_an_interrupted_start_resumes(installation: Installation) -> None:
    await start(*installation)
    first = await start(*installation, release="2", seconds=5.5)
    assert 0 < len(first) < len(NAMES)
    assert {*first, *await start(*installation, release="2")} == set(NAMES)


@clock.virtual
async def test_only_a_change_of_release_replaces_the_runs_and_each_only_once(installation: Installation) -> None:
    installation[0].objects[0]["status"]["conditions"][0]["status"] = "False"
    for release, replaced in (("1", ""), ("1", ""), ("2", NAMES), ("2", "")):
        signaller = Recorder()
        signaller.stopped = [ref(name, name) for name in NAMES]  # these get a second signal
        await start(*installation, release=release, signaller=signaller)
        assert sorted(each.name for each in signaller.replaced) == list(replaced)


@pytest.mark.parametrize("changed", ["secretstores", "secrets"])
@clock.virtual
async def test_changed_store_or_ca_secret_signals_the_planes_orders(installation: Installation, changed: str) -> None:
    server, _ = installation
    external = {"authURL": "https://keystone/v3", "caBundleSecretRef": {"name": "authority"}}
    server.of("controlplanes").objects[0]["spec"]["services"] = {"keystone": {"mode": "External", "external": external}}
    for plural, name in (("secretstores", "openbao-tenant-store"), ("secrets", "authority")):
        server.of(plural).objects = [secret(name, namespace="openstack")]
    await start(*installation)
    assert await start(*installation) == []
    server.of(changed).objects[0]["metadata"] |= {"resourceVersion": "99", "generation": 2}
    assert sorted(await start(*installation)) == list(NAMES)


@clock.virtual
async def test_change_of_a_referenced_order_signals_the_referring_order(installation: Installation) -> None:
    server, _ = installation
    assignment = ready(order("role", "a", finalizers=["c5c3.io/keystoneroleassignment-teardown"]))
    assignment["spec"] |= {"userRef": {"name": "a"}, "projectRef": {"name": "a"}, "role": "member"}
    server.of("keystoneroleassignments").objects = [assignment]
    await start(*installation)
    server.objects[0]["status"]["projectID"] = "another"
    assert (await start(*installation, seconds=3)) == ["role"]


@clock.virtual
async def test_corrupt_checkpoint_signals_all_orders(installation: Installation) -> None:
    server, _ = installation
    server.of("leases").objects = [{"metadata": {"name": NAME, "annotations": {FINGERPRINTS: "x"}}}]
    assert sorted(await start(*installation)) == list(NAMES)


@clock.virtual
async def test_start_signals_orders_with_changed_or_missing_children_before_a_tenants_other_orders(
    installation: Installation,
) -> None:
    server, _ = installation
    server.objects = [ready(order(name, "a", finalizers=["c5c3.io/keystoneproject-teardown"])) for name in NAMES]
    server.of("projects").objects = [child(name, of=ref(name, "a"), status="True") for name in NAMES]
    server.of("projects").objects[10]["metadata"]["resourceVersion"] = "99"
    del server.of("projects").objects[11]
    assert (await start(*installation))[:2] == ["k", "l"]


@clock.virtual
async def test_runs_that_temporal_has_lost_are_started_within_a_minute(installation: Installation) -> None:
    _, cluster = installation
    await start(*installation)
    signaller = Recorder()
    signaller.open = [ref(name, name) for name in NAMES]
    async with running(Engine(cluster, signaller, "c5c3-clusters", REGISTRY, namespace="own", release="1")):
        for lose in (1, len(NAMES)):
            await asyncio.sleep(30)
            signaller.signals.clear()
            signaller.refusing = SignalNotAccepted("no answer", affects_all=True) if lose == 1 else None
            await asyncio.sleep(15)
            lost, signaller.open, signaller.refusing = signaller.open[:lose], signaller.open[lose:], None
            await asyncio.sleep(20)
            assert set(signaller.signalled) == set(lost)
            signaller.open += lost


@clock.virtual
async def test_start_signals_an_unchanged_order_that_has_no_run(installation: Installation) -> None:
    _, cluster = installation
    await start(*installation)
    signaller = Recorder()
    signaller.open = [ref(name, name) for name in NAMES[1:]]
    async with running(Engine(cluster, signaller, "c5c3-clusters", REGISTRY, namespace="own", release="1")):
        await asyncio.sleep(10)
    assert signaller.signalled == [ref("a", "a")]


@clock.virtual
async def test_secret_that_predates_the_planes_reference_to_it_is_not_a_change(installation: Installation) -> None:
    server, _ = installation
    server.of("secrets").objects = [secret("authority", namespace="openstack")]
    running_watcher = asyncio.create_task(start(*installation, seconds=130))
    await asyncio.sleep(20)
    (edited,) = server.of("controlplanes").objects
    external = {"authURL": "https://keystone/v3", "caBundleSecretRef": {"name": "authority"}}
    edited["spec"]["services"] = {"keystone": {"mode": "External", "external": external}}
    edited["metadata"]["generation"] = 2
    await server.of("controlplanes").say("MODIFIED", edited)
    await running_watcher
    assert await start(*installation) == []


@pytest.mark.parametrize("watched", [False, True])
@clock.virtual
async def test_ready_orders_are_signalled_once_when_korcs_region_crd_is_installed(
    installation: Installation, watched: bool
) -> None:
    server, _ = installation
    server.of("keystoneservices").objects = [ready(order("images", finalizers=["c5c3.io/keystoneservice-teardown"]))]
    server.of("regions").always = lambda: web.Response(status=404, text="404 page not found\n")

    def install() -> None:
        server.of("regions").always = None

    if watched:
        asyncio.get_running_loop().call_later(10, install)
        assert (await start(*installation))[len(NAMES) + 1 :] == ["images"]
    else:
        await start(*installation)
        assert await start(*installation, seconds=5) == []
        install()
        assert await start(*installation, seconds=5) == ["images"]
