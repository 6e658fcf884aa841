"""The doctor's warning about a ControlPlane's misspelt fields, which the API server accepts."""

import pytest
import yaml

from deploy.local.parts.crds import load
from tests import ROOT
from tests.support.pages import blocks
from worker.cli.doctor import assignments

(EXAMPLE, *_) = blocks(ROOT / "docs" / "kinds" / "controlplane.md", "yaml")


@pytest.mark.parametrize(
    ("right", "wrong", "parent"),
    [
        ("adminCredential", "admin_credential", "spec.korc"),
        ("namespaceAssignments", "namespaceAssignment", "spec"),
        ("caBundleSecretRef", "caBundleRef", "spec.services.keystone.external"),
        ("passwordSecretRef", "passwordSecret", "spec.korc.adminCredential"),
        ("domainName", "domainname", "spec.korc.adminCredential"),
    ],
)
def test_a_misspelt_field_is_reported_with_the_right_name(right, wrong, parent):
    (check,) = assignments.check_spelling(yaml.safe_load(EXAMPLE.text.replace(right, wrong)))
    assert check.text == f"my-cloud/mine: the field {parent}.{wrong} is unknown, and has no effect"
    assert check.remedy == f"did you mean {right}?"


def test_no_field_of_the_crd_counts_as_misspelt():
    """The models lack some fields of the CRD. Each is tried alone, because a field that is set is never suggested."""
    (crd,) = load(ROOT / "deploy" / "crds" / "upstream" / "controlplanes.yaml")

    def specs(schema):
        if "items" in schema:
            return [[item] for item in specs(schema["items"])]
        if "properties" not in schema:
            return [{"string": "a", "boolean": True, "integer": 1}.get(schema.get("type"), {})]
        required = {name: "a" for name in ("namespace", "name") if name in schema.get("required", ())}
        return [{**required, name: value} for name, inner in schema["properties"].items() for value in specs(inner)]

    tried = specs(crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"])
    assert len(tried) > 50
    for spec in tried:
        keystone = spec.setdefault("services", {}).setdefault("keystone", {})
        keystone["mode"] = "External"
        assert assignments.check_spelling({"metadata": {"namespace": "my-cloud", "name": "mine"}, "spec": spec}) == []
