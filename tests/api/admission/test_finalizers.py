"""The admission policy that warns when a deleted order loses its finalizer, and the binding that denies it."""

import time
import uuid

import pytest

from activities.api.children.naming import FIELD_MANAGER
from activities.api.planes.controlplane import PAUSED
from tests.api.admission.api import plural_path
from tests.support.admission.definitions import policies
from tests.support.registry import REGISTRY

OURS, FOREIGN = REGISTRY["KeystoneUser"].finalizer, "example.org/audit"
MERGE = "application/merge-patch+json"
BINDINGS = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicybindings"


@pytest.fixture
def user(api, namespace):
    """The path of a KeystoneUser that has our finalizer and a foreign one."""
    collection = plural_path("c5c3.io/v1alpha1", "keystoneusers", namespace)
    meta = {"name": f"guarded-{uuid.uuid4().hex[:6]}", "finalizers": [OURS, FOREIGN]}
    body = {"apiVersion": "c5c3.io/v1alpha1", "kind": "KeystoneUser", "spec": {"controlPlaneRef": {"name": "cp"}}}
    assert api.request("POST", collection, {**body, "metadata": meta}).ok
    path = f"{collection}/{meta['name']}"
    yield path
    api.request("DELETE", path)
    cleared = {"metadata": {"finalizers": None}}
    assert api.request("PATCH", path, cleared, content=MERGE, fieldManager=FIELD_MANAGER).ok


def edit(api, path, meta, manager="kubectl-patch"):
    return api.request("PATCH", path, {"metadata": meta}, content=MERGE, fieldManager=manager, dryRun="All")


def test_policy_covers_every_kind_that_has_a_finalizer():
    (policy,) = [
        one for one in policies() if one["metadata"]["name"] == "finalizers.c5c3.io" and "variables" in one["spec"]
    ]
    (rule,) = policy["spec"]["matchConstraints"]["resourceRules"]
    assert set(rule["resources"]) == {kind.resource.plural for kind in REGISTRY if kind.removal}


@pytest.mark.parametrize(
    ("is_deleted", "meta", "manager", "warns"),
    [
        (True, {"finalizers": None}, "kubectl-patch", True),
        (True, {"finalizers": [FOREIGN]}, "kubectl-patch", True),
        (True, {"finalizers": None, "annotations": {PAUSED: "false"}}, "kubectl-patch", True),
        (True, {"finalizers": None, "annotations": {PAUSED: "true"}}, "kubectl-patch", False),
        (True, {"finalizers": [OURS]}, "kubectl-patch", False),
        (True, {"finalizers": [FOREIGN]}, FIELD_MANAGER, False),
        (False, {"finalizers": None}, "kubectl-patch", False),
    ],
)
def test_only_removing_our_finalizer_from_a_deleted_unpaused_order_warns(api, user, is_deleted, meta, manager, warns):
    if is_deleted:
        assert api.request("DELETE", user).ok
    answer = edit(api, user, meta, manager)
    assert answer.ok, answer.message
    assert ("its credentials stay valid" in answer.warnings) == warns


def test_denying_binding_rejects_the_removal_but_not_the_operators(api, user):
    binding = {
        "apiVersion": "admissionregistration.k8s.io/v1",
        "kind": "ValidatingAdmissionPolicyBinding",
        "metadata": {"name": "test.finalizers.c5c3.io"},
        "spec": {"policyName": "finalizers.c5c3.io", "validationActions": ["Deny"]},
    }
    assert api.request("DELETE", user).ok

    def wait_for(code):
        deadline = time.monotonic() + 60
        while edit(api, user, {"finalizers": None}).code != code:
            assert time.monotonic() < deadline
            time.sleep(0.1)

    assert api.request("POST", BINDINGS, binding).ok
    try:
        wait_for(403)
        assert edit(api, user, {"finalizers": None}, FIELD_MANAGER).ok
    finally:
        assert api.request("DELETE", f"{BINDINGS}/{binding['metadata']['name']}").ok
        wait_for(200)
