"""How a ControlPlane with unknown keys or invalid values is parsed, and what the watcher and doctor make of it."""

import json

import pytest
from temporalio.contrib.pydantic import pydantic_data_converter

from activities.api.orders.identity import OrderRef
from activities.api.planes.controlplane import REFERENCE_FINALIZER, ControlPlane, parse_plane
from activities.api.planes.plane_spec import AssignmentFields
from activities.kinds.controlplane.eligibility import check_duplicate_database
from activities.revoke.steps import _plane_for
from deploy.local.parts.crds import load
from tests import ROOT
from tests.support.registry import REGISTRY
from watcher.index.planes import PlaneViews
from worker.cli.doctor import assignments

UPSTREAM = ROOT / "deploy" / "crds" / "upstream"


def plane(name="cp", finalizers=(), **spec):
    meta = {"namespace": "openstack", "name": name, "finalizers": list(finalizers), "creationTimestamp": None}
    return {"metadata": meta, "spec": spec}


def with_entry(**keys):
    return plane(namespaceAssignments=[{"namespace": "team-a", **keys}])


def registering(**keys):
    return plane(korc={"serviceRegistrations": {"allowedNamespaces": ["team-a"], **keys}})


def test_models_read_a_manifest_only_by_its_api_names():
    raw = plane(secret_store_ref={"name": "other"}, namespaceAssignments=[{"namespace": "a", "allowed_roles": ["x"]}])
    spec = ControlPlane.model_validate(raw).spec
    assert (spec.secret_store_ref.name, spec.namespace_assignments[0].allowed_roles) == ("", ())


def test_temporal_payload_may_have_python_names():
    converter = pydantic_data_converter.payload_converter
    (payload,) = converter.to_payloads([{}])
    payload.data = json.dumps(plane(secret_store_ref={"name": "other"})).encode()
    assert converter.from_payloads([payload], [ControlPlane])[0].spec.secret_store_ref.name == "other"


def test_model_crd_and_policy_have_the_same_keys_of_an_entry():
    crd, policy, _ = load(UPSTREAM / "controlplanes.yaml", UPSTREAM / "controlplanes-policy.yaml")
    spec = crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"]
    (listed,) = (each["expression"] for each in policy["spec"]["variables"] if each["name"] == "entryKeys")
    keys = [field.alias for field in AssignmentFields.model_fields.values()]
    assert list(spec["properties"]["namespaceAssignments"]["items"]["properties"]) == keys
    assert json.loads(listed.replace("'", '"')) == keys


def test_key_in_a_plane_that_cobaltcore_manages_is_not_unknown():
    spec = with_entry(addedLater=True)["spec"] | registering(addedLater=True)["spec"]
    assert assignments.check_mistakes(parse_plane(plane(finalizers=[REFERENCE_FINALIZER], **spec))) == []


def test_invalid_neighbor_does_not_fail_the_check_for_a_second_database():
    ours = plane(infrastructure={"database": {"clusterRef": {"name": "mariadb"}}})
    assert check_duplicate_database(parse_plane(ours), [ours, plane("other", secretStoreRef="openbao")]) is None


def test_revoke_prefers_a_valid_plane_to_its_invalid_neighbor():
    status = {"conditions": [{"type": "AdminCredentialReady", "status": "True"}]}
    planes = [parse_plane({**raw, "status": status}) for raw in (plane("a", secretStoreRef="openbao"), plane("cp"))]
    assert _plane_for(REGISTRY["KeystoneUser"], planes).metadata.name == "cp"


@pytest.mark.parametrize(
    ("kind", "before", "after"),
    [
        ("KeystoneUser", with_entry(retainProject=True), with_entry()),
        ("KeystoneUser", with_entry(quotas=5), with_entry()),
        ("KeystoneService", registering(denied=[]), registering()),
        ("KeystoneUser", plane(region=5, **with_entry()["spec"]), with_entry()),
    ],
)
def test_correcting_a_mistake_signals_the_orders_that_it_froze(kind, before, after):
    ref = OrderRef(kind=kind, cluster="", namespace="team-a", name="a")
    assert PlaneViews(after, REGISTRY).changed(PlaneViews(before, REGISTRY), [ref]) == {ref}


@pytest.mark.parametrize(
    ("raw", "named", "advice"),
    [
        (with_entry(clusterRef={"name": "edge"}), "key clusterRef,", "did you mean targetClusterRef? Also check"),
        (with_entry(cluster="edge"), "key cluster,", "did you mean targetClusterRef?"),
        (with_entry(retainProject=True), "key retainProject,", "did you mean retainProjects?"),
        (with_entry(allowed_roles="member"), "key allowed_roles,", "did you mean allowedRoles?"),
        (with_entry(owner="ann"), "key owner,", "remove it, or use one of these keys: namespace, "),
        (with_entry(allowedGroups=[{"name": "a", "domain": "b"}]), "allowedGroups[0].domain,", "mean domainName?"),
        (with_entry(targetClusterRef={"name": "a", "kind": "b"}), "targetClusterRef.kind,", "these keys: name"),
        (with_entry(quotas={"nova": {}}), "key quotas.nova,", "did you mean compute?"),
        (with_entry(projectQuotas={"a.b": {"cores": 5}}), "projectQuotas.a.b.cores,", "as in {compute: {cores: 100}}"),
        (with_entry(allowedRoles="member"), "is invalid (allowedRoles: ", "correct or remove that field"),
        (registering(allowedNamespace=[]), "key allowedNamespace,", "did you mean allowedNamespaces?"),
    ],
)
def test_doctor_names_the_mistake(raw, named, advice):
    (check,) = assignments.check_mistakes(parse_plane(raw))
    assert named in check.text
    assert advice in check.remedy
