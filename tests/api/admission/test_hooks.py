"""The admission policy that warns when an order becomes a Helm or Argo CD hook."""

import uuid

import pytest

from tests.api.admission.api import plural_path

HELM, ARGO = "helm.sh/hook", "argocd.argoproj.io/hook"


def create(api, namespace, annotations, **query):
    meta = {"name": f"hook-{uuid.uuid4().hex[:6]}", "annotations": annotations}
    body = {"apiVersion": "c5c3.io/v1alpha1", "kind": "KeystoneUser", "spec": {"controlPlaneRef": {"name": "cp"}}}
    collection = plural_path("c5c3.io/v1alpha1", "keystoneusers", namespace)
    answer = api.request("POST", collection, {**body, "metadata": meta}, **query)
    assert answer.ok, answer.message
    return answer, f"{collection}/{meta['name']}"


@pytest.mark.parametrize(("key", "value"), [(HELM, "pre-install"), (HELM, "test,pre-upgrade"), (ARGO, "PreSync")])
def test_order_that_is_created_as_a_hook_is_accepted_with_a_warning(api, namespace, key, value):
    answer, _ = create(api, namespace, {key: value}, dryRun="All")
    assert f"KeystoneUser {answer.body['metadata']['name']} has the annotation {key}." in answer.warnings


@pytest.mark.parametrize("annotations", [None, {"helm.sh/hook-weight": "1", "argocd.argoproj.io/sync-wave": "-1"}])
def test_ordinary_order_gets_no_warning(api, namespace, annotations):
    answer, _ = create(api, namespace, annotations, dryRun="All")
    assert not answer.warnings


@pytest.mark.parametrize(
    ("before", "patch", "warns"),
    [
        (None, {HELM: "post-upgrade"}, True),
        ({HELM: "pre-install"}, {ARGO: "Sync"}, True),
        ({HELM: "pre-install"}, {HELM: "pre-install,pre-upgrade"}, True),
        ({HELM: "pre-install"}, {"team": "books"}, False),
        ({HELM: "pre-install"}, {HELM: None}, False),
    ],
)
def test_update_warns_only_if_the_order_gains_a_hook(api, namespace, before, patch, warns):
    _, path = create(api, namespace, before)
    answer = api.request("PATCH", path, {"metadata": {"annotations": patch}}, content="application/merge-patch+json")
    assert api.request("DELETE", path).ok
    assert answer.ok, answer.message
    assert ("has the annotation" in answer.warnings) == warns
