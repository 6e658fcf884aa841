"""The Kubernetes kinds that c5c3-orders reads and writes. The table is static, so no client needs discovery."""

from collections.abc import Mapping
from dataclasses import dataclass, field

KORC_GROUP = "openstack.k-orc.cloud"


@dataclass(frozen=True)
class Kind:
    """A kind and its API path. Group and kind identify it, because K-ORC is not the only operator with a `User`."""

    group: str
    version: str = field(compare=False)
    plural: str = field(compare=False)
    kind: str
    on_targets: bool = field(default=True, compare=False)
    """False for a kind of order that exists only on the management cluster."""

    def __str__(self) -> str:
        return self.kind

    @property
    def api_version(self) -> str:
        return f"{self.group}/{self.version}" if self.group else self.version

    def path(self, namespace: str | None, name: str | None = None, sub: str | None = None) -> str:
        root = f"/apis/{self.group}/{self.version}" if self.group else f"/api/{self.version}"
        parts = [root, *(("namespaces", namespace) if namespace else ()), self.plural]
        return "/".join([*parts, *(part for part in (name, sub) if part)])


CONTROL_PLANE = Kind("c5c3.io", "v1alpha1", "controlplanes", "ControlPlane", on_targets=False)
KEYSTONE_PROJECT = Kind("c5c3.io", "v1alpha1", "keystoneprojects", "KeystoneProject")
KEYSTONE_ROLE_ASSIGNMENT = Kind("c5c3.io", "v1alpha1", "keystoneroleassignments", "KeystoneRoleAssignment")
KEYSTONE_APPLICATION_CREDENTIAL = Kind(
    "c5c3.io", "v1alpha1", "keystoneapplicationcredentials", "KeystoneApplicationCredential"
)
KEYSTONE_USER = Kind("c5c3.io", "v1alpha1", "keystoneusers", "KeystoneUser")
KEYSTONE_SERVICE = Kind("c5c3.io", "v1alpha1", "keystoneservices", "KeystoneService", on_targets=False)
MARIADB_DATABASE = Kind("c5c3.io", "v1alpha1", "mariadbdatabases", "MariaDBDatabase")
KEYSTONE_CATALOG_ENTRY = Kind("c5c3.io", "v1alpha1", "keystonecatalogentries", "KeystoneCatalogEntry")
RABBITMQ_VHOST = Kind("c5c3.io", "v1alpha1", "rabbitmqvhosts", "RabbitMQVhost")
CREDENTIAL_ROTATION = Kind("c5c3.io", "v1alpha1", "credentialrotations", "CredentialRotation", on_targets=False)
RABBITMQ_CLUSTER = Kind("rabbitmq.com", "v1beta1", "rabbitmqclusters", "RabbitmqCluster")
BROKER_VHOST = Kind("rabbitmq.com", "v1beta1", "vhosts", "Vhost")
BROKER_USER = Kind("rabbitmq.com", "v1beta1", "users", "User")
BROKER_PERMISSION = Kind("rabbitmq.com", "v1beta1", "permissions", "Permission")
MARIADB = Kind("k8s.mariadb.com", "v1alpha1", "mariadbs", "MariaDB")
DATABASE = Kind("k8s.mariadb.com", "v1alpha1", "databases", "Database")
CERTIFICATE = Kind("cert-manager.io", "v1", "certificates", "Certificate")
KORC_APPLICATION_CREDENTIAL = Kind(KORC_GROUP, "v1alpha1", "applicationcredentials", "ApplicationCredential")
KORC_DOMAIN = Kind(KORC_GROUP, "v1alpha1", "domains", "Domain")
KORC_ENDPOINT = Kind(KORC_GROUP, "v1alpha1", "endpoints", "Endpoint")
KORC_KEYSTONE_GROUP = Kind(KORC_GROUP, "v1alpha1", "groups", "Group")
KORC_PROJECT = Kind(KORC_GROUP, "v1alpha1", "projects", "Project")
KORC_REGION = Kind(KORC_GROUP, "v1alpha1", "regions", "Region")
KORC_ROLE = Kind(KORC_GROUP, "v1alpha1", "roles", "Role")
KORC_ROLE_ASSIGNMENT = Kind(KORC_GROUP, "v1alpha1", "roleassignments", "RoleAssignment")
KORC_SERVICE = Kind(KORC_GROUP, "v1alpha1", "services", "Service")
KORC_USER = Kind(KORC_GROUP, "v1alpha1", "users", "User")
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
POD = Kind("", "v1", "pods", "Pod")
POD_CONTROLLERS = tuple(
    Kind("apps", "v1", f"{name.lower()}s", name) for name in ("Deployment", "ReplicaSet", "StatefulSet", "DaemonSet")
)
