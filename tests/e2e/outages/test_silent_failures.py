"""Faults that no order reports raise an alert in a real Prometheus and fail the doctor, until they are repaired."""

import os
import signal
from contextlib import asynccontextmanager, contextmanager
from datetime import UTC, datetime

import pytest
import pytest_asyncio
import yaml

from activities.clients.kube.clusters import connect_management
from deploy.local import kube, processes
from deploy.local.parts import external_plane, openbao
from tests import ROOT
from tests.support.command_line import failed, run
from tests.support.deploy.prometheus import running, shortened
from tests.support.deploy.telemetry_files import ALERTS
from tests.support.pages import blocks_under
from tests.support.stack.admins import saved
from tests.support.stack.databases import sealed
from tests.support.stack.logs import Log
from tests.support.stack.plane_sites import site_with
from tests.support.stack.stage import PLANES, condition, until
from worker.cli.doctor import planes as served_planes

pytestmark = pytest.mark.timeout(1200)

KORC, NOT_READY, NOT_SERVED = "C5C3KORCNotResponding", "C5C3ControlPlaneNotReady", "C5C3ControlPlaneNotServed"


@pytest_asyncio.fixture(scope="module", loop_scope="session")
async def site(real_stack, tmp_path_factory):
    async with site_with(real_stack, tmp_path_factory.mktemp("home"), "password") as made:
        yield made


def scraping(stage, folder, rules):
    return running(folder, {program: stage.stack.ports[program] for program in ("worker", "watcher")}, rules)


@pytest_asyncio.fixture(scope="module", loop_scope="session")
async def prometheus(site, tmp_path_factory):
    async with scraping(site.stage, tmp_path_factory.mktemp("prometheus"), shortened()) as server:
        await server.is_silent(KORC, NOT_READY, NOT_SERVED)
        yield server


async def doctor_failures(site):
    """Returns the failures that name the site's ControlPlane. The doctor runs without the operator's settings."""
    said = await run(site.stage.stack, "doctor", "-o", "json")
    return [text for text in failed(said) if site.key in text]


async def probe_now(site):
    """Starts the probe that would otherwise be due within five minutes."""
    await site.stage.temporal.get_workflow_handle(f"ControlPlane:{site.key}").signal("changed")


async def assert_all_ready(site):
    objects = [await site.live(), *[await order.live() for order in site.tenant.orders]]
    assert {condition(live, "Ready")["status"] for live in objects} == {"True"}


@contextmanager
def suspended_korc(stage):
    pid = processes.running(stage.stack, "korc").pid
    os.kill(pid, signal.SIGSTOP)
    try:
        yield
    finally:
        os.kill(pid, signal.SIGCONT)


@asynccontextmanager
async def watcher_serving(stage, namespaces):
    try:
        with pytest.MonkeyPatch.context() as patch:
            async with stage.without("watcher"):
                patch.setattr(external_plane, "SERVED", namespaces)
        yield
    finally:
        async with stage.without("watcher"):
            pass


async def test_suspended_korc_is_reported_and_orders_stay_ready(site, prometheus):
    management = await connect_management(kube.kubeconfig(site.stage.stack, "management"))

    async def failures_after_the_deadline():
        checks = await served_planes.check_served_planes(
            management, None, datetime.now(UTC) + served_planes.PROBE_DEADLINE
        )
        return [check.text for check in checks if site.key in check.text]

    try:
        with suspended_korc(site.stage):
            await probe_now(site)
            await prometheus.fires(KORC)
            (failure,) = await failures_after_the_deadline()
            assert "K-ORC has not answered" in failure
            await assert_all_ready(site)
        await prometheus.is_silent(KORC)
        assert await failures_after_the_deadline() == []
    finally:
        await management.close()


async def test_plane_that_is_dropped_from_the_served_namespaces_is_reported(site, prometheus):
    async with watcher_serving(site.stage, (external_plane.NAMESPACE, "mycloud", "dbs")):
        await prometheus.fires(NOT_SERVED)
        (failure,) = await doctor_failures(site)
        assert "does not protect its namespace from deletion" in failure
        await assert_all_ready(site)
    await prometheus.evaluates_again()
    await prometheus.is_silent(NOT_SERVED)


