"""One installation under the Pod Security level `restricted`: as one pod, with an external Temporal, and its end.

The tests run in this order. Each class installs or upgrades the release that it needs.
"""

from __future__ import annotations

import asyncio
import json
import time
import tomllib

import pytest
import requests

from deploy.local.parts import external_plane
from tests import ROOT
from tests.pods import node
from tests.pods.cluster import KUBECTL, PLANE, Cluster
from tests.support.deploy.helm import NAMESPACE
from tests.support.waiting import until

pytestmark = pytest.mark.timeout(600)

PROJECTS = 20
EXTERNAL_TEMPORAL = {
    "temporal": {"address": f"{node.ADDRESS}:{node.PORTS['temporal']}"},
    # The projects then wait for their runs as long as 400 orders do at the default rate.
    "watcher": {"settings": {"coldRingsPerSecond": 0.5}},
}


def project(name):
    return {
        "apiVersion": "c5c3.io/v1alpha1",
        "kind": "KeystoneProject",
        "metadata": {"name": name, "namespace": "books"},
        "spec": {"controlPlaneRef": {"name": "mine", "namespace": "my-cloud"}},
    }


@pytest.fixture(scope="module")
async def cluster(helm):
    """One pod, a plane with an application credential, and a tenant who has the role `edit` and some orders."""
    with pytest.MonkeyPatch.context() as patch:
        stack = await node.start(patch)
        await external_plane.provide_login(stack)
    cluster = Cluster(stack, helm)
    cluster.sh(f"""
        for name in {NAMESPACE} my-cloud books; do kubectl create namespace $name; done
        kubectl label namespace {NAMESPACE} pod-security.kubernetes.io/enforce=restricted
        kubectl -n books create rolebinding tenant --clusterrole=edit --user=tenant
    """)
    cluster.install({})
    cluster.sh("c5c3-orders plane init mine -n my-cloud --os-cloud admin --assign books=member | kubectl apply -f -")
    projects = "".join(json.dumps(project(f"shelf-{number}")) for number in range(PROJECTS))
    cluster.sh("kubectl create -f -", as_tenant=True, stdin=projects)
    cluster.sh(f"c5c3-orders new team books --plane {PLANE} | kubectl apply -f -", as_tenant=True)
    cluster.sh("c5c3-orders wait -n books --timeout 5m", as_tenant=True)
    return cluster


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
        cluster.sh(f"{KUBECTL} create job audit --from=cronjob/c5c3-orders-audit")
        read = f"{KUBECTL} get job audit -o jsonpath='{{.status.conditions[*].type}}'"
        ended = await until(lambda: cluster.sh(read), lambda types: "Complete" in types or "Failed" in types, 120, 0.5)
        log = cluster.sh(f"{KUBECTL} logs job/audit; {KUBECTL} delete job audit")
        assert "Complete" in ended, log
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
        with node.dropping("keystone"):
            texts = cluster.doctor(f"{self.in_pod} c5c3-orders doctor")
        assert any("NetworkPolicy" in text for text in texts), texts

    async def test_worker_answers_probes_and_scrapes_while_temporal_is_silent(self, cluster):
        worker = next(pod for pod in cluster.pods() if "worker" in pod["metadata"]["name"])

        def get(path):
            return requests.get(f"http://{worker['status']['podIP']}:8080/{path}", timeout=10)  # as Prometheus does

        with node.dropping("temporal"):
            await until(lambda: get("readyz").status_code == 503)
            # Calls hang longest after the client has given its connection up, which takes 45 seconds.
            began = time.monotonic()
            while time.monotonic() < began + 60:
                assert (get("metrics").status_code, get("readyz").status_code) == (200, 503)
                await asyncio.sleep(1)
        await until(lambda: get("readyz").ok, seconds=180)


class TestUninstall:
    def test_one_pod_takes_the_orders_back(self, cluster):
        cluster.install({"standalone": {"takeOver": True}})
        cluster.doctor(f"{TestOnePod.in_pod} c5c3-orders doctor")

    def test_uninstall_is_refused_until_the_orders_are_deleted(self, cluster):
        with pytest.raises(AssertionError, match="BackoffLimitExceeded"):
            cluster.helm("uninstall")
        assert "books" in cluster.sh(f"{KUBECTL} logs job/c5c3-orders-uninstall")

        cluster.sh("kubectl delete namespace books; kubectl -n my-cloud delete controlplane mine")
        cluster.helm("uninstall", "--wait", "--cascade=foreground")
        assert cluster.pods() == []

    async def test_release_with_a_wrong_image_tag_is_uninstalled_without_hooks(self, cluster):
        cluster.install({"image": {"tag": "wrong"}}, wait=False)
        with pytest.raises(AssertionError, match="timed out"):
            cluster.helm("uninstall", "--timeout=5s")
        cluster.helm("uninstall", "--no-hooks")
        cluster.sh(f"{KUBECTL} delete job c5c3-orders-uninstall")
        await until(lambda: not cluster.sh(f"{KUBECTL} get pods,secrets -o name"))
