"""Static checks of the YAML under deploy/: it parses, has descriptions and requests few rights."""

import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml

from activities.api.kubernetes.kinds import CONTROL_PLANE
from activities.clients.kube.cluster import Object
from deploy.local.parts.crds import load
from tests.support.admission.corpus import Case, all_cases
from tests.support.admission.definitions import DEPLOY, definitions
from tests.support.registry import REGISTRY

DEFINITIONS = {d["metadata"]["name"]: d for d in definitions()}
RIGHTS = [DEPLOY / "rbac" / f"{cluster}.yaml" for cluster in ("management", "target")]
# The API server's message for each kind of value rule.
WORDS = {
    "required": "Required value",
    "minLength": "at least",
    "maxLength": "Too long",
    "pattern": "should match",
    "enum": "Unsupported value",
    "minimum": "greater than or equal to",
}


def schemas(schema: Object, path: str = "") -> Iterator[tuple[str, Object]]:
    """Every schema in a schema with its dotted path; items as `[]`."""
    yield path, schema
    for name, child in schema.get("properties", {}).items():
        yield from schemas(child, f"{path}.{name}" if path else name)
    if "items" in schema:
        yield from schemas(schema["items"], f"{path}[]")


def root(definition: Object) -> Object:
    schema: Object = definition["spec"]["versions"][0]["schema"]["openAPIV3Schema"]
    return schema


@pytest.mark.parametrize("name", DEFINITIONS)
def test_every_field_is_described(name: str) -> None:
    # The API server forbids a description on metadata.
    silent = [
        p for p, s in schemas(root(DEFINITIONS[name])) if p != "metadata" and not s.get("description", "").strip()
    ]
    assert not silent


@pytest.mark.parametrize("name", DEFINITIONS)
def test_each_crd_has_one_served_version_with_a_status_subresource(name: str) -> None:
    definition = DEFINITIONS[name]
    assert definition["kind"] == "CustomResourceDefinition"
    assert name == f"{definition['spec']['names']['plural']}.{definition['spec']['group']}"
    (version,) = definition["spec"]["versions"]
    assert (version["name"], version["served"], version["storage"]) == ("v1alpha1", True, True)
    assert version["subresources"] == {"status": {}}
    assert "webhook" not in str(definition["spec"].get("conversion", ""))


def _cases(name: str) -> list[Case]:
    plural, group = name.split(".", 1)
    return [c for c in all_cases() if c.plural == plural and c.base["apiVersion"].startswith(f"{group}/")]


def _lists(field: str | None) -> str:
    return re.sub(r"\[\d+\]", "[]", field or "")


@pytest.mark.parametrize("name", [n for n in DEFINITIONS if not n.startswith("mariadbs.")])
def test_corpus_has_a_refusal_for_every_cel_rule(name: str) -> None:
    refusals = [c.refused for c in _cases(name) if c.refused]
    rules = {r["message"] for _, s in schemas(root(DEFINITIONS[name])) for r in s.get("x-kubernetes-validations", ())}
    unproven = [message for message in rules if not any(r in message for r in refusals)]
    assert not unproven


@pytest.mark.parametrize("name", [n for n in DEFINITIONS if n.startswith(("keystone", "mariadbdatabases."))])
def test_corpus_has_a_refusal_for_every_schema_constraint_of_a_spec(name: str) -> None:
    refused = {
        (_lists(c.field), word) for c in _cases(name) for word in WORDS.values() if c.refused and word in c.refused
    }
    unproven = []
    for path, schema in schemas(root(DEFINITIONS[name])):
        if not path.startswith("spec"):
            continue
        unproven += [
            (path, rule)
            for rule in schema
            if rule in WORDS and rule != "required" and (path, WORDS[rule]) not in refused
        ]
        wanted = [f"{path}.{child}" for child in schema.get("required", ())]
        unproven += [(child, "required") for child in wanted if (child, WORDS["required"]) not in refused]
    assert not unproven


def _rules(file: Path) -> Iterator[tuple[str, dict[str, list[str]]]]:
    for document in load(file):
        for rule in document.get("rules", ()):
            yield f"{document['kind']}/{document['metadata']['name']}", rule


