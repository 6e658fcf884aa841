"""An order that was stored before a limit existed can still be updated and deleted."""

from __future__ import annotations

import copy
import uuid

import pytest

from tests.api.admission.api import Api, Object, plural_path
from tests.api.admission.conftest import definitions


@pytest.mark.parametrize(
    ("plural", "field", "stored", "refused", "message", "admitted", "edit"),
    [
        (
            "keystoneusers",
            "passwordGeneration",
            20261226120000,
            20261226120001,
            "at most 1000000000",
            2,
            {"rotation": {"interval": "48h"}},
        ),
        (
            "keystoneprojects",
            "description",
            "Shop 🚀",
            "Books 🚀",
            "has an emoji",
            "Shop",
            {"deletionPolicy": "Retain"},
        ),
    ],
)
def test_stored_values_above_a_later_limit_are_tolerated_until_they_are_changed(
    api: Api,
    namespace: str,
    plural: str,
    field: str,
    stored: object,
    refused: object,
    message: str,
    admitted: object,
    edit: Object,
) -> None:
    group = f"stored-{uuid.uuid4().hex[:8]}.example.org"
    current = next(each for each in definitions() if each["spec"]["names"]["plural"] == plural)
    current["metadata"], current["spec"]["group"] = {"name": f"{plural}.{group}"}, group
    del current["spec"]["names"]["shortNames"]
    former = copy.deepcopy(current)
    fields = former["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"]["properties"]
    del fields[field]["x-kubernetes-validations"]
    del fields["controlPlaneRef"]["properties"]["name"]["maxLength"]
    api.define(former)
    try:
        path = plural_path(f"{group}/v1alpha1", plural, namespace)
        spec = {"controlPlaneRef": {"name": "a" * 300}, field: stored}
        order = {
            "apiVersion": f"{group}/v1alpha1",
            "kind": current["spec"]["names"]["kind"],
            "metadata": {"name": "old"},
            "spec": spec,
        }
        assert api.request("POST", path, order).ok
        api.define(current)

        def refusal(body: Object, sub: str = "") -> str:
            answer = api.request("PATCH", f"{path}/old{sub}", body, content="application/merge-patch+json")
            return "" if answer.ok else answer.message

        assert refusal({"metadata": {"finalizers": ["example.org/hold"]}}) == ""
        assert refusal({"status": {"observedGeneration": 1, field: stored}}, "/status") == ""
        assert refusal({"spec": edit}) == ""
        assert refusal({"metadata": {"finalizers": None}}) == ""
        assert message in refusal({"spec": {field: refused}})
        assert refusal({"spec": {field: admitted}}) == ""
    finally:
        api.request("DELETE", f"/apis/apiextensions.k8s.io/v1/customresourcedefinitions/{plural}.{group}")
