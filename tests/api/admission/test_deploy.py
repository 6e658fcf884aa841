"""The manifests in deploy/ on a real API server: they grant exactly these rights, and samples are admitted."""

import pytest
import yaml

from deploy.local.parts import planes
from deploy.local.parts.crds import load
from tests.api.admission.api import Api, Object
from tests.support.admission.definitions import DEPLOY
from tests.support.admission.permissions import ORDERS, ROTATIONS, SERVICES, Where, allowed, path_of
from tests.support.pages import blocks, pages

SAMPLES = sorted(f"samples/{file.name}" for file in DEPLOY.glob("samples/*.yaml"))
OPERATOR = "system:serviceaccount:c5c3-system:c5c3-operator"
GROUPS = ["system:serviceaccounts", "system:serviceaccounts:c5c3-system", "system:authenticated"]
ANY = "team-a"
KEPT = {"get", "list", "watch", "create", "patch", "delete"}
"""The verbs for an object that the product applies, watches and deletes."""
KORC = (
    "projects", "services", "endpoints", "regions", "users", "groups", "domains", "roles", "roleassignments",
    "applicationcredentials",
)  # fmt: skip
SERVED = {"": {"get", "list", "watch", "update"}, "status": {"patch"}, "finalizers": {"update"}}
"""The verbs for an order, by subresource."""

# (group, resource, subresource, namespace): the verbs that are allowed there. Everything else must be refused.
EVICTION = {
    ("", "pods", "", ANY): {"list"},
    ("", "pods", "eviction", ANY): {"create"},
    **{("apps", plural, "", ANY): {"get"} for plural in ("deployments", "replicasets", "statefulsets", "daemonsets")},
}
MANAGEMENT: dict[tuple[str, str, str, str], set[str]] = {
    **EVICTION,
    **{("c5c3.io", plural, sub, ANY): verbs for plural in (*ORDERS, SERVICES) for sub, verbs in SERVED.items()},
    ("c5c3.io", ROTATIONS, "", ANY): {"get", "list", "watch"},
    ("c5c3.io", ROTATIONS, "status", ANY): {"patch"},
    **{("rabbitmq.com", plural, "", ANY): KEPT for plural in ("vhosts", "users", "permissions")},
    ("rabbitmq.com", "rabbitmqclusters", "", ANY): {"get", "list", "watch"},
    ("c5c3.io", "controlplanes", "", ANY): {"get", "list", "watch"},
    ("c5c3.io", "controlplanes", "status", ANY): {"patch"},  # planes.yaml
    **{("openstack.k-orc.cloud", plural, "", ANY): KEPT for plural in KORC},
    **{("openstack.k-orc.cloud", plural, "status", ANY): {"patch"} for plural in KORC},
    ("openstack.k-orc.cloud", "servers", "", ANY): set(),
    ("external-secrets.io", "externalsecrets", "", ANY): KEPT,
    ("external-secrets.io", "externalsecrets", "status", ANY): set(),
    ("external-secrets.io", "pushsecrets", "", ANY): KEPT,
    ("external-secrets.io", "secretstores", "", ANY): KEPT - {"delete"},  # the writes are in planes.yaml
    ("external-secrets.io", "clustersecretstores", "", ""): {"get", "list", "watch"},
    ("k8s.mariadb.com", "databases", "", ANY): KEPT - {"get"},
    ("k8s.mariadb.com", "mariadbs", "", ANY): {"get", "list"},
    ("cert-manager.io", "certificates", "", ANY): {"get", "list", "create", "patch"},
    ("cert-manager.io", "clusterissuers", "", ""): set(),
    ("generators.external-secrets.io", "vaultdynamicsecrets", "", ANY): KEPT,
    ("", "serviceaccounts", "", ANY): {"get", "list", "create", "patch"},
    ("coordination.k8s.io", "leases", "", ANY): {
        "get",
        "list",
        "watch",
        "create",
        "delete",
        "deletecollection",
        "patch",
    },
    ("coordination.k8s.io", "leases", "", "c5c3-system"): {
        "get",
        "list",
        "create",
        "update",
        "watch",
        "delete",
        "deletecollection",
        "patch",
    },
    ("", "secrets", "", ANY): KEPT,
    ("", "events", "", ANY): {"create"},
    ("", "namespaces", "", ""): {"get"},
    ("", "serviceaccounts", "token", "c5c3-system"): set(),
    ("apiextensions.k8s.io", "customresourcedefinitions", "", ""): set(),
    ("rbac.authorization.k8s.io", "clusterroles", "", ""): set(),
}


