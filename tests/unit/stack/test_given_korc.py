"""The settings that replace the stack's K-ORC."""

from __future__ import annotations

import sys

import pytest
import yaml

from deploy.local.part import PartError, Stack
from deploy.local.parts import is_left_out, registry
from deploy.local.parts.crds import with_crds_of
from deploy.local.parts.operators import Korc
from deploy.local.provide.given_korc import GROUP, given_korc


def crd(kind, origin, group=GROUP):
    return {"kind": "CustomResourceDefinition", "origin": origin, "spec": {"group": group, "names": {"kind": kind}}}


@pytest.fixture
def manifest(tmp_path, monkeypatch):
    monkeypatch.setenv("C5C3_STACK_KORC", sys.executable)
    monkeypatch.setenv("C5C3_STACK_KORC_CRDS", str(tmp_path))
    registry.cache_clear()
    yield tmp_path / "install.yaml"
    registry.cache_clear()


@pytest.mark.parametrize("kinds", [["Server", "User"], ["Server", "User", "RoleAssignment"]], ids=str)
def test_given_korc_replaces_the_pinned_one_and_the_stand_in_only_fills_its_gap(manifest, kinds, tmp_path):
    given = [crd(kind, "given") for kind in kinds]
    manifest.write_text(yaml.safe_dump_all([{"kind": "Deployment"}, None, *given]))
    foreign, stand_in = crd("User", "pinned", "rabbitmq.com"), crd("RoleAssignment", "stand-in")

    kept = [foreign] if "RoleAssignment" in kinds else [foreign, stand_in]
    assert with_crds_of(given_korc(), [crd("User", "pinned"), foreign, stand_in]) == [*kept, *given]
    assert is_left_out("standin-roleassignment") == ("RoleAssignment" in kinds)
    assert Korc().process(Stack("x", tmp_path, tmp_path, {"korc": 1, "standin-service": 2})).argv[0] == sys.executable


@pytest.mark.parametrize(
    ("settings", "text", "cause"),
    [
        ({"KORC": ""}, "", "set both"),
        ({"KORC_CRDS": ""}, "", "set both"),
        ({"KORC": "."}, "", "no executable file"),
        ({"KORC_CRDS": "absent.yaml"}, "", "cannot be read"),
        ({}, "{{", "cannot be read"),
        ({}, "Not Found", "has no CRD of K-ORC"),
    ],
)
def test_unusable_setting_is_refused_with_its_cause(manifest, monkeypatch, settings, text, cause):
    manifest.write_text(text)
    for name, value in settings.items():
        monkeypatch.setenv(f"C5C3_STACK_{name}", value)
    with pytest.raises(PartError, match=cause):
        registry()
