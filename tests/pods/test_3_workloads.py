"""Placement runs from the printed Deployment through rotations, first without Reloader and then with it."""

import json
from datetime import datetime, timedelta
from functools import partial

import pytest

from deploy.local.keystone_api import KeystoneAPI
from deploy.local.parts import mariadb
from tests.pods import optional, workload
from tests.pods.cluster import HOW_TO
from tests.support.pages import commands_under
from tests.support.waiting import until

pytestmark = pytest.mark.timeout(900)

RESTART = "kubectl -n books rollout restart deployment/placement"
ROLLOUT = "kubectl -n books rollout status deployment/placement --timeout=5m"
REFRESH = "c5c3-orders refresh mdbdb/placement-db -n books --timeout 4m"
ROTATE = "c5c3-orders rotate kssvc/placement -n books --timeout 4m"


@pytest.fixture(scope="module")
def client(cluster, services):
    _, deploy = commands_under(HOW_TO / "openstack-services.md", "Deploy an OpenStack service")
    cluster.sh(deploy, as_tenant=True)
    yield workload.Client(cluster)
    cluster.sh("kubectl delete -f deployment.yaml -f orders.yaml --timeout=5m", as_tenant=True)


def workload_checks(cluster, command="c5c3-orders doctor -n books", as_tenant=True):
    """Returns the warnings and skipped checks. The doctor has to exit with 0."""
    checks = json.loads(cluster.sh(f"{command} -o json", as_tenant=as_tenant))["checks"]
    return [check for check in checks if check["area"] == "workloads" and (check["skipped"] or check["state"] != "ok")]


def patch(cluster, name, spec):
    cluster.sh(f"kubectl -n books patch {name} --type=merge -p '{json.dumps({'spec': spec})}'", as_tenant=True)
    cluster.sh(f"c5c3-orders wait {name} -n books --timeout 3m", as_tenant=True)


def leases(cluster):
    path = f"database/mariadb/creds/{cluster.get('mdbdb/placement-db')['status']['roleName']}"
    listed = cluster.sh(f"{optional.BAO} list -format=json sys/leases/lookup/{path}")
    return [f"{path}/{lease}" for lease in json.loads(listed)]


def expire(cluster, old_leases, old_user):
    """Does what OpenBao does after 48 hours. It also closes the user's connections, which would hide the expiry."""
    for lease in old_leases:
        cluster.sh(f"{optional.BAO} lease revoke -sync {lease}")
    assert mariadb.execute(cluster.stack, ("SELECT 1 FROM mysql.user WHERE User = %s", (old_user,))) == []
    mariadb.execute(cluster.stack, ("KILL USER %s", (old_user,)))


async def end_grace_period(cluster, old_clouds):
    async with KeystoneAPI(cluster.stack) as keystone:
        assert await keystone.login_with(old_clouds)
        patch(cluster, "kssvc/placement", {"account": {"rotation": {"gracePeriod": "1s"}}})
        await until(lambda: keystone.login_with(old_clouds), lambda token: token is None, 120, 1)
    patch(cluster, "kssvc/placement", {"account": {"rotation": {"gracePeriod": "24h"}}})


async def replace_pods(cluster, client, command, as_tenant=True):
    """Runs a command, and waits until new pods have replaced all ready ones."""
    old = client.ready_pods().keys()
    cluster.sh(command, as_tenant=as_tenant)
    await until(client.ready_pods, lambda pods: len(pods) == 2 and old.isdisjoint(pods), 600, 0.5)
    cluster.sh(ROLLOUT)


