"""How a namespace and the operator reach OpenBao."""

from typing import Any, NewType

from activities.api.kubernetes.meta import Model

# -- address and names -------------------------------------------------------------------------------------------------
# OpenBao as the stores of External Secrets locate it, and the names that its bootstrap and its clients share.

ReadOnlyScript = NewType("ReadOnlyScript", dict[str, Any])
"""A temporary database role whose SQL changes nothing, so that a read-only check may run it."""


class KubernetesAuth(Model):
    """`auth.kubernetes` of a secret store's vault provider. `mountPath` is where OpenBao has that login method."""

    mount_path: str = ""


class VaultAuth(Model):
    """`auth` of a secret store's vault provider: how the store logs in to OpenBao."""

    kubernetes: KubernetesAuth = KubernetesAuth()
    namespace: str | None = None


Role = dict[str, Any]
"""A role of the database engine, as OpenBao stores it."""


class VaultProvider(Model):
    """The fields of External Secrets' vault provider that locate OpenBao."""

    server: str = ""
    namespace: str = ""
    auth: VaultAuth = VaultAuth()


class OpenBaoAddress(Model):
    """OpenBao's address and Kubernetes login mount. A store overrides CobaltCore's defaults.

    auth_namespace  OpenBao's namespace for the login. None means `namespace`, and empty means the root namespace
    """

    server: str = "https://openbao.shared-services.svc:8200"
    mount: str = "kubernetes/management"
    namespace: str = ""
    auth_namespace: str | None = None

    @classmethod
    def from_provider(cls, vault: VaultProvider) -> OpenBaoAddress:
        configured = {"server": vault.server, "mount": vault.auth.kubernetes.mount_path, "namespace": vault.namespace}
        return cls(**{key: value for key, value in configured.items() if value}, auth_namespace=vault.auth.namespace)


ENGINE = "database/mariadb"
"""The mount of OpenBao's database engine."""

CLIENT = "order-db-openbao-client"
"""The client Certificate, and its Secret, that a plane's orders present to OpenBao."""

CLIENT_KEYS = ("tls.crt", "tls.key", "ca.crt")


def creds_path(role: str) -> str:
    """Returns the path that issues a new SQL user on every read. It is also the prefix of those users' leases."""
    return f"{ENGINE}/creds/{role}"


TAKEN = 1242
"""MariaDB's error "Subquery returns more than 1 row". A role's statements raise it to report a name that is taken."""

READ_ONLY = "server is read-only"
"""The words in the error 1231 with which a replica refuses OpenBao's connection for the primary."""

LOGIN_OPTIONS = "--url OPENBAO_URL --ca FILE --cert FILE --key FILE --token-file FILE"
"""The options that `c5c3-orders openbao` needs for each step that writes to OpenBao."""
STORE_OPTIONS = "--url OPENBAO_URL --kubeconfig FILE"
"""Those for the step `setup-eso-tenant`."""
ONBOARDING = (
    f"`c5c3-orders openbao setup-database-tenant NAMESPACE PLANE --minimal --kubeconfig FILE {LOGIN_OPTIONS}` (with any"
    " --address and --server-address options from an earlier run)"
)
"""The command that sets OpenBao up for a ControlPlane's database. It replaces the addresses of the connections."""


# -- tenant store ------------------------------------------------------------------------------------------------------
# The objects through which a namespace reaches OpenBao. The bootstrap writes them, and so does a served plane.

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
