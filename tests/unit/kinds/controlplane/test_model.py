"""Parsing a full upstream ControlPlane and a minimal one."""

import pytest
from pydantic import ValidationError

from activities.api.planes.controlplane import PAUSED, ControlPlane, parse_plane_for_namespace

UPSTREAM = {
    "apiVersion": "c5c3.io/v1alpha1",
    "kind": "ControlPlane",
    "metadata": {
        "name": "cp",
        "namespace": "openstack",
        "uid": "5f1c",
        "resourceVersion": "123",
        "generation": 4,
        "creationTimestamp": "2026-08-22T10:00:00Z",
        "labels": {"app": "x"},
        "annotations": {"kubectl.kubernetes.io/last-applied-configuration": "{}", PAUSED: "true"},
        "finalizers": ["c5c3.io/controlplane"],
        "managedFields": [{"manager": "kubectl", "operation": "Apply"}],
    },
    "spec": {
        "openStackRelease": "2025.2",
        "region": "west-1",
        "secretStoreRef": {"kind": "SecretStore", "name": "store"},
        "infrastructure": {"database": {"clusterRef": {"name": "db"}}, "cache": {"backend": "pymemcache"}},
        "services": {
            "keystone": {
                "mode": "External",
                "replicas": 3,
                "external": {
                    "authURL": "https://keystone.example.com/v3",
                    "endpointType": "internal",
                    "caBundleSecretRef": {"name": "ca"},
                },
                "gateway": {"hostname": "k.example.com"},
            },
            "glance": {"replicas": 1},
        },
        "korc": {
            "adminCredential": {
                "cloudCredentialsRef": {"secretName": "clouds", "cloudName": "west"},
                "userName": "root",
                "projectName": "system",
                "domainName": "Ops",
                "passwordSecretRef": {"name": "keystone-admin", "key": "password"},
                "applicationCredential": {"rotation": {"mode": "Manual"}},
            },
            "serviceRegistrations": {"allowedNamespaces": ["a"]},
        },
        "namespaceAssignments": [
            {"namespace": "team-a", "allowedRoles": ["member"], "allowCatalogEntries": True},
            {"namespace": "team-b", "targetClusterRef": {"name": "edge-1"}},
        ],
    },
    "status": {
        "observedGeneration": 4,
        "conditions": [
            {"type": "Ready", "status": "False", "reason": "X", "message": "m" * 5000,
             "lastTransitionTime": "2026-08-22T10:00:00Z"},
            {"type": "AdminCredentialReady", "status": "True", "reason": "Minted", "observedGeneration": 1},
        ],
        "namespaceAssignments": [{"namespace": "team-a", "reason": "Assigned", "clusterReachable": True}],
    },
}  # fmt: skip


def test_every_needed_field_is_parsed_from_a_full_cobaltcore_plane() -> None:
    plane = ControlPlane.model_validate(UPSTREAM)
    assert (plane.key, plane.namespace) == ("openstack/cp", "openstack")
    assert plane.external
    assert (plane.auth_url, plane.endpoint_type) == ("https://keystone.example.com/v3", "internal")
    assert (plane.service_auth_url, plane.interface_from("")) == ("https://keystone.example.com/v3", "internal")
    assert (plane.region, plane.admin_user) == ("west-1", "root")
    assert plane.store_ref == {"kind": "SecretStore", "name": "store"}
    assert plane.registers("a")
    assert not plane.registers("team-a"), "an assignment is another kind's consent"
    assert (plane.admin_domain, plane.admin_project) == ("Ops", "system")
    assert plane.cred_ref == {"secretName": "clouds", "cloudName": "west"}
    assert plane.managed_cred_ref == {"secretName": "cp-admin-password-cloud", "cloudName": "west"}
    assert plane.domain_handle == "cp-domain-default"
    assert plane.admin_credential_ready, "its own generation is not checked"
    assert plane.paused
    assert plane.assigns("team-a", "")
    assert not plane.assigns("team-a", "edge-1")
    assert plane.assigns("team-b", "edge-1")
    assert not plane.assigns("team-b", "")


