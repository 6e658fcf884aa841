"""The values and the commands of docs/cobaltcore.md."""

import os
import shlex
import subprocess

import pytest
import yaml

from activities.api.children.naming import claim_name
from tests import ROOT
from tests.support.deploy.helm import DEPLOY, PRODUCT, named, notes, variables
from tests.support.pages import blocks

pytestmark = pytest.mark.timeout(2400)

PAGE = ROOT / "docs" / "cobaltcore.md"
KUBECTL = """#!/bin/sh
case "$*" in
    "get controlplanes.c5c3.io "*) cat planes ;;
    "-n "*" get leases -o name") cat "leases-$2" ;;
    *) echo "$*" ;;
esac
"""
"""A fake that reads planes and Leases from files, and prints every other command."""


def values_text():
    (block,) = blocks(PAGE, "yaml")
    return block.text


def commands(word):
    (text,) = [block.text for block in blocks(PAGE, "sh") if word in block.text]
    return text


def assert_backup_and_ports_are_on(rendered):
    assert variables(rendered["Deployment", "c5c3-orders"]).get("C5C3_BACKUP", "true") == "true"
    egress = rendered["NetworkPolicy", "c5c3-orders"]["spec"]["egress"]
    assert {8200, 5672, 15672, 5671, 15671} <= {port["port"] for rule in egress for port in rule["ports"]}


def test_install_command_keeps_backup_and_ports_on_and_renders_none_of_cobaltcores_objects(helm, tmp_path):
    (tmp_path / "values.yaml").write_text(values_text())
    words = shlex.split(commands("deploy/chart").partition("helm install")[2])
    assert "--take-ownership" not in words
    paths = {"deploy/chart": PRODUCT, "values.yaml": tmp_path / "values.yaml"}
    printed = helm.run("template", *(paths.get(word, word) for word in words))
    rendered = named([one for one in yaml.safe_load_all(printed) if one])

    assert_backup_and_ports_are_on(rendered)
    settings = variables(rendered["Deployment", "c5c3-orders"])
    assert settings["C5C3_SERVE_BESIDE_REFERENCE"] == "true"
    assert {kind for kind, _ in rendered}.isdisjoint({"CustomResourceDefinition", "Namespace", "ServiceAccount"})
    assert "WARNING" not in notes(helm, yaml.safe_load(values_text()), tmp_path / "chart")


def test_values_for_a_cluster_without_cobaltcore_keep_backup_and_ports_on(helm):
    values = yaml.safe_load(values_text())
    kept = {key: values[key] for key in ("image", "backup", "networkPolicy")}
    assert_backup_and_ports_are_on(named(helm.render(PRODUCT, kept)))


def test_way_back_deletes_our_policies_and_only_the_claims_of_every_plane(tmp_path):
    first, second = (claim_name(plane, "User", "Default", "shop") for plane in ("first/cp", "second/cp"))
    leases = {
        "first": [first, "c5c3.openstack.c5c3.io", "my-c5c3-claim-x", "c5c3-claim-x-0b1c2d3e-database-unrevoked"],
        "empty": [],
        "second": [second],
    }
    (tmp_path / "planes").write_text(" ".join(leases))
    for namespace, names in leases.items():
        (tmp_path / f"leases-{namespace}").write_text("".join(f"lease.coordination.k8s.io/{name}\n" for name in names))
    (tmp_path / "kubectl").write_text(KUBECTL)
    (tmp_path / "kubectl").chmod(0o755)
    environment = {"PATH": f"{tmp_path}{os.pathsep}{os.defpath}"}
    argv = ["bash", "-euo", "pipefail", "-c", commands("c5c3-claim-")]
    printed = subprocess.run(argv, cwd=tmp_path, env=environment, capture_output=True, text=True, check=True).stdout

    applied = [
        one for file in (DEPLOY / "crds").rglob("*.yaml") for one in yaml.load_all(file.read_text(), yaml.CSafeLoader)
    ]
    policies = sorted({one["metadata"]["name"] for one in applied if one["kind"].startswith("ValidatingAdmission")})
    assert printed.splitlines() == [
        f"delete validatingadmissionpolicybinding,validatingadmissionpolicy {' '.join(policies)} --ignore-not-found",
        f"-n first delete lease.coordination.k8s.io/{first}",
        f"-n second delete lease.coordination.k8s.io/{second}",
    ]
