"""What `kubectl get` shows of each kind: the API server's own Table, against the columns of CobaltCore."""

from collections.abc import Iterator
from contextlib import contextmanager
from unittest.mock import ANY

import pytest

from tests.api.admission.api import TABLE, Api, Object, plural_path
from tests.support.admission.definitions import DEPLOY, definitions

CONDITION = {"status": "True", "reason": "AllReady", "message": "", "lastTransitionTime": "2026-01-01T00:00:00Z"}
READY = {"type": "Ready", **CONDITION}
PLANE = {"name": "cp", "namespace": "openstack"}
REFS = {"controlPlaneRef": PLANE, "userRef": {"name": "reader"}, "projectRef": {"name": "reporting"}}

# kind: columns after Name, a spec, a status with everything in it, and the row that is then shown (all but Age).
EXPECTED: dict[str, tuple[list[tuple[str, str]], Object, Object, list[object]]] = {
    "KeystoneProject": (
        [("Ready", "string"), ("ControlPlane", "string"), ("Project", "string"), ("Age", "date")],
        {"controlPlaneRef": PLANE},
        {"conditions": [READY], "projectName": "Reporting", "projectID": "4711"},
        ["True", "cp", "Reporting", "4711"],
    ),
    "KeystoneService": (
        [("Ready", "string"), ("ControlPlane", "string"), ("Type", "string"), ("Age", "date")],
        {"controlPlaneRef": PLANE, "catalog": {"serviceType": "image"}},
        {"conditions": [READY], "catalog": {"serviceID": "a"}},
        ["True", "cp", "image"],
    ),
    "MariaDBDatabase": (
        [
            ("Ready", "string"),
            ("ControlPlane", "string"),
            ("Database", "string"),
            ("Refreshed", "date"),
            ("Age", "date"),
        ],
        {"controlPlaneRef": PLANE},
        {"conditions": [READY], "databaseName": "reports", "credentialsRefreshedAt": "2026-02-01T00:00:00Z"},
        ["True", "cp", "reports", ANY],  # how long ago
    ),
    "KeystoneUser": (
        [
            ("Ready", "string"),
            ("ControlPlane", "string"),
            ("Generation", "integer"),
            ("NextRotation", "string"),
            ("Age", "date"),
        ],
        {"controlPlaneRef": PLANE},
        {"conditions": [READY], "passwordGeneration": 3, "nextPasswordRotation": "2026-02-01T00:00:00Z"},
        ["True", "cp", 3, "2026-02-01T00:00:00Z"],
    ),
    "KeystoneRoleAssignment": (
        [
            ("Ready", "string"),
            ("ControlPlane", "string"),
            ("User", "string"),
            ("Project", "string"),
            ("Role", "string"),
            ("Group", "string"),
            ("Person", "string"),
            ("Age", "date"),
        ],
        {**REFS, "role": "member"},
        {"conditions": [READY]},
        ["True", "cp", "reader", "reporting", "member", None, None],
    ),
    "KeystoneApplicationCredential": (
        [
            ("Ready", "string"),
            ("ControlPlane", "string"),
            ("User", "string"),
            ("Project", "string"),
            ("Generation", "integer"),
            ("NextRotation", "string"),
            ("Age", "date"),
        ],
        REFS,
        {"conditions": [READY], "credentialGeneration": 3, "nextRotation": "2026-02-01T00:00:00Z"},
        ["True", "cp", "reader", "reporting", 3, "2026-02-01T00:00:00Z"],
    ),
    "KeystoneCatalogEntry": (
        [("Ready", "string"), ("ControlPlane", "string"), ("Type", "string"), ("Age", "date")],
        {"controlPlaneRef": PLANE, "serviceType": "dns"},
        {"conditions": [READY]},
        ["True", "cp", "dns"],
    ),
    "RabbitMQVhost": (
        [
            ("Ready", "string"),
            ("ControlPlane", "string"),
            ("Vhost", "string"),
            ("Generation", "integer"),
            ("NextRotation", "string"),
            ("Age", "date"),
        ],
        {"controlPlaneRef": PLANE},
        {"conditions": [READY], "vhost": "jobs-0a", "passwordGeneration": 3, "nextRotation": "2026-02-01T00:00:00Z"},
        ["True", "cp", "jobs-0a", 3, "2026-02-01T00:00:00Z"],
    ),
    "CredentialRotation": (
        [("Target", "string"), ("Ready", "string"), ("Age", "date")],
        {"target": "adminApplicationCredential"},
        {"conditions": [READY]},
        ["adminApplicationCredential", "True"],
    ),
    "ControlPlane": (
        [("Ready", "string"), ("Release", "string"), ("Age", "date")],
        {"openStackRelease": "2025.2", "infrastructure": {}},
        {"conditions": [READY]},
        ["True", "2025.2"],
    ),
}
SHORT_NAMES = {
    "KeystoneService": "kssvc",
    "KeystoneProject": "ksproj",
    "KeystoneUser": "ksuser",
    "KeystoneRoleAssignment": "ksrole",
    "KeystoneApplicationCredential": "ksappcred",
    "MariaDBDatabase": "mdbdb",
    "KeystoneCatalogEntry": "kscatalog",
    "RabbitMQVhost": "rmqvhost",
}
OURS = [d for d in definitions() if d["spec"]["group"] == "c5c3.io"]