@pytest.mark.parametrize(
    "spec",
    [
        {},
        {"services": {"keystone": {}}, "korc": {"adminCredential": {"cloudCredentialsRef": {}}}},
        {
            "services": {"keystone": {"external": {"authURL": "", "endpointType": ""}}},
            "korc": {
                "adminCredential": {
                    "cloudCredentialsRef": {"secretName": "", "cloudName": ""},
                    "userName": "",
                    "projectName": "",
                    "domainName": "",
                },
                "serviceRegistrations": {"allowedNamespaces": []},
            },
            "region": "",
            "namespaceAssignments": [],
        },
    ],
)
def test_omitted_or_empty_plane_fields_get_their_defaults(spec: dict[str, object]) -> None:
    plane = ControlPlane.model_validate({"metadata": {"name": "cp", "namespace": "openstack"}, "spec": spec})
    assert not plane.external
    assert plane.auth_url == ""
    assert plane.endpoint_type == "public"
    assert (plane.admin_domain, plane.admin_project, plane.cloud_name) == ("Default", "admin", "admin")
    assert plane.cred_ref == {"secretName": "k-orc-clouds-yaml", "cloudName": "admin"}
    assert plane.managed_cred_ref == {"secretName": "cp-admin-password-cloud", "cloudName": "admin"}
    assert (plane.region, plane.admin_user, plane.keystone_namespace) == ("RegionOne", "admin", "openstack")
    assert plane.store_ref == {"kind": "SecretStore", "name": "openbao-tenant-store"}
    assert plane.registers("openstack"), "the plane's own"
    assert not plane.registers("team-a")
    assert not plane.registers("")
    assert not plane.admin_credential_ready
    assert not plane.paused
    assert not plane.assigns("", "")
    assert not plane.assigns("team-a", "")


@pytest.mark.row("A23")
@pytest.mark.parametrize(
    ("keystone", "url"),
    [
        ({}, "http://cp-keystone.openstack.svc:5000/v3"),
        ({"mode": "Managed", "namespace": {"name": "identity"}}, "http://cp-keystone.identity.svc:5000/v3"),
        # The public endpoint is used only where the plane's internal address is unreachable.
        ({"publicEndpoint": "https://k.example.com/v3"}, "http://cp-keystone.openstack.svc:5000/v3"),
        ({"external": {"authURL": "https://old"}}, "http://cp-keystone.openstack.svc:5000/v3"),
        ({"targetClusterRef": {"name": "edge"}, "publicEndpoint": "https://k/v3", "gateway": {"hostname": "g"}},
         "https://k/v3"),
        ({"targetClusterRef": {"name": "edge"}, "gateway": {"hostname": "g.example.com"}}, "https://g.example.com/v3"),
        ({"targetClusterRef": {"name": "edge"}}, ""),
        ({"mode": "External", "external": {"authURL": "https://k.example.com/identity"}},
         "https://k.example.com/identity"),
        ({"mode": "External", "external": {"authURL": "https://k"}, "targetClusterRef": {"name": "edge"}}, "https://k"),
    ],
)  # fmt: skip
def test_service_auth_url_follows_the_planes_keystone_settings(keystone: dict[str, object], url: str) -> None:
    spec = {"services": {"keystone": keystone}}
    plane = ControlPlane.model_validate({"metadata": {"name": "cp", "namespace": "openstack"}, "spec": spec})
    assert plane.service_auth_url == url


@pytest.mark.parametrize("service", ["keystone", "horizon", "glance", "placement", "barbican"])
def test_dedicated_namespace_of_a_service_is_allowed(service: str) -> None:
    spec = {"services": {service: {"namespace": {"name": "dedicated"}}}}
    plane = ControlPlane.model_validate({"metadata": {"name": "cp", "namespace": "openstack"}, "spec": spec})
    assert [name for name in ("openstack", "dedicated", "team-a", "") if plane.registers(name)] == [
        "openstack",
        "dedicated",
    ]


