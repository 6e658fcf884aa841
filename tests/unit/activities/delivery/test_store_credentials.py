"""Finds the objects with which a secret store authenticates."""

from activities.api.kubernetes.kinds import SECRET, SERVICE_ACCOUNT
from activities.api.planes.openbao import tenant_store
from activities.delivery.external_secrets import credentials_of


def test_credentials_of_a_store_are_its_secrets_and_service_account_in_the_namespace() -> None:
    *_, store = tenant_store("shop", "https://bao.example.com")
    assert set(credentials_of(store, "shop")) == {
        (SECRET, "eso-tenant-client-tls"),
        (SERVICE_ACCOUNT, "eso-tenant-auth"),
    }
    auth = {"tokenSecretRef": {"name": "token", "namespace": "vault"}, "appRole": {"secretRef": {"name": "role"}}}
    assert credentials_of({"spec": {"provider": {"vault": {"auth": auth}}}}, "shop") == [(SECRET, "role")]


def test_store_needs_its_ca_secret_but_no_secret_named_like_its_ca_config_map() -> None:
    for type_, needed in (("Secret", [(SECRET, "ca")]), ("ConfigMap", [])):
        store = {"spec": {"provider": {"vault": {"caProvider": {"type": type_, "name": "ca"}}}}}
        assert credentials_of(store, "team-a") == needed