# The target cluster holds orders, their delivered Secrets, and databases if Keystone is placed there.
TARGET: dict[tuple[str, str, str, str], set[str]] = {
    **EVICTION,
    **{("c5c3.io", plural, sub, ANY): verbs for plural in ORDERS for sub, verbs in SERVED.items()},
    ("c5c3.io", "keystoneservices", "", ANY): set(),
    ("c5c3.io", "controlplanes", "", ANY): set(),
    ("openstack.k-orc.cloud", "projects", "", ANY): set(),
    ("coordination.k8s.io", "leases", "", ANY): set(),
    ("coordination.k8s.io", "leases", "", "c5c3-system"): set(),
    ("", "secrets", "", ANY): KEPT,
    ("", "serviceaccounts", "", ANY): set(),
    ("", "namespaces", "", ""): {"get"},
    ("k8s.mariadb.com", "databases", "", ANY): KEPT - {"get"},
    ("k8s.mariadb.com", "mariadbs", "", ANY): {"get"},
    ("cert-manager.io", "certificates", "", ANY): set(),
    ("generators.external-secrets.io", "vaultdynamicsecrets", "", ANY): set(),
}
EACH = [
    pytest.param(cluster, where, id="-".join([cluster, *(p for p in where if p)]))
    for cluster, table in (("management", MANAGEMENT), ("target", TARGET))
    for where in table
]


def documents(name: str) -> list[Object]:
    return load(DEPLOY / name)


def rights_on(cluster: str) -> list[Object]:
    """The rights of an installation that serves planes."""
    return documents(f"rbac/{cluster}.yaml") + (documents("rbac/planes.yaml") if cluster == "management" else [])


@pytest.fixture(scope="module")
def clusters(api: Api, target_api: Api) -> dict[str, Api]:
    """Both clusters, with the rights of deploy/rbac applied."""
    both = {"management": api, "target": target_api}
    for cluster, server in both.items():
        for document in rights_on(cluster):
            applied = server.apply(path_of(document), document, fieldValidation="Strict")
            assert applied.ok, applied.message
    return both


@pytest.mark.parametrize(("cluster", "where"), EACH)
def test_operator_has_exactly_the_rights_in_the_expected_table(
    clusters: dict[str, Api], cluster: str, where: Where
) -> None:
    table = MANAGEMENT if cluster == "management" else TARGET
    assert allowed(clusters[cluster], OPERATOR, GROUPS, where) == table[where]


@pytest.mark.parametrize(("cluster", "table"), [("management", MANAGEMENT), ("target", TARGET)])
def test_table_of_expected_rights_covers_every_resource_that_the_manifests_grant(
    cluster: str, table: dict[Where, set[str]]
) -> None:
    rules = [rule for d in rights_on(cluster) for rule in d.get("rules", ())]
    granted = {(g, r) for rule in rules for g in rule["apiGroups"] for r in rule["resources"]}
    assert granted == {(g, f"{r}/{s}" if s else r) for (g, r, s, _), verbs in table.items() if verbs}


def test_keystoneservice_crd_is_installed_only_on_the_management_cluster(api: Api, target_api: Api) -> None:
    path = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/keystoneservices.c5c3.io"
    assert api.request("GET", path).ok
    assert target_api.request("GET", path).code == 404


@pytest.mark.parametrize("sample", SAMPLES)
def test_api_server_admits_every_sample_order(api: Api, namespace: str, sample: str) -> None:
    for order in documents(sample):
        assert order["metadata"]["namespace"] in planes.NAMESPACES
        order["metadata"]["namespace"] = namespace
        admitted = api.apply(path_of(order), order, dryRun="All", fieldValidation="Strict")
        assert admitted.ok, admitted.message


def test_same_named_orders_in_samples_and_docs_have_the_same_references() -> None:
    """Orders of one name must agree on their references, which are immutable."""
    samples = [order for sample in SAMPLES for order in documents(sample)]
    texts = [block.text for page in pages() for block in blocks(page, "yaml") if not block.excused]
    seen: dict[str, Object] = {}
    for order in (*samples, *(one for text in texts for one in yaml.safe_load_all(text))):
        references = {field: value for field, value in order.get("spec", {}).items() if field.endswith("Ref")}
        assert seen.setdefault(path_of(order), references) == references, path_of(order)
