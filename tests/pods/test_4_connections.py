"""The operator's pods connect to a target cluster, to Temporal with mutual TLS, and to OpenBao with a bound token."""

import json
import re

import pytest
import yaml

from tests.pods import node, optional
from tests.pods.cluster import HOW_TO, KUBECTL, order
from tests.support.deploy.helm import ACCESS, NAMESPACE, merged
from tests.support.pages import blocks_under, commands_under
from tests.support.waiting import until

pytestmark = [pytest.mark.timeout(900), pytest.mark.usefixtures("first_database", "temporal_tls")]

ON_TARGET = "export KUBECONFIG=$TARGET_KUBECONFIG;"
IN_WORKER = f"{KUBECTL} exec deployment/c5c3-orders-worker --"


def failures(cluster, command="c5c3-orders doctor"):
    checks = json.loads(cluster.sh(f"{command} -o json || true"))["checks"]
    return [f"{check['text']} -> {check['remedy']}" for check in checks if check["state"] == "fail"]


def register_target(cluster):
    """Installs the chart, and runs its notes in the folder that has the files of the other pages."""
    notes = cluster.sh(f"""
        {ON_TARGET}
        kubectl create namespace books
        helm install target-cluster-access {ACCESS} --set 'assignedNamespaces={{books}}' \
            --namespace {NAMESPACE} --create-namespace
        {KUBECTL} wait secret/c5c3-operator-token --for=jsonpath={{.data.token}}
    """)
    write_kubeconfig, register, *_ = re.findall(r"(?:^  .*\n)+", notes.partition("NOTES:")[2], re.MULTILINE)
    write_kubeconfig = write_kubeconfig.replace("https://...", f"https://{node.ADDRESS}")
    cluster.sh(f"management=$KUBECONFIG; {ON_TARGET}\n{write_kubeconfig}KUBECONFIG=$management\n{register}")


def test_workers_reach_temporal_with_mutual_tls(cluster):
    cluster.install(optional.VALUES)
    cluster.sh("c5c3-orders rotate --now mdbdb/shop-db -n books --timeout 4m", as_tenant=True)
    cluster.sql("shop-db", "SELECT 1")
    assert "the search attributes are registered" in cluster.doctor(f"{IN_WORKER} c5c3-orders doctor")


async def test_doctor_fails_while_only_the_pods_cannot_reach_a_target_cluster(cluster):
    with node.dropping(optional.PORTS["target"]):
        register_target(cluster)
        (outside,) = await until(lambda: failures(cluster), seconds=240, every=2)
        assert "edge-1 responds to this command, but the operator cannot watch it" in outside
        assert "networkPolicy.apiServerPorts" in outside
        (inside,) = failures(cluster, f"{IN_WORKER} c5c3-orders doctor")
        assert "networkPolicy.apiServerPorts" in inside
    await until(lambda: failures(cluster), lambda found: not found, 240, 2)


def test_order_on_the_target_cluster_gets_a_database(cluster):
    published = {"spec": {"infrastructure": {"publishedDatabaseEndpoint": f"{node.ADDRESS}:3306"}}}
    cluster.sh(f"""
        c5c3-orders plane assign dbs/dbs books@edge-1
        kubectl -n dbs patch controlplane dbs --type=merge -p '{json.dumps(published)}'
    """)
    cluster.sh(f"{ON_TARGET} kubectl create -f -", stdin=json.dumps(order("MariaDBDatabase", "edge-db", "dbs/dbs")))
    cluster.sh(f"{ON_TARGET} kubectl -n books wait mdbdb/edge-db --for=condition=Ready --timeout=5m")
    cluster.sql("edge-db", "CREATE TABLE proof (one INT)", "--kubeconfig=$TARGET_KUBECONFIG")

    explain = "c5c3-orders explain mdbdb/edge-db -n books"
    assert "skipped: did not check" in cluster.sh(f"{explain} --cluster edge-1")
    assert "skipped" not in cluster.sh(f"{ON_TARGET} {explain}")
    cluster.sh(f"{ON_TARGET} kubectl -n books delete mdbdb/edge-db --timeout=5m")


def test_upgrade_without_helm_opens_no_other_namespace_of_the_target_cluster(cluster):
    upgrade, _ = commands_under(HOW_TO.parent / "upgrades.md", "Upgrade without Helm")
    cluster.sh(f"{ON_TARGET} echo 'assignedNamespaces: [books]' > access-values.yaml\n{upgrade}")
    can_read = "kubectl --kubeconfig edge-1.kubeconfig auth can-i get secrets -n"
    assert cluster.sh(f"{can_read} books; ! {can_read} kube-system").split() == ["yes", "no"]


async def test_wrong_token_audience_is_reported_with_the_value_that_fixes_it(cluster):
    (bind,) = commands_under(HOW_TO / "openbao.md", "Bind the operator's token to an audience")
    bind = optional.BAO + bind.removeprefix("bao")
    cluster.sh(bind)
    cluster.sh("kubectl create -f -", as_tenant=True, stdin=json.dumps(order("MariaDBDatabase", "late-db", "dbs/dbs")))
    explain = "c5c3-orders explain mdbdb/late-db -n books"
    text = await until(lambda: cluster.sh(explain, as_tenant=True), lambda text: "audience" in text, 240, 2)
    assert "worker.openBaoTokenAudience" in text
    assert "reviewer" not in text

    cluster.install(merged(optional.VALUES, {"worker": {"openBaoTokenAudience": "openbao"}}))
    cluster.sh("c5c3-orders wait mdbdb/late-db -n books --timeout 5m", as_tenant=True)
    cluster.sql("late-db", "SELECT 1")
    # The manual sets the chart value first, so that token must also work while the role has no audience.
    cluster.sh(bind.replace("audience=openbao", "audience="))
    cluster.sh("kubectl -n books delete mdbdb/late-db --timeout=3m", as_tenant=True)


async def test_audit_job_reads_openbao_with_the_manuals_values(cluster):
    page = HOW_TO / "audit.md"
    (policy,) = blocks_under(page, "Credentials and permissions", "none")
    (values,) = blocks_under(page, "Credentials and permissions", "yaml")
    cluster.sh(f"{optional.BAO} policy write audit -", stdin=policy.text)
    cluster.sh(f"""
        {optional.BAO} token create -policy=audit -field=token |
            {KUBECTL} create secret generic openbao-audit --from-file=token=/dev/stdin --from-file=openbao/ca.crt \
                --from-file=tls.crt=openbao/client.crt --from-file=tls.key=openbao/client.key
    """)
    cluster.install(merged(optional.VALUES, yaml.safe_load(values.text)))
    assert "BAO_ADDR" in cluster.sh(f"{IN_WORKER} c5c3-orders audit 2>&1"), "the note of an audit without OpenBao"
    assert "BAO_ADDR" not in await cluster.run_audit_job()
