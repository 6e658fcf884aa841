"""Finds the objects with which a secret store authenticates."""

from __future__ import annotations

from workflows.api.kinds import SECRET, SERVICE_ACCOUNT
from workflows.api.tenant_store import tenant_store
from workflows.delivery.store import credentials_of


def test_credentials_of_a_store_are_its_secrets_and_service_account_in_the_namespace() -> None:
    *_, store = tenant_store("shop", "https://bao.example.com")
    assert set(credentials_of(store, "shop")) == {
        (SECRET, "eso-tenant-client-tls"),
        (SERVICE_ACCOUNT, "eso-tenant-auth"),
    }
    auth = {"tokenSecretRef": {"name": "token", "namespace": "vault"}, "appRole": {"secretRef": {"name": "role"}}}
    assert credentials_of({"spec": {"provider": {"vault": {"auth": auth}}}}, "shop") == [(SECRET, "role")]
