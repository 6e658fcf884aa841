"""The chart's two modes, one pod and an external Temporal, without the optional systems."""

from __future__ import annotations

import asyncio
import time
import tomllib

import pytest
import requests

from tests import ROOT
from tests.pods import node
from tests.pods.cluster import KUBECTL, PLANE
from tests.support.waiting import until

pytestmark = pytest.mark.timeout(600)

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
