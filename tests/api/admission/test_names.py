"""An overlong name is refused, but an object that predates the rule can still be deleted."""

import copy
from typing import Any

import pytest

from deploy.local.parts.crds import load
from tests.api.admission.api import Api, Object, plural_path
from tests.support.admission.definitions import DEPLOY

REFS = {"userRef": {"name": "x"}, "projectRef": {"name": "x"}}
SPECS: dict[str, Object] = {
    "KeystoneProject": {},
    "KeystoneService": {"catalog": {"serviceType": "x", "endpoints": [{"interface": "public", "url": "http://a/%20"}]}},
    "KeystoneUser": {},
    "KeystoneRoleAssignment": {**REFS, "role": "x"},
    "KeystoneApplicationCredential": REFS,
    "MariaDBDatabase": {"databaseName": "x"},
}


@pytest.mark.parametrize("kind", SPECS)
def test_overlong_name_stored_before_the_name_rule_stays_usable_and_deletable(
    api: Api, namespace: str, kind: str
) -> None:
    """In a copy of the kind under another group, so that the real one never serves without its rules."""
    plural = f"{kind.lower()}s"
    (definition,) = load(DEPLOY / f"crds/{plural}.yaml")
    group = f"{namespace}.test"
    definition["metadata"]["name"] = f"{plural}.{group}"
    definition["spec"]["group"] = group
    del definition["spec"]["names"]["shortNames"]
    lax = without_rules(copy.deepcopy(definition))
    path = plural_path(f"{group}/v1alpha1", plural, namespace)
    name = "a" * 64
    order: Object = {
        "apiVersion": f"{group}/v1alpha1",
        "kind": kind,
        "metadata": {"name": name, "finalizers": [f"c5c3.io/{kind.lower()}-teardown"]},
        "spec": {"controlPlaneRef": {"name": "cp"}, **SPECS[kind]},
    }
    try:
        api.define(lax)
        made = api.request("POST", path, order)
        assert made.ok, made.message
        api.define(definition)
        refused = api.request("POST", path, {**order, "metadata": {"name": "b" * 64}}, dryRun="All")
        assert refused.code == 422, "the rules are back"
        labelled = {"metadata": {"labels": {"a": "b"}}}
        assert api.request("PATCH", f"{path}/{name}", labelled, content="application/merge-patch+json").ok

        deleting = api.request("DELETE", f"{path}/{name}")
        assert deleting.body["metadata"]["deletionTimestamp"]
        status = {"status": {"observedGeneration": 1}}
        assert api.request("PATCH", f"{path}/{name}/status", status, content="application/merge-patch+json").ok
        live = api.request("GET", f"{path}/{name}").body
        del live["metadata"]["finalizers"]
        released = api.request("PUT", f"{path}/{name}", live)
        assert released.ok, released.message
        assert api.request("GET", f"{path}/{name}").code == 404
    finally:
        api.request("DELETE", f"/apis/apiextensions.k8s.io/v1/customresourcedefinitions/{plural}.{group}")


def without_rules(schema: Any) -> Any:
    """The definition as it was before there were rules."""
    if isinstance(schema, list):
        return [without_rules(each) for each in schema]
    if not isinstance(schema, dict):
        return schema
    return {key: without_rules(value) for key, value in schema.items() if key != "x-kubernetes-validations"}
