"""The settings that replace the stack's K-ORC."""

import sys

import pytest
import yaml

from deploy.local import stack
from deploy.local.part import PartError, Stack
from deploy.local.parts.crds import with_crds_of
from deploy.local.parts.operators import Korc
from deploy.local.parts.standins import RoleAssignments
from deploy.local.provide.given_korc import GROUP, given_korc


def crd(kind, origin, group=GROUP):
    return {"kind": "CustomResourceDefinition", "origin": origin, "spec": {"group": group, "names": {"kind": kind}}}


@pytest.fixture
def manifest(tmp_path, monkeypatch):
    monkeypatch.setenv("C5C3_STACK_KORC", sys.executable)
    monkeypatch.setenv("C5C3_STACK_KORC_CRDS", str(tmp_path))
    return tmp_path / "install.yaml"


@pytest.mark.parametrize("kinds", [["Server", "User"], ["Server", "User", "RoleAssignment"]], ids=str)
def test_given_korc_replaces_the_pinned_one_and_the_stand_in_only_fills_its_gap(manifest, kinds, tmp_path):
    given = [crd(kind, "given") for kind in kinds]
    manifest.write_text(yaml.safe_dump_all([{"kind": "Deployment"}, None, *given]))
    foreign, stand_in = crd("User", "pinned", "rabbitmq.com"), crd("RoleAssignment", "stand-in")

    kept = [foreign] if "RoleAssignment" in kinds else [foreign, stand_in]
    assert with_crds_of(given_korc(), [crd("User", "pinned"), foreign, stand_in]) == [*kept, *given]
    here = Stack("x", tmp_path, tmp_path, {"korc": 1, "standin-service": 2})
    assert bool(RoleAssignments().why_skipped(here)) == ("RoleAssignment" in kinds)
    assert Korc().process(here).argv[0] == sys.executable


@pytest.mark.parametrize("name", ["orc-manager-role", "orc-metrics-reader"])
def test_given_korc_gets_the_rules_of_its_managers_role(manifest, name):
    role = {"kind": "ClusterRole", "metadata": {"name": name}, "rules": [{"verbs": ["get"]}]}
    manifest.write_text(yaml.safe_dump_all([crd("User", "given"), role]))
    assert given_korc().rules == (role["rules"] if name == "orc-manager-role" else None)


async def test_instance_keeps_its_korc_without_the_settings_until_it_is_forgotten(manifest, tmp_path, monkeypatch):
    manifest.write_text(yaml.safe_dump(crd("RoleAssignment", "given")))
    program = tmp_path / "manager"
    program.touch(0o755)
    monkeypatch.setenv("C5C3_STACK_KORC", str(program))
    monkeypatch.setenv("C5C3_STACK_HOME", str(tmp_path))
    await stack.up("mine", parts=())
    monkeypatch.delenv("C5C3_STACK_KORC")
    monkeypatch.delenv("C5C3_STACK_KORC_CRDS")

    here = await stack.up("mine", parts=())
    assert Korc().process(here).argv[0] == str(program)
    assert RoleAssignments().why_skipped(here)
    assert given_korc(stack.open_stack("other")) is None

    program.unlink()
    with pytest.raises(PartError, match=r"uses a custom K-ORC.*--forget INSTANCE=mine"):
        await stack.up("mine", parts=())
    await stack.down("mine", forget=True)
    assert given_korc(stack.open_stack("mine")) is None


@pytest.mark.parametrize(
    ("settings", "text", "cause"),
    [
        ({"KORC": ""}, "", "set both"),
        ({"KORC_CRDS": ""}, "", "set both"),
        ({"KORC": "."}, "", "not an executable file"),
        ({"KORC_CRDS": "absent.yaml"}, "", "cannot be read"),
        ({}, "{{", "cannot be read"),
        ({}, "Not Found", "contains no K-ORC CRDs"),
    ],
)
def test_unusable_setting_is_refused_with_its_cause(manifest, monkeypatch, settings, text, cause):
    manifest.write_text(text)
    for name, value in settings.items():
        monkeypatch.setenv(f"C5C3_STACK_{name}", value)
    with pytest.raises(PartError, match=cause):
        given_korc()
