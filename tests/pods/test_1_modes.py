"""The chart's two modes, one pod and an external Temporal, without the optional systems."""

import asyncio
import json
import time
import tomllib

import pytest
import requests

from tests import ROOT
from tests.pods import node
from tests.pods.cluster import KUBECTL, PLANE, order
from tests.support.waiting import until

pytestmark = pytest.mark.timeout(600)

OUTAGE_SECONDS = 45
EXTERNAL_TEMPORAL = {
    "temporal": {"address": f"{node.ADDRESS}:{node.PORTS['temporal']}"},
    # The projects then wait for their runs as long as 400 orders do at the default rate.
    "watcher": {"settings": {"coldRingsPerSecond": 0.5}},
}


class EitherMode:
    in_pod: str

    def test_doctor_in_the_pod_checks_temporal_and_keystone(self, cluster):
        texts = cluster.doctor(f"{self.in_pod} c5c3-orders doctor")
        assert "the search attributes are registered" in texts
        assert f"{PLANE}: the admin application credential is unrestricted" in texts

    def test_doctor_outside_passes_and_prints_the_command_for_the_pod(self, cluster):
        assert any(text.endswith(f"{self.in_pod} c5c3-orders doctor") for text in cluster.doctor("c5c3-orders doctor"))

    @pytest.mark.row("O03")
    def test_selftest_passes_with_a_tenants_rights(self, cluster):
        cluster.selftest()

    async def test_audit_passes_as_the_cronjobs_job_and_in_the_pod(self, cluster):
        await cluster.run_audit_job()
        cluster.sh(f"{self.in_pod} c5c3-orders audit")

    async def test_deleted_pods_end_even_while_they_start_and_their_successors_serve(self, cluster):
        count = len(cluster.pods())
        assert restarts(cluster) == [0] * count
        # A pod that misses its SIGTERM outlasts the timeout.
        delete = f"{KUBECTL} delete pods -l pod-template-hash --grace-period=300 --timeout=100s"
        cluster.sh(f"{delete} --wait=false")

        def successor_runs():
            new = [pod for pod in cluster.pods() if "deletionTimestamp" not in pod["metadata"]]
            return any(pod["status"]["phase"] == "Running" for pod in new)

        await until(successor_runs)
        cluster.sh(f"{delete}; {KUBECTL} rollout status deployment --timeout=3m")
        cluster.sh("c5c3-orders rotate ksuser/books-owner -n books", as_tenant=True)
        assert restarts(cluster) == [0] * count


def restarts(cluster):
    return [pod["status"]["containerStatuses"][0]["restartCount"] for pod in cluster.pods()]


def container(cluster):
    (pod,) = cluster.pods()
    return pod["status"]["containerStatuses"][0]


def log(cluster):
    return cluster.sh(f"{KUBECTL} logs deployment/c5c3-orders")


def holder(cluster):
    return cluster.sh(f"{KUBECTL} get lease c5c3-orders-watcher -o jsonpath='{{.spec.holderIdentity}}'")


async def crash(cluster):
    """Kills the single pod's container, and waits until the next one is running."""
    before = container(cluster)
    node.kill_container(before["containerID"])
    await until(
        lambda: container(cluster),
        lambda now: now["restartCount"] > before["restartCount"] and "running" in now["state"],
        seconds=180,
        every=1,
    )