async def test_rejected_admin_credential_is_reported_and_logged_once(site, prometheus):
    log = Log(site.stage, "worker")
    await site.admin.change_password()
    try:
        await probe_now(site)
        await prometheus.fires(NOT_READY)
        (failure,) = await doctor_failures(site)
        assert "Keystone rejected the password" in failure
        (warning,) = [line for line in log.lines(f"ControlPlane:{site.key}") if line["level"] != "INFO"]
        assert "Keystone rejected the password" in warning["message"]
    finally:
        saved(site.home, admin=site.admin.cloud())
        await site.follow(f"c5c3-orders plane update {site.key} --credential")
    await prometheus.is_silent(NOT_READY)
    assert await doctor_failures(site) == []
    await site.tenant.ready()


@pytest.mark.prove
async def test_sealed_openbao_is_reported_while_all_orders_are_ready(site, prometheus):
    await prometheus.is_silent("C5C3OpenBaoUnreachable", seconds=480)
    async with sealed(site.stage):
        await prometheus.fires("C5C3OpenBaoUnreachable", seconds=120)
        assert await prometheus.query("c5c3_unready_secret_stores > 0")
        await assert_all_ready(site)
    await prometheus.is_silent("C5C3OpenBaoUnreachable", seconds=480)


@asynccontextmanager
async def documented_cluster_store(stage):
    """Makes every ControlPlane use the manual's ClusterSecretStore. Yields a function that reads the store."""
    stack, page = stage.stack, ROOT / "docs" / "how-to" / "openbao.md"
    (block,) = blocks_under(page, "Use a ClusterSecretStore", "yaml")
    store = yaml.safe_load(block.text)
    store["spec"]["provider"]["vault"]["server"] = openbao.url(stack)
    await kube.apply(stack, "management", [store])
    name = store["metadata"]["name"]
    planes = (await kube.call(stack, "management", "GET", "/apis/c5c3.io/v1alpha1/controlplanes"))["items"]

    async def refer(plane, ref):
        meta = plane["metadata"]
        await kube.patch(
            stack, "management", PLANES, meta["namespace"], meta["name"], {"spec": {"secretStoreRef": ref}}
        )

    try:
        for plane in planes:
            await refer(plane, {"kind": store["kind"], "name": name})
        yield lambda: kube.get(stack, "management", "clustersecretstores.external-secrets.io", None, name)
    finally:
        for plane in planes:
            await refer(plane, plane["spec"].get("secretStoreRef"))


@pytest.mark.prove
async def test_sealed_openbao_is_reported_although_a_cluster_store_stays_ready(site, prometheus):
    async with documented_cluster_store(site.stage) as read_store:
        await prometheus.is_silent("C5C3OpenBaoUnreachable", seconds=480)
        async with sealed(site.stage):
            await until(lambda: prometheus.query("c5c3_unready_secret_stores > 0"), bool, 120)
            await prometheus.fires("C5C3OpenBaoUnreachable", seconds=120)
            await until(lambda: doctor_failures(site), lambda texts: "openbao-tenant-store" in str(texts), 120)
            assert condition(await read_store(), "Ready")["status"] == "True"
        await prometheus.is_silent("C5C3OpenBaoUnreachable", seconds=480)


@pytest.mark.prove
async def test_suspended_korc_is_reported_with_the_shipped_deadlines(site, tmp_path):
    async with scraping(site.stage, tmp_path, ALERTS.read_text()) as prometheus:
        with suspended_korc(site.stage):
            await probe_now(site)
            await prometheus.fires(KORC, seconds=900)
            (failure,) = await doctor_failures(site)
            assert "K-ORC has not answered" in failure
            await assert_all_ready(site)
        await prometheus.is_silent(KORC)
        assert await doctor_failures(site) == []
