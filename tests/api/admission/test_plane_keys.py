"""The API server rejects an unknown key in the parts of a ControlPlane that grant access, unless it is stored."""

import time
import uuid
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from tests.api.admission.api import Answer, Api, Object, plural_path
from tests.support.admission.definitions import policies

POLICY = "controlplanes.c5c3.io"
ADMISSION = "/apis/admissionregistration.k8s.io/v1"
PROJECT = {"name": "shop", "domainName": "corp", "id": "0123456789abcdef0123456789abcdef"}
FULL_ENTRY = {
    "targetClusterRef": {"name": "edge-1"},
    "allowedRoles": ["member", "reader"],
    "allowedGroups": [{"name": "devs"}, {"name": "ops", "domainName": "corp"}],
    "allowedProjects": [PROJECT],
    "allowCatalogEntries": True,
    "retainProjects": True,
    "quotas": {"compute": {"cores": 1}, "volume": {"volumes": 1}, "network": {"router": 1}},
    "projectQuotas": {"shop": {"compute": {"cores": 2}}, "lab": {}},
}


def entry(**keys: object) -> Object:
    return {"namespaceAssignments": [{"namespace": "team-a"}, {"namespace": "team-b", **keys}]}


MISTAKES = {
    "clusterRef": entry(clusterRef={"name": "edge-1"}),
    "retainProject": entry(retainProject=True),
    "allowed_roles": entry(allowed_roles="member"),
    "kind": entry(targetClusterRef={"name": "edge-1", "kind": "Cluster"}),
    "domain": entry(allowedGroups=[{"name": "devs"}, {"name": "ops", "domain": "corp"}]),
    "roles": entry(allowedProjects=[{**PROJECT, "roles": ["reader"]}]),
    "nova": entry(quotas={"nova": {"cores": 1}}),
    "cores": entry(projectQuotas={"lab": {}, "shop": {"cores": 1}}),
    "cinder": {"quotaEndpoints": {"cinder": "https://cinder.example.org"}},
    "allowedNamespace": {"korc": {"serviceRegistrations": {"allowedNamespace": ["team-a"]}}},
}


class Plane:
    def __init__(self, api: Api, namespace: str) -> None:
        self.api = api
        self.name = f"keys-{uuid.uuid4().hex[:8]}"
        self.collection = plural_path("c5c3.io/v1alpha1", "controlplanes", namespace)

    def create(self, spec: Object, **query: str) -> Answer:
        spec = {"openStackRelease": "2025.2", "infrastructure": {}, **spec}
        body = {"apiVersion": "c5c3.io/v1alpha1", "kind": "ControlPlane", "metadata": {"name": self.name}, "spec": spec}
        return self.api.request("POST", self.collection, body, **query)

    def refusal(self, body: Object, sub: str = "") -> str:
        path = f"{self.collection}/{self.name}{sub}"
        answer = self.api.request("PATCH", path, body, content="application/merge-patch+json")
        return "" if answer.ok else answer.message

    @contextmanager
    def without_policy(self) -> Iterator[None]:
        def wait_until(is_accepted: bool) -> None:
            deadline = time.monotonic() + 60
            while Plane(self.api, "default").create(MISTAKES["clusterRef"], dryRun="All").ok != is_accepted:
                assert time.monotonic() < deadline
                time.sleep(0.1)

        self.api.request("DELETE", f"{ADMISSION}/validatingadmissionpolicybindings/{POLICY}")
        try:
            wait_until(True)
            yield
        finally:
            self.api.guard([each for each in policies() if each["metadata"]["name"] == POLICY])
            wait_until(False)


@pytest.fixture
def plane(api: Api, namespace: str) -> Iterator[Plane]:
    plane = Plane(api, namespace)
    yield plane
    api.request("DELETE", f"{plane.collection}/{plane.name}")


@pytest.mark.parametrize("key", MISTAKES)
def test_unknown_key_is_rejected_by_name_with_any_field_validation(plane: Plane, key: str) -> None:
    for validation in ("Strict", "Warn", "Ignore"):
        assert f"unknown keys [{key}]" in plane.create(MISTAKES[key], fieldValidation=validation).message.replace(
            '"', ""
        )
    assert plane.create({}).ok
    assert key in plane.refusal({"spec": MISTAKES[key]})


def test_empty_target_cluster_does_not_assign_the_management_cluster(plane: Plane) -> None:
    assert "has an empty targetClusterRef" in plane.create(entry(targetClusterRef=None)).message


def test_stored_keys_block_only_a_change_of_their_own_entry(plane: Plane) -> None:
    entries = [
        {**spec["namespaceAssignments"][1], "namespace": f"team-{number}"}
        for number, spec in enumerate(MISTAKES.values())
        if "namespaceAssignments" in spec
    ]
    with plane.without_policy():
        assert plane.create({"namespaceAssignments": entries, **MISTAKES["cinder"], **MISTAKES["allowedNamespace"]}).ok

    def assigning(*listed: Object) -> str:
        return plane.refusal({"spec": {"namespaceAssignments": list(listed)}})

    assert plane.refusal({"metadata": {"finalizers": ["example.org/hold"]}}) == ""
    assert plane.refusal({"metadata": {"finalizers": None}}) == ""
    assert plane.refusal({"status": {"conditions": []}}, "/status") == ""
    assert plane.refusal({"spec": {"quotaEndpoints": {"compute": "https://nova.example.org"}}}) == ""
    assert plane.refusal({"spec": {"korc": {"serviceRegistrations": {"allowedNamespaces": ["team-b"]}}}}) == ""
    assert assigning({"namespace": "first"}, *reversed(entries)) == ""

    for changed in entries:
        assert "unknown keys" in assigning({**changed, "allowedRoles": ["admin"]})
    assert "cinder" in plane.refusal({"spec": {"quotaEndpoints": {"cinder": "https://other.example.org"}}})
    assert assigning({"namespace": "team-0", "targetClusterRef": {"name": "edge-1"}}, *entries[1:]) == ""


def test_longest_list_stays_within_the_cost_limits(plane: Plane) -> None:
    entries = [{"namespace": f"team-{number}", **FULL_ENTRY} for number in range(2000)]
    created = plane.create({"namespaceAssignments": entries})
    assert created.ok, created.message
    entries[-1]["retainProject"] = True
    assert "retainProject" in plane.refusal({"spec": {"namespaceAssignments": entries}})


def test_namespace_can_be_added_to_the_longest_list_of_stored_mistakes(plane: Plane) -> None:
    entries = [{"namespace": f"team-{number}", **FULL_ENTRY, "owner": "ann"} for number in range(1999)]
    with plane.without_policy():
        assert plane.create({"namespaceAssignments": entries}).ok
    assert plane.refusal({"spec": {"namespaceAssignments": [{"namespace": "new"}, *entries]}}) == ""
