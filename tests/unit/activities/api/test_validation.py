"""The models repeat the rules of the CRDs, and return only valid values."""

import json
import re
from collections.abc import Iterator
from functools import cache
from typing import Any

import pytest

from activities.api.children.model import Child
from activities.api.kubernetes.kinds import SECRET
from activities.api.kubernetes.meta import Meta
from activities.api.orders.declaration import OrderKind
from activities.api.validation.objects import STATUS, well_formed_status
from activities.api.validation.order import ValidatedOrder, validate_order
from tests.support.admission.corpus import Case, all_cases, mutated
from tests.support.admission.definitions import definitions
from tests.support.admission.mutations import complete_orders, mutations, paths_in
from tests.support.registry import REGISTRY

KINDS = {kind.resource.plural: kind for kind in REGISTRY if kind.on_targets}
EACH_KIND = pytest.mark.parametrize("kind", KINDS.values(), ids=lambda kind: kind.name)
CREATED = [case for case in all_cases() if case.wave == "create" and case.plural in KINDS]


@pytest.mark.parametrize("case", CREATED, ids=lambda case: case.id)
def test_models_accept_and_reject_the_corpus_like_the_crds(case: Case) -> None:
    model = KINDS[case.plural].spec
    validated = validate_order(model, case.after(case.base), on_target=False, children=())
    # A name that is too long has a gate of its own.
    is_rejected = case.refused is not None and "at most 63 bytes" not in case.refused
    assert bool(validated.violations) == is_rejected, validated.violations
    model.model_validate(validated.body["spec"])


@cache
def schemas() -> dict[str, Any]:
    return {
        crd["spec"]["names"]["kind"]: crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"].get("properties")
        for crd in definitions()
    }


def described_paths(schema: Any, path: str) -> Iterator[str]:
    yield path
    for name, field in schema.get("items", schema).get("properties", {}).items():
        yield from described_paths(field, f"{path}.{name}")


def edited(kind: str, changes: dict[str, Any], children: tuple[Child, ...] = ()) -> ValidatedOrder:
    body = mutated(complete_orders(kind)[0], changes, ())
    return validate_order(REGISTRY[kind].spec, body, on_target=False, children=children)


@EACH_KIND
def test_every_field_of_the_crd_has_a_rule_and_is_compared_with_it(kind: OrderKind) -> None:
    paths = set()
    for order in complete_orders(kind.name):
        validated = validate_order(kind.spec, order, on_target=False)
        assert (validated.body["spec"], validated.violations) == (order["spec"], ())
        paths |= {re.sub(r"\.0|(?<=labels)\..*|(?<=annotations)\..*", "", path) for path in paths_in(order["spec"], "")}
    assert paths == set(described_paths(schemas()[kind.name]["spec"], ""))


def test_every_status_field_of_the_crds_has_a_shape() -> None:
    described = {name for kind in KINDS.values() for name in schemas()[kind.name]["status"]["properties"]}
    assert set(STATUS.fields) == described


@EACH_KIND
def test_any_spec_becomes_one_that_parses_and_an_invalid_one_retains_its_data(kind: OrderKind) -> None:
    for name, order in mutations(kind.name, seed=2, count=1):
        validated = validate_order(kind.spec, order, on_target=False, children=())
        spec = validated.body["spec"]
        kind.spec.model_validate(spec)
        assert len(validated.message) < 1000, name
        if validated.violations and "deletionPolicy" in kind.spec.rules.fields:
            assert spec["deletionPolicy"] == "Retain", name


@pytest.mark.parametrize(
    ("kind", "path", "value"),
    [
        ("MariaDBDatabase", "spec.databaseName", "marker\n"),
        ("MariaDBDatabase", "spec.databaseName", "marker٣"),
        ("MariaDBDatabase", "spec.databaseName", "marker" * 10**6),
        ("MariaDBDatabase", "spec.controlPlaneRef.namespace", "marker/secrets"),
        ("KeystoneUser", "spec.userName", "marker\ud800"),
        ("KeystoneUser", "spec.secret.labels", {"marker\n": "a"}),
        ("KeystoneRoleAssignment", "spec.role", ["marker"]),
        ("KeystoneRoleAssignment", "spec.group", {"name": "marker"}),
        ("KeystoneCatalogEntry", "spec.endpoints.0.url", "https://marker/?%(broken"),
        ("KeystoneProject", "spec.domainName", "marker"),
    ],
    ids=lambda value: ascii(value)[:40],
)
def test_invalid_value_is_removed_from_the_spec(kind: str, path: str, value: Any) -> None:
    validated = edited(kind, {path: value})
    assert validated.violations
    assert "marker" not in json.dumps(validated.body)
    assert validated.message.isascii()


def test_invalid_plane_namespace_does_not_fall_back_to_the_namespace_of_the_order() -> None:
    spec = edited("KeystoneUser", {"spec.controlPlaneRef.namespace": "A"}).body["spec"]
    assert spec["controlPlaneRef"] == {"name": ""}


def test_python_name_of_a_field_is_ignored_like_any_unknown_key() -> None:
    validated = edited(
        "MariaDBDatabase", {"spec.databaseName": None, "spec.database_name": "a'", "status.role_name": "a"}
    )
    assert ("database_name" in validated.body["spec"], validated.body["status"], validated.violations) == (
        False,
        {},
        (),
    )


@pytest.mark.parametrize(
    ("child", "reported", "is_valid"),
    [
        ("a-password-v2000000001", 0, True),
        ("a-password-v7", 0, False),
        ("a-source", 2 * 10**9, True),
        ("", 2 * 10**9, False),
    ],
)
def test_generation_of_an_older_crd_needs_children_that_have_reached_it(
    child: str, reported: int, is_valid: bool
) -> None:
    children = (Child(kind=SECRET, metadata=Meta(name=child)),) if child else ()
    changes = {"spec.passwordGeneration": 2 * 10**9, "status.passwordGeneration": reported}
    assert (not edited("KeystoneUser", changes, children).violations) == is_valid


def test_duration_of_an_older_crd_stays_valid_for_an_order_with_children() -> None:
    changes = {"spec.rotation": {"interval": "0s", "gracePeriod": "1000000h"}}
    assert edited("KeystoneApplicationCredential", changes).violations
    child = Child(kind=SECRET, metadata=Meta(name="a-source"))
    assert not edited("KeystoneApplicationCredential", changes, (child,)).violations


def test_malformed_status_field_is_dropped_and_the_others_stay() -> None:
    ready = {"type": "Ready", "status": "True"}
    status = {
        "conditions": [None, {"type": "A"}, ready, {**ready, "status": "False"}],
        "passwordGeneration": "1",
        "nextRotation": "9999-12-31T23:59:59Z",
        "lastRotation": "2026-02-30T00:00:00Z",
        "userID": "a",
    }
    assert well_formed_status(status) == {"conditions": [ready], "userID": "a"}