def test_every_crd_has_an_entry_in_the_table_of_expected_columns() -> None:
    assert {d["spec"]["names"]["kind"] for d in OURS} == set(EXPECTED)
    assert len(OURS) + 5 == len(list(DEPLOY.glob("crds/**/*.yaml"))), "five files have a policy instead"


@contextmanager
def stored(api: Api, namespace: str, kind: str) -> Iterator[str]:
    """Stores an object called `shown` and yields the path of its collection."""
    (plural,) = (d["spec"]["names"]["plural"] for d in OURS if d["spec"]["names"]["kind"] == kind)
    path = plural_path("c5c3.io/v1alpha1", plural, namespace)
    order = {"apiVersion": "c5c3.io/v1alpha1", "kind": kind, "metadata": {"name": "shown"}, "spec": EXPECTED[kind][1]}
    made = api.request("POST", path, order)
    assert made.ok, made.message
    try:
        yield path
    finally:
        api.request("DELETE", f"{path}/shown")


def cells(api: Api, path: str, status: Object) -> Object:
    """The row of `kubectl get -o wide` for this status, by column."""
    patched = api.request("PATCH", f"{path}/shown/status", {"status": status}, content="application/merge-patch+json")
    assert patched.ok, patched.message
    table = api.request("GET", f"{path}/shown", accept=TABLE).body
    return {c["name"]: cell for c, cell in zip(table["columnDefinitions"], table["rows"][0]["cells"], strict=True)}


@pytest.mark.row("P12", "U30", "R23", "AC29", "CE21", "Q27", "CR19")
@pytest.mark.parametrize("kind", EXPECTED)
def test_kubectl_get_shows_the_expected_columns_and_cells(api: Api, namespace: str, kind: str) -> None:
    columns, _, status, row = EXPECTED[kind]
    with stored(api, namespace, kind) as path:
        table = api.request("GET", f"{path}/shown", accept=TABLE).body
        shown = [(c["name"], c["type"]) for c in table["columnDefinitions"] if c["priority"] == 0]
        assert shown == [("Name", "string"), *columns]
        # A fresh order has no conditions: its columns are empty, not an error. A plane has a default status.
        fresh = "Unknown" if kind == "ControlPlane" else None
        assert table["rows"][0]["cells"][shown.index(("Ready", "string"))] == fresh

        found = cells(api, path, status)
        assert found.pop("Age").endswith("s"), "Age is an age"
        assert (found.pop("Reason"), found.pop("Message")) == (None, None)
        assert list(found.values()) == ["shown", *row]


@pytest.mark.parametrize("kind", SHORT_NAMES)
def test_the_wide_table_shows_why_an_order_is_not_ready(api: Api, namespace: str, kind: str) -> None:
    def false(type_: str, reason: str) -> Object:
        return {**CONDITION, "type": type_, "status": "False", "reason": reason, "message": f"Why {reason}."}

    done = {**CONDITION, "type": "FirstReady"}
    with stored(api, namespace, kind) as path:
        refused = [done, false("DeliveryReady", "DeliveryRefused"), false("Ready", "NotAllReady")]
        row = cells(api, path, {"conditions": refused})
        assert (row["Reason"], row["Message"]) == ("DeliveryRefused", "Why DeliveryRefused.")
        assert cells(api, path, {"conditions": [done, false("Ready", "Paused")]})["Reason"] == "Paused"


@pytest.mark.parametrize("kind", [*SHORT_NAMES, "CredentialRotation"])
def test_new_order_has_observed_generation_minus_one_so_kstatus_does_not_call_it_healthy(
    api: Api, namespace: str, kind: str
) -> None:
    with stored(api, namespace, kind) as path:
        assert api.request("GET", f"{path}/shown").body["status"] == {"observedGeneration": -1}


def test_each_kind_is_served_with_its_expected_short_name(api: Api) -> None:
    served = api.request("GET", "/apis/c5c3.io/v1alpha1").body["resources"]
    assert {each["kind"]: name for each in served for name in each.get("shortNames", ())} == SHORT_NAMES


@pytest.mark.parametrize("kind", ["KeystoneRoleAssignment", "KeystoneApplicationCredential"])
def test_field_selectors_find_orders_by_their_user_and_project_references(api: Api, namespace: str, kind: str) -> None:
    with stored(api, namespace, kind) as path:
        for user, project, count in (("reader", "reporting", 1), ("other", "reporting", 0), ("reader", "other", 0)):
            found = api.request("GET", path, fieldSelector=f"spec.userRef.name={user},spec.projectRef.name={project}")
            assert len(found.body["items"]) == count
