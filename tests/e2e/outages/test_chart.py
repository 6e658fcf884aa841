"""The charts on real API servers: orders are served under them, through upgrades, and are not left behind."""

import asyncio
import base64
from collections.abc import AsyncIterator, Callable
from ipaddress import ip_address

import psutil
import pytest
import pytest_asyncio

from activities.clients.kube.clusters import REGISTRATION_LABEL
from deploy.local import kube
from tests.support.audit import Audit
from tests.support.deploy.helm import PRODUCT, STANDALONE, Helm, merged
from tests.support.deploy.installed import ASSIGNED, RELEASES, SYSTEM, Installed, installed, with_fewer_columns
from tests.support.stack.kinds import orders_of_every_kind
from tests.support.stack.stage import ORDERS, Order, Stage
from watcher.settings import WatcherSettings
from watcher.uninstall import orders_left

pytestmark = pytest.mark.timeout(2400)
Place = Callable[..., Order]
RELEASE, _ = RELEASES["management"]
CRDS = "customresourcedefinitions.apiextensions.k8s.io"


@pytest_asyncio.fixture(scope="module", loop_scope="session")
async def product(real_stack: Stage, helm: Helm, tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[Installed]:
    async with installed(real_stack, helm, tmp_path_factory.mktemp("installed")) as made:
        yield made


@pytest.mark.row("O03")
async def test_orders_of_every_kind_become_ready_under_the_charts_alone(product: Installed) -> None:
    """On both clusters. No request of the programs is refused."""
    logs = {cluster: Audit(product.stack, cluster) for cluster in RELEASES}
    marks = {cluster: log.mark() for cluster, log in logs.items()}
    async with orders_of_every_kind(product.stage):
        pass
    for cluster, log in logs.items():
        user = f"system:serviceaccount:{SYSTEM}:c5c3-operator"
        asked = log.since(marks[cluster], user)
        assert {request.verb for request in asked} >= {"list", "watch", "get", "update", "patch"}
        assert [request for request in asked if request.code in (401, 403)] == []


async def test_rollback_after_a_refused_uninstall_restores_the_same_values_and_deployments(
    product: Installed, place: Place
) -> None:
    """This includes the first revision, which has no predecessor. Image and values are unchanged."""

    async def state() -> tuple[str, list[object]]:
        deployments = [await product.get("deployments", f"c5c3-orders-{name}") for name in ("worker", "watcher")]
        return await product.helm("get", "values", RELEASE), [(each or {}).get("spec") for each in deployments]

    order = await place("chart").place()
    await order.is_ready()
    before, revision = await state(), await product.revision(RELEASE)
    assert revision == "1"
    await asyncio.gather(product.play_guard(), product.helm_refuses("uninstall", RELEASE))
    await product.helm("rollback", RELEASE, revision)
    assert await state() == before
    await order.delete()
    await order.gone()


async def test_helm_upgrade_updates_the_crds_and_leaves_existing_orders_unchanged(
    product: Installed, place: Place
) -> None:
    """Upgrades from a chart whose definition lacks a column. Existing orders are unchanged."""
    order = await place("chart").place()
    ready = await order.is_ready()

    async def columns() -> list[str]:
        definition = await product.get(CRDS, ORDERS, None)
        assert definition
        return [each["name"] for each in definition["spec"]["versions"][0]["additionalPrinterColumns"]]

    now = await columns()
    # The stack has applied the CRDs under its own field manager, so the upgrade notes ask for this option once.
    await product.helm("upgrade", RELEASE, with_fewer_columns(product, 1), "--force-conflicts", values=product.values)
    assert await columns() == now[:1]
    await product.helm("upgrade", RELEASE, PRODUCT, values=merged(product.values, {"worker": {"replicas": 3}}))
    assert await columns() == now
    deployment = await product.get("deployments", "c5c3-orders-worker")
    assert deployment
    assert deployment["spec"]["replicas"] == 3
    assert await order.live() == ready


async def test_orders_stay_served_through_a_helm_upgrade_to_standalone_mode_and_back(
    product: Installed, place: Place
) -> None:
    """Helm creates the new Deployments while the old pods still run, so each successor is started first."""
    one_pod = merged(product.values, STANDALONE)
    earlier = await place("chart").place()
    before = await earlier.is_ready()
    log = Audit(product.stack)
    mark = log.mark()

    assert "set standalone.takeOver" in await product.helm_refuses("upgrade", RELEASE, PRODUCT, values=one_pod)
    await product.helm("upgrade", RELEASE, PRODUCT, values=merged(one_pod, {"standalone": {"takeOver": True}}))
    assert await product.get("deployments", "c5c3-orders-worker") is None
    pod = await product.start("standalone")
    await pod.wait_for_readyz(503)
    await product.end("worker", "watcher")
    await pod.wait_for_readyz(200)

    await product.helm("upgrade", RELEASE, PRODUCT, values=one_pod)
    await product.end("standalone")
    pod = await product.run("standalone")
    order = await place("chart").place()
    await order.is_ready()
    await order.delete()
    await order.gone()
    assert pod.process
    sockets = [each for child in psutil.Process(pod.process.pid).children() for each in child.net_connections()]
    listening = {each.laddr for each in sockets if each.status == psutil.CONN_LISTEN}
    (ui,) = [address for address in listening if address.port in range(6665, 6670)]
    assert ip_address(ui.ip).is_loopback
    assert {address.ip for address in listening - {ui}} == {"127.0.0.1"}

    await product.helm("upgrade", RELEASE, PRODUCT, values=product.values)
    assert await product.get("deployments", "c5c3-orders") is None
    programs = [await product.start(name) for name in ("worker", "watcher")]
    await product.end("standalone")
    for program in programs:
        await program.wait_for_readyz(200)
    await (await place("chart").place()).is_ready()
    assert await earlier.live() == before
    asked = log.since(mark, f"system:serviceaccount:{SYSTEM}:c5c3-operator")
    assert [request for request in asked if request.code in (401, 403)] == []


async def test_uninstall_guard_assumes_that_an_unreachable_cluster_has_orders(product: Installed) -> None:
    nowhere = kube.token_kubeconfig("https://127.0.0.1:1", b"", "nobody", "none")
    secret = {
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {"name": "lost", "namespace": "c5c3-clusters", "labels": REGISTRATION_LABEL},
        "data": {"kubeconfig": base64.b64encode(nowhere).decode()},
    }
    await kube.apply(product.stack, "management", [secret])
    try:
        said = await orders_left(WatcherSettings(kubeconfig=await product.log_in("c5c3-operator")))
    finally:
        await product.stage.delete("management", "secrets", "c5c3-clusters", "lost")
    (about,) = [one for one in said if "lost" in one]
    assert about.startswith("cannot check cluster lost for orders (")
    assert "): fix its registration or the connection. If the cluster is permanently gone, see" in about
    assert about.endswith('"Retire a cluster" in docs/how-to/target-clusters.md')


async def test_an_uninstall_is_refused_while_there_are_orders(product: Installed, place: Place) -> None:
    """Orders on either cluster count. Nothing is deleted, and a rollback restores the release."""
    order = await place("chart").place()
    afar = await place("chart", cluster="target", namespace=ASSIGNED).place()
    await asyncio.gather(order.is_ready(), afar.is_ready())

    words, said = await asyncio.gather(product.play_guard(), product.helm_refuses("uninstall", RELEASE))
    assert f"KeystoneProject {order.namespace}/{order.name}" in words
    assert f"{afar.namespace}/{afar.name} on cluster edge-1 must be deleted first" in words
    assert "c5c3-orders-uninstall not ready. status: Failed" in said
    for kind, name in (("deployments", "c5c3-orders-worker"), ("serviceaccounts", "c5c3-operator")):
        assert await product.get(kind, name)

    upgrade = ("upgrade", RELEASE, PRODUCT, "--reuse-values")
    assert "has no deployed releases" in await product.helm_refuses(*upgrade)
    await product.helm("rollback", RELEASE, await product.revision(RELEASE))
    await product.helm(*upgrade)
    await order.is_ready()

    for each in (order, afar):
        await each.delete()
    await asyncio.gather(order.gone(), afar.gone())
    await product.end()
    words, said = await asyncio.gather(product.play_guard(), product.helm("uninstall", RELEASE))
    assert words == ""
    assert "kept due to the resource policy" in said
    assert await product.get("deployments", "c5c3-orders-worker") is None
    for name in (ORDERS, "keystoneservices.c5c3.io", "mariadbdatabases.c5c3.io"):
        assert await product.get(CRDS, name, None)
    assert await product.get("namespaces", "c5c3-clusters", None)
    assert await product.get("secrets", "edge-1", "c5c3-clusters")