class TestWithoutReloader:
    def test_both_replicas_answer(self, client):
        assert list(client.call().values()) == [200, 200]

    def test_new_label_and_format_are_no_replacement(self, cluster, client):
        cluster.sh("kubectl -n books label kssvc/placement mdbdb/placement-db team=books", as_tenant=True)
        patch(cluster, "kssvc/placement", {"secret": {"formats": ["Env", "CloudConf"]}})
        assert "cloud.conf" in cluster.secret("placement")
        assert workload_checks(cluster) == []

    async def test_doctor_names_the_deployment_before_it_fails_and_is_silent_after_a_restart(self, cluster, client):
        old_database = leases(cluster), cluster.secret("placement-db")["username"]
        old_clouds = cluster.secret("placement")["clouds.yaml"]
        cluster.sh(f"{REFRESH}; {ROTATE}", as_tenant=True)
        assert list(client.call().values()) == [200, 200]

        pods = cluster.get(f"pods -l {workload.PODS}")["items"]
        started = min(pod["status"]["containerStatuses"][0]["state"]["running"]["startedAt"] for pod in pods)
        credential = cluster.get("kssvc/placement")["status"]["account"]["applicationCredential"]
        for as_tenant in (True, False):
            account, database = workload_checks(cluster, as_tenant=as_tenant)
            assert credential["previousCredentialDeleteAt"] in account["text"]
            assert f"{datetime.fromisoformat(started) + timedelta(hours=48):%FT%TZ}" in database["text"]
            assert database["text"].startswith("Deployment books/placement ")
            assert account["remedy"] == database["remedy"] == RESTART
        assert RESTART in cluster.sh("c5c3-orders explain mdbdb/placement-db -n books", as_tenant=True)

        expire(cluster, *old_database)
        assert list(client.call().values()) == [500, 500]
        await replace_pods(cluster, client, RESTART)
        assert workload_checks(cluster) == []
        await end_grace_period(cluster, old_clouds)
        assert list(client.call().values()) == [200, 200]

    async def test_pods_are_evicted_in_time_through_three_rotations_and_no_request_fails(self, cluster, client):
        cluster.sh(f"kubectl -n books create pdb two-replicas --min-available=1 --selector {workload.PODS}")
        patch(cluster, "kssvc/placement", {"account": {"rotation": {"gracePeriod": "150s"}}})
        async with KeystoneAPI(cluster.stack) as keystone:
            with client.calling():
                for _ in range(3):
                    old_clouds = cluster.secret("placement")["clouds.yaml"]
                    await replace_pods(cluster, client, ROTATE)
                    await until(partial(keystone.login_with, old_clouds), lambda token: token is None, 180, 1)
                    assert list(client.call().values()) == [200, 200]
        assert (client.errors, len(client.answered)) == ([], 8)
        client.answered.clear()
        patch(cluster, "kssvc/placement", {"account": {"rotation": {"gracePeriod": "24h"}}})

    async def test_deployment_recovers_by_itself_after_rotate_now_of_its_database(self, cluster, client):
        await replace_pods(cluster, client, "c5c3-orders rotate --now mdbdb/placement-db -n books --timeout 4m")
        assert list(client.call().values()) == [200, 200]
        cluster.sh("kubectl -n books delete pdb two-replicas")


class TestWithReloader:
    async def test_reloader_catches_up_on_a_rotation_that_it_has_missed(self, cluster, client):
        cluster.sh(REFRESH, as_tenant=True)
        assert workload_checks(cluster)
        await replace_pods(cluster, client, await workload.install_reloader_command(), as_tenant=False)
        assert workload_checks(cluster) == []

    async def test_client_gets_no_error_while_both_credentials_are_replaced_twice(self, cluster, client):
        with client.calling():
            for _ in range(2):
                old_database = leases(cluster), cluster.secret("placement-db")["username"]
                await replace_pods(cluster, client, REFRESH)
                expire(cluster, *old_database)
                assert list(client.call().values()) == [200, 200]

                old_clouds = cluster.secret("placement")["clouds.yaml"]
                await replace_pods(cluster, client, ROTATE)
                await end_grace_period(cluster, old_clouds)
                assert list(client.call().values()) == [200, 200]
        print(f"{client.answered.total()} requests to {len(client.answered)} pods")
        assert client.errors == []
        assert len(client.answered) == 10, "the first two pods, and two for each of four rollouts"
        assert workload_checks(cluster) == []

    async def test_deployment_recovers_by_itself_after_rotate_now(self, cluster, client):
        for name in ("mdbdb/placement-db", "kssvc/placement"):
            await replace_pods(cluster, client, f"c5c3-orders rotate --now {name} -n books --timeout 4m")
            assert list(client.call().values()) == [200, 200]

    def test_applying_the_manifests_again_restarts_nothing(self, cluster, client):
        template = cluster.get("deployment/placement")["spec"]["template"]
        pods = client.ready_pods()
        cluster.sh(f"kubectl apply -f deployment.yaml; {ROLLOUT}", as_tenant=True)
        assert cluster.get("deployment/placement")["spec"]["template"] == template
        assert client.ready_pods() == pods
