"""The connections that the pods have made in the earlier files, and the removal of the installation."""

import json

import pytest

from deploy.local.parts import mariadb
from tests.pods import node, optional
from tests.pods.cluster import KUBECTL
from tests.support.deploy.helm import NAMESPACE
from tests.support.waiting import until

pytestmark = [pytest.mark.timeout(600), pytest.mark.usefixtures("first_database")]

COMPONENT = "app.kubernetes.io/component"


def test_network_policies_allow_every_connection_of_the_pods(cluster):
    policies = json.loads(cluster.sh(f"{KUBECTL} get networkpolicies -o json"))["items"]

    def allowed(component):
        for policy in policies:
            if policy["spec"]["podSelector"]["matchLabels"].get(COMPONENT, component) == component:
                ports = (port for rule in policy["spec"]["egress"] for port in rule["ports"])
                yield from ((port["protocol"], port["port"]) for port in ports)

    made = node.connections(cluster.stack, NAMESPACE)
    assert {port for *_, port in made} >= {53, 443, 5672, 6443, 8200, 15672, optional.TEMPORAL_PORT}
    refused = {port for component, *flow in made if tuple(flow) not in allowed(component) for port in flow[1:]}
    # Keystone is asked by the commands that the tests ran in the pods. Temporal's port was an earlier value.
    assert refused <= {node.PORTS["keystone"], node.PORTS["temporal"]}


def test_one_pod_takes_the_orders_back(cluster):
    cluster.install({**optional.VALUES, "temporal": {}, "standalone": {"takeOver": True}})
    cluster.doctor(f"{KUBECTL} exec deployment/c5c3-orders -- c5c3-orders doctor")


async def test_uninstall_is_refused_until_the_orders_are_deleted(cluster):
    with pytest.raises(AssertionError, match="BackoffLimitExceeded"):
        cluster.helm("uninstall")
    assert "books" in cluster.sh(f"{KUBECTL} logs job/c5c3-orders-uninstall")

    cluster.sh("kubectl delete namespace books; kubectl delete controlplanes --all --all-namespaces")
    assert mariadb.execute(cluster.stack, ("SELECT User FROM mysql.user WHERE User LIKE 'v-%'", ())) == []
    cluster.helm("uninstall")
    # Even with --wait and --cascade=foreground, Helm 4 may return before the pods have ended.
    await until(cluster.pods, lambda pods: not pods)


async def test_release_with_a_wrong_image_tag_is_uninstalled_without_hooks(cluster):
    cluster.install({"image": {"tag": "wrong"}}, wait=False)
    with pytest.raises(AssertionError, match="deadline exceeded"):
        cluster.helm("uninstall", "--timeout=5s")
    cluster.helm("uninstall", "--no-hooks")
    cluster.sh(f"{KUBECTL} delete job c5c3-orders-uninstall")
    # The administrator has created these, so they do not belong to the release.
    cluster.sh(f"{KUBECTL} delete secrets temporal-ca temporal-client openbao-audit --ignore-not-found")
    await until(lambda: not cluster.sh(f"{KUBECTL} get pods,secrets -o name"))
