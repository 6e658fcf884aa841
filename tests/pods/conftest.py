"""The life of one installation under the Pod Security level `restricted`.

The files run in the order of their numbers, on one cluster. Each installs or upgrades the release that it needs.
"""

import json

import pytest

from tests.pods import optional
from tests.pods.cluster import HOW_TO, KUBECTL, PLANE, order, started
from tests.support.deploy.helm import NAMESPACE
from tests.support.pages import blocks, commands_under

PROJECTS = 20


@pytest.fixture(scope="session")
async def empty_cluster(helm):
    """K-ORC without c5c3-orders, until a test requests `cluster`."""
    return await started(helm)


@pytest.fixture(scope="session")
def cluster(empty_cluster):
    """One pod, a ControlPlane, and a tenant who has the role `edit` and some orders."""
    cluster = empty_cluster
    cluster.sh(f"""
        kubectl create namespace {NAMESPACE}
        kubectl label namespace {NAMESPACE} pod-security.kubernetes.io/enforce=restricted
    """)
    cluster.install({})
    cluster.sh("".join(commands_under(HOW_TO / "install.md", "Connect your Keystone")))
    cluster.sh("""
        kubectl label namespace books pod-security.kubernetes.io/enforce=restricted
        kubectl -n books create rolebinding tenant --clusterrole=edit --user=tenant
    """)
    projects = "".join(json.dumps(order("KeystoneProject", f"shelf-{number}", PLANE)) for number in range(PROJECTS))
    cluster.sh("kubectl create -f -", as_tenant=True, stdin=projects)
    cluster.sh(f"c5c3-orders new team books --plane {PLANE} | kubectl apply -f -", as_tenant=True)
    cluster.sh("c5c3-orders wait -n books --timeout 5m", as_tenant=True)
    return cluster


@pytest.fixture(scope="session")
async def first_database(cluster):
    """Follows openbao.md and first-database.md, from an installation with one pod. Returns what the commands print.

    It skips the chart upgrade of the first page, because the values of the second page include those of the first.
    """
    await optional.start(cluster)
    cluster.install({"standalone": {"takeOver": True}})
    page = HOW_TO / "first-database.md"
    (values,) = blocks(page, "yaml")
    cluster.sh("cat > values.yaml", stdin=values.text)
    (create_issuer,) = commands_under(HOW_TO / "openbao.md", "1. Create the issuer")
    (set_up_openbao,) = commands_under(HOW_TO / "openbao.md", "2. Set up OpenBao")
    create_objects, *rest = (block.text for block in blocks(page, "sh"))
    cluster.sh(create_issuer + create_objects)
    await optional.describe_servers(cluster.stack)
    return cluster.sh(set_up_openbao + "".join(rest))


@pytest.fixture(scope="session")
def services(cluster, first_database):
    """Also lets the tenant order services and vhosts."""
    cluster.sh("".join(commands_under(HOW_TO / "databases-and-vhosts.md", "Vhosts")))
    allow, _ = commands_under(HOW_TO / "openstack-services.md", "Deploy an OpenStack service")
    cluster.sh(allow)


@pytest.fixture(scope="session")
def temporal_tls(cluster, first_database):
    """The Secrets that `optional.VALUES` names."""
    cluster.sh(f"""
        {KUBECTL} create secret generic temporal-ca --from-file=temporal/ca.crt
        {KUBECTL} create secret tls temporal-client --cert temporal/client.crt --key temporal/client.key
    """)
