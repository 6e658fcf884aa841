"""The Kubernetes kinds that c5c3-orders reads and writes. The table is static, so no client needs discovery."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass


@dataclass(frozen=True)
class Kind:
    """A kind and its API path."""

    group: str
    version: str
    plural: str
    kind: str

    @property
    def api_version(self) -> str:
        return f"{self.group}/{self.version}" if self.group else self.version

    def path(self, namespace: str | None, name: str | None = None, sub: str | None = None) -> str:
        root = f"/apis/{self.group}/{self.version}" if self.group else f"/api/{self.version}"
        parts = [root, *(("namespaces", namespace) if namespace else ()), self.plural]
        return "/".join([*parts, *(part for part in (name, sub) if part)])


CONTROL_PLANE = Kind("c5c3.io", "v1alpha1", "controlplanes", "ControlPlane")
KEYSTONE_PROJECT = Kind("c5c3.io", "v1alpha1", "keystoneprojects", "KeystoneProject")
KEYSTONE_ROLE_ASSIGNMENT = Kind("c5c3.io", "v1alpha1", "keystoneroleassignments", "KeystoneRoleAssignment")
KEYSTONE_APPLICATION_CREDENTIAL = Kind(
    "c5c3.io", "v1alpha1", "keystoneapplicationcredentials", "KeystoneApplicationCredential"
)
KEYSTONE_USER = Kind("c5c3.io", "v1alpha1", "keystoneusers", "KeystoneUser")
KEYSTONE_SERVICE = Kind("c5c3.io", "v1alpha1", "keystoneservices", "KeystoneService")
MARIADB_DATABASE = Kind("c5c3.io", "v1alpha1", "mariadbdatabases", "MariaDBDatabase")
MARIADB = Kind("k8s.mariadb.com", "v1alpha1", "mariadbs", "MariaDB")
DATABASE = Kind("k8s.mariadb.com", "v1alpha1", "databases", "Database")
CERTIFICATE = Kind("cert-manager.io", "v1", "certificates", "Certificate")
KORC_APPLICATION_CREDENTIAL = Kind(
    "openstack.k-orc.cloud", "v1alpha1", "applicationcredentials", "ApplicationCredential"
)
KORC_DOMAIN = Kind("openstack.k-orc.cloud", "v1alpha1", "domains", "Domain")
KORC_ENDPOINT = Kind("openstack.k-orc.cloud", "v1alpha1", "endpoints", "Endpoint")
KORC_PROJECT = Kind("openstack.k-orc.cloud", "v1alpha1", "projects", "Project")
KORC_ROLE = Kind("openstack.k-orc.cloud", "v1alpha1", "roles", "Role")
KORC_ROLE_ASSIGNMENT = Kind("openstack.k-orc.cloud", "v1alpha1", "roleassignments", "RoleAssignment")
KORC_SERVICE = Kind("openstack.k-orc.cloud", "v1alpha1", "services", "Service")
KORC_USER = Kind("openstack.k-orc.cloud", "v1alpha1", "users", "User")
EXTERNAL_SECRET = Kind("external-secrets.io", "v1", "externalsecrets", "ExternalSecret")
PUSH_SECRET = Kind("external-secrets.io", "v1alpha1", "pushsecrets", "PushSecret")
VAULT_DYNAMIC_SECRET = Kind("generators.external-secrets.io", "v1alpha1", "vaultdynamicsecrets", "VaultDynamicSecret")
SECRET_STORE = Kind("external-secrets.io", "v1", "secretstores", "SecretStore")
CLUSTER_SECRET_STORE = Kind("external-secrets.io", "v1", "clustersecretstores", "ClusterSecretStore")
STORE_KINDS: Mapping[str, Kind] = {kind.kind: kind for kind in (SECRET_STORE, CLUSTER_SECRET_STORE)}
"""The kinds of store that a plane may name."""
LEASE = Kind("coordination.k8s.io", "v1", "leases", "Lease")
SERVICE_ACCOUNT = Kind("", "v1", "serviceaccounts", "ServiceAccount")
SECRET = Kind("", "v1", "secrets", "Secret")
NAMESPACE = Kind("", "v1", "namespaces", "Namespace")
EVENT = Kind("", "v1", "events", "Event")

KINDS: Mapping[str, Kind] = {
    kind.kind: kind
    for kind in (
        KORC_APPLICATION_CREDENTIAL,
        KORC_DOMAIN,
        KORC_ENDPOINT,
        KORC_PROJECT,
        KORC_ROLE,
        KORC_ROLE_ASSIGNMENT,
        KORC_SERVICE,
        KORC_USER,
        EXTERNAL_SECRET,
        PUSH_SECRET,
        VAULT_DYNAMIC_SECRET,
        MARIADB,
        DATABASE,
        CERTIFICATE,
        SERVICE_ACCOUNT,
        LEASE,
        SECRET,
    )
}
"""The kinds of an order's children, by name."""
