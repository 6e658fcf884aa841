"""The objects through which a namespace reaches OpenBao. The bootstrap writes them, and so does a served plane."""

from __future__ import annotations

from typing import Any

from workflows.api.openbao import OpenBaoAddress

TENANT = "eso-tenant"
"""The role and policy of the namespaces' secret stores, which other operators use too."""
TENANT_STORE = "openbao-tenant-store"
PLANE_NAME = "c5c3.io/controlplane-name"
PLANE_NAMESPACE = "c5c3.io/controlplane-namespace"
"""The labels of the objects that a served plane has made, among them its stores."""
MISSING_STORES = "Secret stores are missing:"
"""Begins the last part of a served plane's message. The watcher ignores that part, because no order depends on it."""


def tenant_store(namespace: str, server: str, openbao_namespace: str | None = None) -> list[dict[str, Any]]:
    """Returns the ServiceAccount, client certificate and SecretStore through which a namespace reaches OpenBao."""
    certificate = "eso-tenant-client-tls"
    account = "eso-tenant-auth"
    common_name = f"{certificate}.{namespace}.svc"
    if len(common_name) > 64:
        # cert-manager rejects a common name of more than 64 characters.
        common_name = certificate

    def meta(name: str) -> dict[str, str]:
        return {"namespace": namespace, "name": name}

    def key(name: str) -> dict[str, str]:
        return {"name": certificate, "key": name}

    kubernetes = {"mountPath": OpenBaoAddress().mount, "role": TENANT, "serviceAccountRef": {"name": account}}
    vault = {
        "server": server,
        **({"namespace": openbao_namespace} if openbao_namespace else {}),
        "path": "kv-v2",
        "version": "v2",
        "auth": {"kubernetes": kubernetes},
        "caProvider": {"type": "Secret", "name": certificate, "key": "ca.crt"},
        "tls": {"certSecretRef": key("tls.crt"), "keySecretRef": key("tls.key")},
    }
    return [
        {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": meta(account)},
        {
            "apiVersion": "cert-manager.io/v1",
            "kind": "Certificate",
            "metadata": meta(certificate),
            "spec": {
                "secretName": certificate,
                "commonName": common_name,
                "duration": "8760h",
                "renewBefore": "720h",
                "usages": ["client auth"],
                "issuerRef": {"kind": "ClusterIssuer", "name": "openbao-ca-issuer"},
            },
        },
        {
            "apiVersion": "external-secrets.io/v1",
            "kind": "SecretStore",
            "metadata": meta(TENANT_STORE),
            "spec": {"provider": {"vault": vault}},
        },
    ]
