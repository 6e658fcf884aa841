"""An order that was stored before a limit existed can still be updated and deleted."""

import copy
import uuid

from tests.api.admission.api import Api, Object, plural_path
from tests.api.admission.conftest import definitions


def test_stored_values_above_a_later_limit_are_tolerated_until_they_are_changed(api: Api, namespace: str) -> None:
    group = f"stored-{uuid.uuid4().hex[:8]}.example.org"
    current = next(each for each in definitions() if each["spec"]["names"]["plural"] == "keystoneusers")
    current["metadata"], current["spec"]["group"] = {"name": f"keystoneusers.{group}"}, group
    del current["spec"]["names"]["shortNames"]
    former = copy.deepcopy(current)
    fields = former["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"]["properties"]
    del fields["passwordGeneration"]["x-kubernetes-validations"]
    del fields["controlPlaneRef"]["properties"]["name"]["maxLength"]
    api.define(former)
    try:
        path = plural_path(f"{group}/v1alpha1", "keystoneusers", namespace)
        spec = {"controlPlaneRef": {"name": "a" * 300}, "passwordGeneration": 20261226120000}
        order = {"apiVersion": f"{group}/v1alpha1", "kind": "KeystoneUser", "metadata": {"name": "old"}, "spec": spec}
        assert api.request("POST", path, order).ok
        api.define(current)

        def refusal(body: Object, sub: str = "") -> str:
            answer = api.request("PATCH", f"{path}/old{sub}", body, content="application/merge-patch+json")
            return "" if answer.ok else answer.message

        assert refusal({"metadata": {"finalizers": ["example.org/hold"]}}) == ""
        assert refusal({"status": {"passwordGeneration": 20261226120000}}, "/status") == ""
        assert refusal({"spec": {"rotation": {"interval": "48h"}}}) == ""
        assert refusal({"metadata": {"finalizers": None}}) == ""
        assert "at most 1000000000" in refusal({"spec": {"passwordGeneration": 20261226120001}})
        assert refusal({"spec": {"passwordGeneration": 2}}) == ""
    finally:
        api.request("DELETE", f"/apis/apiextensions.k8s.io/v1/customresourcedefinitions/keystoneusers.{group}")
