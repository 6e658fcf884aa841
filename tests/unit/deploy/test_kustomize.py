"""Compares the Kustomize component with the registry, and builds overlays with it."""

import shutil
import subprocess

import pytest
import yaml

from activities.api.orders.references import name_at
from deploy.local import kube
from tests import ROOT
from tests.support.deploy import recipes
from tests.support.registry import REGISTRY

COMPONENT = ROOT / "deploy" / "kustomize"
BY_NAME = [reference for kind in REGISTRY for reference in kind.references if not reference.target_fields]


def path_of(reference):
    (field,) = reference.fields
    return ["spec", *field.split("."), *(["name"] if field.endswith("Ref") else [])]


def test_component_lists_exactly_the_references_in_the_registry():
    listed = {
        (source["group"], source["kind"], source["path"], target["group"], target["kind"])
        for target in yaml.safe_load((COMPONENT / "name-references.yaml").read_text())["nameReference"]
        for source in target["fieldSpecs"]
    }
    assert listed == {
        (each.source.group, each.source.kind, "/".join(path_of(each)), each.target.group, each.target.kind)
        for each in BY_NAME
    }


def orders_named(name):
    """Returns an order of each kind, with all of its references."""
    orders = {}
    for kind in REGISTRY:
        metadata = {"name": name, "namespace": "team-ext"}
        orders[kind.name] = {"apiVersion": kind.resource.api_version, "kind": kind.name, "metadata": metadata}
    for reference in BY_NAME:
        *parents, last = path_of(reference)
        value = orders[reference.source.kind]
        for parent in parents:
            value = value.setdefault(parent, {})
        value[last] = name
    return list(orders.values())


@pytest.mark.parametrize(
    ("renaming", "staging"), [("nameSuffix: -staging", "kiln-staging"), ("namePrefix: staging-", "staging-kiln")]
)
@pytest.mark.parametrize(("folder", "other"), [("base", "kiln"), ("production", "kiln-production")])
def test_copies_built_together_refer_to_their_own_orders_and_secrets(tmp_path, renaming, staging, folder, other):
    files = {name: text.replace("nameSuffix: -staging", renaming) for name, text in recipes.kustomize_files().items()}
    files["base/orders.yaml"] = yaml.safe_dump_all(orders_named("kiln"))
    files["kustomization.yaml"] = f"resources: [staging, {folder}]"
    recipes.save(tmp_path, files)
    shutil.copytree(COMPONENT, tmp_path / "c5c3-orders")

    output = subprocess.check_output([kube.tool("kubectl"), "kustomize", tmp_path])
    specs = {(each["kind"], each["metadata"]["name"]): each.get("spec") for each in yaml.safe_load_all(output)}
    for name in (staging, other):
        for reference in BY_NAME:
            assert name_at(specs[reference.source.kind, name], *reference.fields) == name
        pod = specs["Deployment", name]["template"]["spec"]
        assert pod["volumes"][0]["secret"]["secretName"] == f"{name}-credentials"
        assert pod["containers"][0]["envFrom"][0]["secretRef"]["name"] == f"{name}-credentials"
