"""Naming rules. Expected values are computed independently of the product."""

import hashlib
import unicodedata

import pytest

from activities.api.children.naming import child_prefix, claim_name, keystone_name_key, ownership_labels
from activities.api.kubernetes.kinds import KORC_PROJECT
from activities.api.orders.identity import OrderRef
from activities.kinds.keystoneproject import manifests
from activities.kinds.keystoneproject.kind import KIND
from tests.support.things import order, plane, probe_name, project_manifests, project_name


def eight_hex(cluster: str, namespace: str, name: str) -> str:
    """First 8 hex of sha256("<cluster>/<ns>/<name>"), cluster empty on management."""
    return hashlib.sha256(f"{cluster}/{namespace}/{name}".encode()).hexdigest()[:8]


def test_child_name_prefix_is_the_orders_name_a_hash_and_the_kind() -> None:
    # printf %s /team-a/reporting | sha256sum
    assert child_prefix(order(), "project") == "reporting-fa5e0ba7-project-"
    assert child_prefix(order(cluster="edge-1"), "project") == "reporting-c7473d64-project-"
    assert child_prefix(order(namespace="team-b"), "project") == "reporting-b563aabd-project-"
    assert child_prefix(order("a.b-c"), "user") == f"a.b-c-{eight_hex('', 'team-a', 'a.b-c')}-user-"


def test_project_children_and_finalizer_have_the_expected_names() -> None:
    assert project_name(order()) == "reporting-fa5e0ba7-project-project"
    assert probe_name(order()) == "reporting-fa5e0ba7-project-project-probe"
    assert KIND.finalizer == "c5c3.io/keystoneproject-teardown"


def test_no_child_name_is_too_long_for_an_object() -> None:
    longest = order("n" * 63, namespace="m" * 63, cluster="c" * 63)
    assert len(probe_name(longest)) <= 253


def test_project_and_probe_manifests_have_the_expected_fields() -> None:
    labels = {
        "c5c3.io/keystoneproject-name": "reporting",
        "c5c3.io/keystoneproject-namespace": "team-a",
        "c5c3.io/keystoneproject-cluster": "",
    }
    assert manifests.project(project_manifests(order(), plane()), "billing") == {
        "kind": KORC_PROJECT,
        "metadata": {"name": "reporting-fa5e0ba7-project-project", "namespace": "openstack", "labels": labels},
        "spec": {
            "managementPolicy": "managed",
            "cloudCredentialsRef": {"secretName": "cp-admin-password-cloud", "cloudName": "admin"},
            "resource": {"name": "billing", "domainRef": "cp-domain-default"},
        },
    }
    own = plane(cloudCredentialsRef={"secretName": "mine", "cloudName": "west"})
    assert manifests.probe(project_manifests(order(), own), "billing") == {
        "kind": KORC_PROJECT,
        "metadata": {"name": "reporting-fa5e0ba7-project-project-probe", "namespace": "openstack", "labels": labels},
        "spec": {
            "managementPolicy": "unmanaged",
            "cloudCredentialsRef": {"secretName": "mine", "cloudName": "west"},
            "import": {"filter": {"name": "billing", "domainRef": "cp-domain-default"}},
        },
    }


def test_the_cluster_label_is_there_even_when_it_is_empty() -> None:
    assert ownership_labels(order())["c5c3.io/keystoneproject-cluster"] == ""
    assert ownership_labels(order(cluster="edge-1"))["c5c3.io/keystoneproject-cluster"] == "edge-1"


def test_workflow_id_is_readable_and_parses_back() -> None:
    assert order().workflow_id == "KeystoneProject:team-a/reporting"
    assert order(cluster="edge-1").workflow_id == "KeystoneProject:team-a/reporting@edge-1"
    for ref in (order("a.b"), order("a.b", cluster="edge.example.org")):
        assert OrderRef.parse(ref.workflow_id) == ref


@pytest.mark.parametrize("text", ["", "KeystoneProject", "KeystoneProject:team-a", "team-a/reporting", "K:/x", "K:x/"])
def test_invalid_workflow_id_is_refused_with_the_expected_format(text: str) -> None:
    with pytest.raises(ValueError, match=r"KIND:NAMESPACE/NAME\[@CLUSTER\]"):
        OrderRef.parse(text)


COMPOSED, DECOMPOSED = unicodedata.normalize("NFC", "glancé"), unicodedata.normalize("NFD", "glancé")


@pytest.mark.parametrize(
    ("name", "other"),
    [
        ("Service-Glance", "service-glance"),
        ("SERVICE-GLANCE", "service-glance"),
        (f"service-{COMPOSED}", "service-glance"),
        (f"service-{DECOMPOSED}", "service-glance"),
        (COMPOSED, DECOMPOSED),
        ("Ádmin", "admin"),
        ("ÀÉÎÕÜ", "aeiou"),
        ("ẞ", "ß"),
        ("\u212bngström", "angstrom"),  # the Ångström sign
        ("admın", "admin"),
        ("ſervice-glance", "service-glance"),
        ("ẛervice-glance", "service-glance"),
        ("ßervice-glance", "service-glance"),
        ("admin  ", "admin"),
    ],
)
def test_names_that_keystone_considers_equal_have_the_same_key(name: str, other: str) -> None:
    assert COMPOSED != DECOMPOSED
    assert keystone_name_key(name) == keystone_name_key(other)


@pytest.mark.parametrize(
    ("name", "other"),
    [
        ("straße", "strasse"),
        ("administrator", "admin"),
        ("service-glance2", "service-glance"),
        ("ø", "o"),
        ("a b", "ab"),
        (" admin", "admin"),
        ("admin\t", "admin"),
    ],
)
def test_names_that_keystone_distinguishes_have_different_keys(name: str, other: str) -> None:
    assert keystone_name_key(name) != keystone_name_key(other)


def test_claim_name_is_unique_per_keystone_identity() -> None:
    """Two orders claim the same Lease exactly if they would create the same row."""
    claim = claim_name("openstack/cp", "Project", "Default", "Billing")
    assert claim == claim_name("openstack/cp", "Project", "default", "bílling")
    others = {
        claim_name("openstack/cp2", "Project", "Default", "Billing"),
        claim_name("openstack/cp", "User", "Default", "Billing"),
        claim_name("openstack/cp", "Project", "Other", "Billing"),
        claim_name("openstack/cp", "Project", "Default", "Billing2"),
        claim_name("openstack/cp", "Project", "Def", "aultBilling"),
    }
    assert len(others | {claim}) == 6
    assert len(claim) <= 63
    assert claim == claim.lower()