@pytest.mark.parametrize(
    ("ref", "store"),
    [
        (None, ("SecretStore", "openbao-tenant-store")),
        ({"name": "vault"}, ("ClusterSecretStore", "vault")),
        ({"kind": "", "name": "vault"}, ("ClusterSecretStore", "vault")),
        ({"kind": "ClusterSecretStore", "name": "vault"}, ("ClusterSecretStore", "vault")),
        ({"kind": "SecretStore", "name": "vault"}, ("SecretStore", "vault")),
    ],
)
def test_store_reference_is_the_planes_or_the_default(ref: dict[str, str] | None, store: tuple[str, str]) -> None:
    spec = {"secretStoreRef": ref} if ref else {}
    plane = ControlPlane.model_validate({"metadata": {"name": "cp"}, "spec": spec})
    assert (plane.store_ref["kind"], plane.store_ref["name"]) == store


def test_a_managed_plane_has_no_external_url() -> None:
    """`external` may be left over from a mode that was changed."""
    spec = {"services": {"keystone": {"mode": "Managed", "external": {"authURL": "https://old.example.com"}}}}
    assert ControlPlane.model_validate({"metadata": {"name": "cp"}, "spec": spec}).auth_url == ""


@pytest.mark.parametrize("value", ["false", "True", "yes", ""])
def test_only_the_exact_value_true_pauses_a_plane(value: str) -> None:
    meta = {"name": "cp", "annotations": {PAUSED: value}}
    assert not ControlPlane.model_validate({"metadata": meta}).paused


def test_validation_error_of_a_plane_does_not_quote_its_values() -> None:
    with pytest.raises(ValidationError) as raised:
        ControlPlane.model_validate({"metadata": {"name": "cp"}, "spec": {"region": ["s3cret-value"]}})
    assert "s3cret-value" not in str(raised.value)


def test_trimmed_copy_of_a_plane_has_the_same_properties_and_is_small() -> None:
    plane = ControlPlane.model_validate(UPSTREAM)
    lean = plane.lean()
    for ask in ("key", "external", "auth_url", "endpoint_type", "admin_domain", "admin_project", "cred_ref",
                "managed_cred_ref", "domain_handle", "admin_credential_ready", "paused", "region", "admin_user",
                "service_auth_url", "store_ref"):  # fmt: skip
        assert getattr(lean, ask) == getattr(plane, ask)
    assert lean.spec == plane.spec
    assert len(lean.model_dump_json(by_alias=True)) < 1900
    assert ControlPlane.model_validate_json(lean.model_dump_json(by_alias=True)) == lean


def with_entries(*entries: object, allowed: tuple[str, ...] = ()) -> dict[str, object]:
    korc = {"adminCredential": {"userName": "root"}, "serviceRegistrations": {"allowedNamespaces": list(allowed)}}
    return {"metadata": {"name": "cp"}, "spec": {"namespaceAssignments": list(entries), "korc": korc}}


def test_first_assignment_of_a_namespace_counts_and_duplicates_are_listed() -> None:
    remote = {"namespace": "a", "targetClusterRef": {"name": "edge-1"}}
    first = {"namespace": "a", "allowedRoles": ["reader"]}
    second = {"namespace": "a", "allowedRoles": ["admin"], "allowCatalogEntries": True}
    raw = with_entries(remote, first, {"namespace": "b"}, second)
    whole = ControlPlane.model_validate(raw)
    for plane in (whole, parse_plane_for_namespace(raw, "a", "")):
        entry = plane.assignment("a", "")
        assert entry is not None
        assert (entry.allowed_roles, entry.allow_catalog_entries) == (("reader",), False)
    assert whole.duplicate_assignments() == [("a", "")]


def test_plane_passed_to_an_order_omits_the_entries_of_other_namespaces() -> None:
    own = {"namespace": "a", "allowedRoles": ["member"]}
    names = tuple(f"n{number}" for number in range(900))
    others = [{"namespace": name} for name in names]
    other_clusters = [{"namespace": "a", "targetClusterRef": {"name": name}} for name in names]
    large = with_entries(*others, *other_clusters, own, own, allowed=(*names, "a"))
    assert parse_plane_for_namespace(large, "a", "") == ControlPlane.model_validate(with_entries(own, allowed=("a",)))