@pytest.mark.parametrize("file", sorted(DEPLOY.glob("rbac/*.yaml")), ids=lambda f: f.name)
def test_no_right_is_a_wildcard(file: Path) -> None:
    rules = list(_rules(file))
    assert rules
    for where, rule in rules:
        assert rule["apiGroups"], where
        assert rule["resources"], where
        assert rule["verbs"], where
        assert not any("*" in value for values in rule.values() for value in values), where


@pytest.mark.parametrize("file", RIGHTS, ids=lambda f: f.name)
def test_only_the_role_that_serves_orders_may_access_secrets(file: Path) -> None:
    """Passwords and credentials are delivered wherever an order lives."""
    touching = {
        (document["kind"], document["metadata"]["name"], tuple(rule["resources"]))
        for document in load(file)
        for rule in document.get("rules", ())
        if "secrets" in rule["resources"]
    }
    role = {"management.yaml": "c5c3-orders", "target.yaml": "c5c3-operator"}[file.name]
    assert touching == {("ClusterRole", role, ("secrets",))}


@pytest.mark.parametrize("file", RIGHTS, ids=lambda f: f.name)
def test_every_rbac_rule_has_a_comment(file: Path) -> None:
    lines = file.read_text().splitlines()
    bare = [
        n + 1
        for n, line in enumerate(lines)
        if line.startswith("  - apiGroups:") and not lines[n - 1].startswith("  #")
    ]
    assert not bare


@pytest.mark.parametrize("file", RIGHTS, ids=lambda f: f.name)
def test_every_binding_refers_to_a_role_and_an_account_in_the_same_file(file: Path) -> None:
    made: set[tuple[Any, ...]] = {
        (d["kind"], d["metadata"]["name"], d["metadata"].get("namespace")) for d in load(file)
    }
    bindings = [d for d in load(file) if d["kind"].endswith("Binding")]
    assert bindings
    for binding in bindings:
        role = binding["roleRef"]
        assert (role["kind"], role["name"], binding["metadata"].get("namespace")) in made
        for subject in binding["subjects"]:
            assert (subject["kind"], subject["name"], subject["namespace"]) in made


def test_no_manifest_contains_a_local_path() -> None:
    for file in DEPLOY.rglob("*.yaml"):
        assert not re.search(r"/(work|root|home|tmp)/", file.read_text()), file


def test_crds_of_all_orders_and_of_their_children_are_protected_from_deletion() -> None:
    policy, *_ = load(DEPLOY / "chart" / "files" / "plane-namespaces.yaml")
    (condition,) = policy["spec"]["matchConditions"]
    children = {each.resource for kind in REGISTRY for each in kind.children if each.resource.group}
    kinds = {*REGISTRY.resources.values(), *children, CONTROL_PLANE}
    names = yaml.safe_load(condition["expression"].partition(" in ")[2])
    assert set(names) == {f"{kind.plural}.{kind.group}" for kind in kinds}
    assert "resourceNames" not in str(policy), "they do not match the deletion of a collection"


def test_hook_warning_covers_every_kind_that_has_a_teardown_and_never_denies() -> None:
    policy, binding = load(DEPLOY / "crds" / "hooks-policy.yaml")
    (rule,) = policy["spec"]["matchConstraints"]["resourceRules"]
    assert set(rule["resources"]) == {kind.resource.plural for kind in REGISTRY if kind.removal}
    assert binding["spec"]["validationActions"] == ["Warn"]


def test_deletion_protection_covers_every_kind_that_has_a_teardown() -> None:
    policy, _ = load(DEPLOY / "crds" / "deletion-protection-policy.yaml")
    (rule,) = policy["spec"]["matchConstraints"]["resourceRules"]
    assert set(rule["resources"]) == {kind.resource.plural for kind in REGISTRY if kind.removal}


def test_no_policy_rejects_updates_in_a_force_deleted_namespace() -> None:
    """An API server ignores a missing namespace only if it first reads the namespace for a selector."""
    for file in DEPLOY.glob("crds/*-policy.yaml"):
        policy, _ = load(file)
        assert policy["spec"]["failurePolicy"] == "Ignore", file
        assert policy["spec"]["matchConstraints"]["namespaceSelector"], file
