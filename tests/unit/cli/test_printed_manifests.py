"""What `install` and `new team` print."""

from __future__ import annotations

import pytest
import yaml
from click.testing import CliRunner

from deploy.local.parts.crds import load
from tests import ROOT
from tests.support.deploy.helm import PRODUCT
from worker.cli.__main__ import main
from worker.cli.manifests import printing

TEAM = "new team books --plane my-cloud/mine"
(PLANES,) = load(ROOT / "deploy/crds/upstream/controlplanes.yaml")


@pytest.fixture(autouse=True)
def cluster(monkeypatch):
    """The cluster's objects by name."""
    objects = {"books": {}}
    monkeypatch.setattr(printing, "read", lambda kind, namespace, name, *_: objects.get(name))
    return objects


def printed(words):
    result = CliRunner().invoke(main, words)
    assert result.exit_code == 0, result.output
    return by_name(yaml.safe_load_all(result.stdout)), result.stderr


def by_name(objects):
    return {f"{each['kind']}/{each['metadata']['name']}": each for each in objects}


def content(manifest):
    return manifest["metadata"].get("namespace"), {key: value for key, value in manifest.items() if key != "metadata"}


def test_install_prints_the_charts_definitions_rights_and_policies(helm):
    objects, warnings = printed("install --serve my-cloud,other --serve my-cloud")
    chart = by_name(
        helm.render(
            PRODUCT, {"image": {"repository": "example/c5c3-orders"}, "planes": {"serve": ["my-cloud", "other"]}}
        )
    )

    of_pods = {"Deployment", "Job", "NetworkPolicy", "PodDisruptionBudget", "Service"}
    assert {name.partition("/")[0] for name in chart.keys() - objects.keys()} <= of_pods
    assert objects.keys() - chart.keys() == {f"Namespace/{name}" for name in ("c5c3-system", "my-cloud", "other")}
    for name in objects.keys() & chart.keys():
        assert content(objects[name]) == content(chart[name]), name
    assert warnings == ""


def test_install_leaves_out_a_definition_of_planes_only_if_the_cluster_has_a_foreign_one(cluster):
    name = "CustomResourceDefinition/controlplanes.c5c3.io"
    cluster["controlplanes.c5c3.io"] = PLANES
    assert name in printed("install --serve my-cloud")[0]

    schema = {"openAPIV3Schema": {"description": "ControlPlane is the Schema for the controlplanes API."}}
    cluster["controlplanes.c5c3.io"] = {"spec": {"versions": [{"schema": schema}]}}
    objects, warnings = printed("install --serve my-cloud")
    assert (name in objects, "CobaltCore's definition" in warnings) == (False, True)


def test_install_puts_the_products_objects_into_the_given_namespace():
    objects, _ = printed("install --serve my-cloud --operator-namespace orders")
    assert "Namespace/orders" in objects
    assert "c5c3-system" not in str([each for name, each in objects.items() if "Definition" not in name])


def test_team_has_a_retained_project_a_user_with_its_role_and_a_credential():
    objects, warnings = printed(TEAM)
    assert list(objects) == [
        "KeystoneProject/books",
        "KeystoneUser/books-owner",
        "KeystoneRoleAssignment/books-owner-member",
        "KeystoneApplicationCredential/books",
    ]
    assert objects["KeystoneProject/books"]["spec"]["deletionPolicy"] == "Retain"
    assert ({each["metadata"]["namespace"] for each in objects.values()}, warnings) == ({"books"}, "")


def test_team_on_an_existing_project_keeps_keystones_names_and_gives_groups_the_roles():
    more = "--existing --project 'No' --project-domain 1e3 --role _member_,Reader --group 'Web Devs@corp'"
    objects, _ = printed(f"{TEAM} {more}")
    plane = {"controlPlaneRef": {"name": "mine", "namespace": "my-cloud"}}
    assert objects["KeystoneProject/books"]["spec"] == {
        **plane,
        "projectName": "No",
        "existing": True,
        "domainName": "1e3",
    }
    assert objects["KeystoneRoleAssignment/books-web-devs-corp-member"]["spec"] == {
        **plane,
        "group": {"name": "Web Devs", "domainName": "corp"},
        "projectRef": {"name": "books"},
        "role": "_member_",
    }
    assert objects["KeystoneRoleAssignment/books-owner-reader"]["spec"]["role"] == "Reader"


@pytest.mark.parametrize(
    ("words", "option"),
    [
        ("install", "--serve"),
        ("new team books", "--plane"),
        ("new team books --plane mine", "NAMESPACE/NAME"),
        (f"{TEAM} -n shop", "--with-namespace"),
        (f"{TEAM} --project-domain corp", "--existing"),
        (f"{TEAM} --existing --description x", "--description"),
        (f"{TEAM} --project {'p' * 65}", "--project"),
        (f"{TEAM} --role a_b --role a.b", "--role"),
        (f"new team {'b' * 55} --plane my-cloud/mine", "shorter NAME"),
    ],
)
def test_missing_or_wrong_option_is_named(words, option):
    assert option in CliRunner().invoke(main, words).stderr
