"""The admission policy that denies the deletion of an order with the annotation `c5c3.io/deletion-protection`."""

import time
import uuid

import pytest

from activities.api.orders.requests import DELETION_PROTECTION, is_protected
from tests.api.admission.api import plural_path

MERGE = "application/merge-patch+json"
PROTECTED = {DELETION_PROTECTION: "true"}
NAMESPACES = "/api/v1/namespaces"


def users(namespace):
    return plural_path("c5c3.io/v1alpha1", "keystoneusers", namespace)


def create(api, namespace, annotations, **meta):
    """Returns the path of a new KeystoneUser."""
    name = f"protected-{uuid.uuid4().hex[:6]}"
    body = {"apiVersion": "c5c3.io/v1alpha1", "kind": "KeystoneUser", "spec": {"controlPlaneRef": {"name": "cp"}}}
    meta |= {"name": name, "annotations": annotations}
    answer = api.request("POST", users(namespace), {**body, "metadata": meta})
    assert answer.ok, answer.message
    return f"{users(namespace)}/{name}"


def edit(api, path, **meta):
    answer = api.request("PATCH", path, {"metadata": meta}, content=MERGE)
    assert answer.ok, answer.message


def wait_until_deletable(api, path):
    """The policy reads the namespace from a cache, which can lag."""
    deadline = time.monotonic() + 60
    while (answer := api.request("DELETE", path)).code == 403:
        assert time.monotonic() < deadline, answer.message
        time.sleep(0.1)
    return answer


@pytest.fixture
def doomed(api):
    """A namespace that the test deletes."""
    name = f"doomed-{uuid.uuid4().hex[:8]}"
    assert api.request("POST", NAMESPACES, {"metadata": {"name": name}}).ok
    return name


@pytest.mark.parametrize(
    ("annotations", "code"),
    [
        *(({DELETION_PROTECTION: value}, 403) for value in ("true", "", "False", "no", "enabled", "false ")),
        ({DELETION_PROTECTION: "false"}, 200),
        ({"team": "books"}, 200),
        (None, 200),
    ],
    ids=str,
)
def test_every_value_except_false_protects_an_order(api, namespace, annotations, code):
    assert api.request("DELETE", create(api, namespace, annotations)).code == code
    assert is_protected(annotations or {}) == (code == 403)


@pytest.mark.parametrize("propagation", ["Background", "Foreground", "Orphan"])
def test_denied_deletion_leaves_the_order_unchanged(api, namespace, propagation):
    path = create(api, namespace, PROTECTED)
    before = api.request("GET", path).body
    assert api.request("DELETE", path, propagationPolicy=propagation, gracePeriodSeconds="0").code == 403
    assert api.request("GET", path).body == before


def test_deleting_a_collection_is_denied_with_the_command_that_removes_the_annotation(api, namespace):
    path = create(api, namespace, PROTECTED, labels={"test": "collection"})
    name = path.rpartition("/")[2]
    denied = api.request("DELETE", users(namespace), labelSelector="test=collection")
    assert denied.code == 403
    assert denied.message.endswith(
        f"kubectl -n {namespace} annotate keystoneusers.c5c3.io/{name} {DELETION_PROTECTION}-"
    )

    edit(api, path, annotations={DELETION_PROTECTION: None})
    assert api.request("DELETE", users(namespace), labelSelector="test=collection").ok
    assert api.request("GET", path).code == 404


def test_annotation_does_not_stop_a_deletion_that_has_started(api, namespace):
    path = create(api, namespace, None, finalizers=["example.org/audit"])
    assert api.request("DELETE", path).ok
    edit(api, path, annotations=PROTECTED)
    assert api.request("DELETE", path).ok
    edit(api, path, finalizers=None)
    assert api.request("GET", path).code == 404


def test_order_in_a_terminating_namespace_can_be_deleted(api, doomed):
    path = create(api, doomed, PROTECTED)
    assert api.request("DELETE", path).code == 403
    assert api.request("DELETE", f"{NAMESPACES}/{doomed}").ok
    wait_until_deletable(api, path)
    assert api.request("GET", path).code == 404


def test_order_in_a_force_deleted_namespace_can_be_deleted(api, doomed):
    path = create(api, doomed, PROTECTED)
    assert api.request("DELETE", f"{NAMESPACES}/{doomed}").ok
    assert api.request("PUT", f"{NAMESPACES}/{doomed}/finalize", {"metadata": {"name": doomed}, "spec": {}}).ok
    assert api.request("GET", f"{NAMESPACES}/{doomed}").code == 404
    wait_until_deletable(api, path)
    assert api.request("GET", path).code == 404