class TestOnePod(EitherMode):
    in_pod = f"{KUBECTL} exec deployment/c5c3-orders --"

    @pytest.mark.parametrize("arguments", ["install", "openbao --help"])
    def test_image_has_the_commands_of_the_command_line(self, cluster, arguments):
        assert cluster.sh(f"{self.in_pod} c5c3-orders {arguments}") == cluster.sh(f"c5c3-orders {arguments}")

    def test_image_reports_the_version_of_the_release(self, cluster):
        version = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["version"]
        assert cluster.sh(f"{self.in_pod} c5c3-orders --version") == f"c5c3-orders {version}\n"

    def test_image_has_the_manual_and_no_build_tools(self, cluster):
        files = cluster.sh(f"{self.in_pod} c5c3-orders files").strip()
        cluster.sh(f"{self.in_pod} cat {files}/docs/security.md")
        installed = set(cluster.sh(f"{self.in_pod} ls {files}/.. /usr/bin").split())
        assert "temporalio" in installed
        assert not installed & {"pip", "pip3", "setuptools", "hatchling", "pytest"}

    def test_temporal_cli_in_the_pod_reaches_the_built_in_server(self, cluster):
        workflow = "KeystoneProject:books/shelf-0"
        assert workflow in cluster.sh(f"{self.in_pod} temporal workflow list")
        cluster.sh(f"{self.in_pod} temporal workflow signal --workflow-id {workflow} --name resync")

    @pytest.mark.parametrize(
        ("outage", "part"), [(node.suspended, "etcd"), (node.killed, "management")], ids=["hangs", "killed"]
    )
    async def test_pod_survives_an_outage_of_the_api_server_and_finishes_an_order(self, cluster, outage, part):
        before = holder(cluster), restarts(cluster)
        name = f"without-{part}"
        async with node.suspended(cluster.stack, "korc"):  # so that the order cannot finish before the outage
            cluster.sh("kubectl create -f -", as_tenant=True, stdin=json.dumps(order("KeystoneProject", name, PLANE)))
            await until(lambda: cluster.get(f"ksproj/{name}").get("status"), every=1)
            async with outage(cluster.stack, part):
                await asyncio.sleep(OUTAGE_SECONDS)
        cluster.sh(f"c5c3-orders wait ksproj/{name} -n books --timeout 5m", as_tenant=True)
        cluster.sh(f"{KUBECTL} rollout status deployment --timeout=3m")
        assert (holder(cluster), restarts(cluster)) == before

    async def test_restarted_container_takes_the_lease_at_once_and_a_second_process_in_the_pod_does_not(self, cluster):
        first = holder(cluster)
        second = "C5C3_HTTP_ADDRESS=127.0.0.1:8081 c5c3-orders run > /dev/shm/second.log 2>&1 &"
        cluster.sh(f"{self.in_pod} sh -c '{second}'")
        read = f"{self.in_pod} cat /dev/shm/second.log"
        await until(lambda: cluster.sh(read), lambda text: "held by another" in text, seconds=120, every=1)
        assert holder(cluster) == first

        await crash(cluster)
        await until(lambda: log(cluster), lambda text: "serving orders" in text, seconds=180, every=1)
        assert "held by another" not in log(cluster)
        assert holder(cluster) != first

    async def test_container_that_starts_without_the_api_server_waits_for_it(self, cluster):
        (before,) = restarts(cluster)
        with node.dropping(node.PORTS["management"]):
            await crash(cluster)
            await until(lambda: log(cluster), lambda text: "waiting for the management" in text, seconds=120, every=1)
            await asyncio.sleep(OUTAGE_SECONDS)
        await until(lambda: log(cluster), lambda text: "serving orders" in text, seconds=180, every=1)
        assert restarts(cluster) == [before + 1]


class TestExternalTemporal(EitherMode):
    in_pod = f"{KUBECTL} exec deployment/c5c3-orders-worker --"

    @pytest.fixture(scope="class", autouse=True)
    @classmethod
    def _change_the_mode(cls, cluster):
        cluster.install(EXTERNAL_TEMPORAL)

    def test_doctor_in_the_pod_names_the_network_policy_if_keystone_is_silent(self, cluster):
        with node.dropping(node.PORTS["keystone"]):
            texts = cluster.doctor(f"{self.in_pod} c5c3-orders doctor")
        assert any("NetworkPolicy" in text for text in texts), texts

    async def test_worker_answers_probes_and_scrapes_while_temporal_is_silent(self, cluster):
        worker = next(pod for pod in cluster.pods() if "worker" in pod["metadata"]["name"])

        def get(path):
            return requests.get(f"http://{worker['status']['podIP']}:8080/{path}", timeout=10)  # as Prometheus does

        with node.dropping(node.PORTS["temporal"]):
            await until(lambda: get("readyz").status_code == 503)
            # Calls hang longest after the client has given its connection up, which takes 45 seconds.
            began = time.monotonic()
            while time.monotonic() < began + 60:
                assert (get("metrics").status_code, get("readyz").status_code) == (200, 503)
                await asyncio.sleep(1)
        await until(lambda: get("readyz").ok, seconds=180)
