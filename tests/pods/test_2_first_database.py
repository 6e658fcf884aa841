"""The manual's way from an installed chart to a database in a tenant's pod."""

import json
import re

import pytest
import yaml

from tests.pods import image, optional
from tests.pods.cluster import HOW_TO
from tests.support.pages import blocks, blocks_under

pytestmark = [pytest.mark.timeout(900), pytest.mark.usefixtures("first_database")]

QUERY = """
import os, sqlalchemy
with sqlalchemy.create_engine(os.environ["DATABASE_URL"].replace("mysql:", "mysql+pymysql:")).connect() as connection:
    print(connection.exec_driver_sql("SELECT CURRENT_USER").scalar())
"""


def test_page_ends_with_a_working_database_and_a_healthy_installation(cluster, first_database):
    assert first_database.endswith(blocks(HOW_TO / "first-database.md", "text")[-1].text)
    cluster.sql("shop-db", "CREATE TABLE proof (one INT)")
    cluster.sh("c5c3-orders wait -n books --timeout 4m")
    cluster.doctor("c5c3-orders doctor")


def test_commands_of_the_openbao_page_can_be_repeated(cluster):
    page = HOW_TO / "openbao.md"
    steps = [*blocks_under(page, "1. Create the issuer", "sh"), *blocks_under(page, "2. Set up OpenBao", "sh")]
    cluster.sh("kubectl -n cert-manager delete secret openbao-ca")
    assert "kept  sys/mounts/kv-v2" in cluster.sh("".join(step.text for step in steps))


@pytest.mark.parametrize(
    ("option", "error"),
    [
        ("--url https://absent.shared-services.svc:8200", 'services "absent" not found'),
        ("--url https://openbao.shared-services.svc:1", "does not have a service port 1"),
        ("--tls-server-name other.example.com", "CERTIFICATE_VERIFY_FAILED"),
        ("--tls-secret cert-manager/openbao-ca", "has no ca.crt: specify --ca FILE"),
    ],
)
def test_failed_openbao_setup_names_its_cause_and_closes_its_tunnel(cluster, option, error):
    assert error in cluster.sh(f"! c5c3-orders openbao setup-policies {optional.LOGIN} {option} 2>&1")
    cluster.sh("! pgrep -f '^kubectl port-forward'")


def test_pod_with_the_manuals_variables_connects_before_and_after_a_rotation(cluster):
    (variables,) = blocks_under(HOW_TO / "consumers.md", "Use a database", "yaml")
    restricted = {
        "runAsNonRoot": True,
        "runAsUser": 1000,
        "allowPrivilegeEscalation": False,
        "capabilities": {"drop": ["ALL"]},
        "seccompProfile": {"type": "RuntimeDefault"},
    }
    container = {"name": "shop", "image": image.PLACEMENT, "command": ["python", "-c", QUERY]}
    spec = {"containers": [{**container, "securityContext": restricted, **yaml.safe_load(variables.text)}]}
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "shop"}, "spec": {**spec, "restartPolicy": "Never"}}
    run_pod = """
        kubectl -n books create -f -
        kubectl -n books wait pod/shop --for=jsonpath={.status.phase}=Succeeded --timeout=2m
        kubectl -n books logs shop
        kubectl -n books delete pod shop
    """

    def connected_user():
        # With a stale cache, External Secrets fetches a second credential seconds after the first. Both are valid.
        before = cluster.secret("shop-db")["username"]
        (user,) = re.findall(r"(\S+)@", cluster.sh(run_pod, as_tenant=True, stdin=json.dumps(pod)))
        assert user in (before, cluster.secret("shop-db")["username"])
        return user

    first = connected_user()
    cluster.sh("c5c3-orders rotate --now mdbdb/shop-db -n books", as_tenant=True)
    assert connected_user() != first
