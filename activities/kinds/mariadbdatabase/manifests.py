"""Names and manifests of a MariaDBDatabase's children.

A manifest is complete and deterministic. That matters most for the ExternalSecret, because any change to it makes the
engine create another SQL user.
"""

import hashlib
from collections.abc import Mapping
from typing import Any

from activities.api.children.model import Child
from activities.api.children.naming import child_prefix, claim_name, ownership_labels
from activities.api.children.ownership import OwnershipMarks
from activities.api.kubernetes.kinds import (
    DATABASE,
    EXTERNAL_SECRET,
    MARIADB,
    SECRET,
    SERVICE_ACCOUNT,
    VAULT_DYNAMIC_SECRET,
)
from activities.api.kubernetes.meta import Model
from activities.api.orders.identity import OrderRef
from activities.api.orders.inherited import InheritedMetadata
from activities.api.planes.controlplane import ControlPlane
from activities.api.planes.openbao import CLIENT, OpenBaoAddress, Role, creds_path
from activities.api.specs.mariadbdatabase import DELETE, MariaDBDatabaseSpec
from activities.api.steps.payloads import ObservedOrder
from activities.delivery.secret import delivered_secret, marks_with_delivered_secret
from activities.kinds.mariadbdatabase import sql
from activities.kinds.mariadbdatabase.sql import SchemaName

SEGMENT = "database"

ACCOUNT = "order-db-creds"
"""External Secrets logs in to OpenBao as this ServiceAccount, for every order of a plane."""

SCHEMA_KEY = "c5c3.io/schema-key"
"""Label of a schema's claim: the key that marks the schema on the server (see `schema`).

The key is a random UUID. Claims of earlier releases have their creator's uid as the key, or have no key.
"""

SCHEMA_CREATOR = "c5c3.io/schema-creator"
"""Label of a schema's claim: the uid of the order that created the claim."""

SCHEMA_NAME = "c5c3.io/schema-name"
"""Annotation of a retained schema's claim, whose own name is a hash."""
SCHEMA_LOST = "c5c3.io/schema-lost"
"""Annotation of a schema's claim: `<uid of the order>/<time>` at which the order found the schema dropped."""

SCHEMA_HASH = "c5c3.io/schema-hash"
"""Label of a Database: a digest of its schema's name, because the API server cannot select by `spec.name`."""

REVOKED = "c5c3.io/revoked-user"
"""Annotation of the ExternalSecret: the fingerprint of a user that lost its access. Setting it causes one fetch."""

REPLACES = "c5c3.io/replaces"
"""Annotation of the ExternalSecret: the credential whose replacement was requested. Setting it causes one fetch."""

REFRESH_HOURS = 24
"""The interval at which External Secrets fetches a new credential."""

REFRESH_PASSED_ON = "c5c3.io/refresh-passed-on-at"
"""Annotation of the ExternalSecret: when the order's annotation for a refresh has last caused a fetch."""

REVOKED_UP_TO = "c5c3.io/revoked-up-to"
"""Annotation of the ExternalSecret: the credentials that were issued up to this time are revoked."""

CONNECTIONS_LEFT = "c5c3.io/connections-left"
"""Annotation of the ExternalSecret: the value of `REVOKED_UP_TO` at which connections could not be closed."""

CONNECTIONS_REMARK = "c5c3.io/connections-remark"
"""Annotation of the ExternalSecret: the remark on those connections for the order's condition. 0.4.0 wrote none."""

SKIP = "Skip"
"""mariadb-operator's cleanup policy that keeps the schema when its Database is deleted."""

Body = dict[str, Any]


class DatabaseOrder(Model):
    """Holds all that the manifests depend on: the order, its plane, and OpenBao's address (`bao`).

    new       the order has reported no OpenBao role yet, or no child shows that it has used the schema
    refresh   the order's annotation that requests a new credential
    replaces  the name of the delivered credential, if its replacement is requested
    revokes   the time at which that credential was issued, if it and all older ones are to end at once
    """

    ref: OrderRef
    uid: str
    namespace_uid: str = ""
    spec: MariaDBDatabaseSpec
    plane: ControlPlane
    bao: OpenBaoAddress = OpenBaoAddress()
    new: bool = False
    inherited: InheritedMetadata = InheritedMetadata()
    refresh: str = ""
    replaces: str = ""
    revokes: str = ""
    connection_limit: int = 0

    @property
    def schema_name(self) -> str:
        return self.spec.effective_name(self.ref.name)

    @property
    def sql_name(self) -> SchemaName:
        """The schema's name for SQL. Raises ValueError unless the order has passed `check_server_and_name`."""
        return SchemaName(self.schema_name)

    @property
    def mariadb(self) -> str:
        """Returns the name of the plane's MariaDB. The gates refuse a plane without one."""
        return self.plane.database.cluster_ref.name if self.plane.database else ""

    @property
    def role(self) -> Role:
        return sql.role(self.sql_name, self.plane.keystone_namespace, self.connection_limit)

    @property
    def role_name(self) -> str:
        return role_name(self.ref, self.plane.namespace)

    @property
    def claiming_role_name(self) -> str:
        return claiming_role_name(self.ref, self.plane.namespace)


def prefix(order: OrderRef) -> str:
    return child_prefix(order, SEGMENT)


def credentials_name(order: OrderRef) -> str:
    """Returns the name that the generator, the ExternalSecret and its Secret beside the plane share."""
    return f"{prefix(order)}credentials"


def database_name(order: OrderRef) -> str:
    return f"{prefix(order)}database"


def unrevoked_name(order: OrderRef) -> str:
    """Returns the name of the Lease that records that the users of a deleted order have not been revoked."""
    return f"{prefix(order)}unrevoked"


def role_name(order: OrderRef, plane_namespace: str) -> str:
    """Returns the name of the order's role in OpenBao. A plane may use only the roles below `order.<namespace>.`."""
    return f"order.{plane_namespace}.{prefix(order).removesuffix('-')}"


def claiming_role_name(order: OrderRef, plane_namespace: str) -> str:
    """Returns the name of the temporary role that creates or drops the schema, after checking its owner."""
    return f"order.{plane_namespace}.{prefix(order)}claim"


def checking_role_name(order: OrderRef, plane_namespace: str) -> str:
    """Returns the name of the temporary role that looks users up on the server, or closes their connections."""
    return f"order.{plane_namespace}.{prefix(order)}check"


def schema_of(spec: Mapping[str, Any], name: str) -> str:
    """Returns the schema that a Database with this spec and name declares."""
    return spec.get("name") or name


def declared_schema(database: Child) -> SchemaName | None:
    return SchemaName.parse(schema_of(database.spec, database.metadata.name))


def mariadb_of(database: Child) -> str:
    return str((database.spec.get("mariaDbRef") or {}).get("name", ""))


def schema_label(schema_name: str) -> dict[str, str]:
    return {SCHEMA_HASH: hashlib.sha256(schema_name.encode()).hexdigest()[:16]}


def marks(order: OrderRef, uid: str) -> OwnershipMarks:
    return marks_with_delivered_secret(SEGMENT, order, uid)


def claim(order: DatabaseOrder) -> str:
    """Returns the name of the Lease that claims the order's schema."""
    plane = order.plane
    return claim_of(plane.key, plane.keystone_cluster, plane.keystone_namespace, order.mariadb, order.schema_name)


def wanted_claim(ref: OrderRef, order: ObservedOrder, plane: ControlPlane | None) -> str:
    """Returns the name of the Lease that claims the schema in the order's spec."""
    if plane is None:
        return ""
    return claim(
        DatabaseOrder(ref=ref, uid=order.uid, spec=MariaDBDatabaseSpec.model_validate(order.spec), plane=plane)
    )


def claim_of(plane_key: str, cluster: str, namespace: str, mariadb: str, schema_name: str) -> str:
    """Returns the name of the Lease that claims a schema on this MariaDB."""
    # Hex-encode the name so that `claim_name` preserves its case, because schema names can be case-sensitive.
    return claim_name(plane_key, "Database", f"{cluster}/{namespace}/{mariadb}", schema_name.encode().hex())


def mariadb(order: DatabaseOrder) -> Body:
    """Identifies the shared MariaDB, which an order only reads."""
    return {"kind": MARIADB, "metadata": {"name": order.mariadb, "namespace": order.plane.keystone_namespace}}


def database(order: DatabaseOrder, live: Child | None = None) -> Body:
    """Returns the Database. It is in the MariaDB's namespace, because mariadb-operator looks for the server there.

    live  the existing Database, if any. The manifest then keeps its character set and collation, which are immutable.
          It also keeps its retry interval and adds no label `SCHEMA_HASH`, because neither is worth a write
    """
    initial = {"characterSet": sql.CHARACTER_SET, "collate": sql.COLLATION, "retryInterval": "30s"}
    if live is not None:
        initial = {field: live.spec[field] for field in initial if field in live.spec}
    spec = {
        "mariaDbRef": {"name": order.mariadb, "waitForIt": True},
        "name": order.schema_name,
        "cleanupPolicy": cleanup_policy(order.spec),
        **initial,
    }
    labels = ownership_labels(order.ref)
    if live is None or SCHEMA_HASH in live.metadata.labels:
        labels = labels | schema_label(order.schema_name)
    meta = {"name": database_name(order.ref), "namespace": order.plane.keystone_namespace, "labels": labels}
    return {"kind": DATABASE, "metadata": meta, "spec": spec}


def cleanup_policy(spec: MariaDBDatabaseSpec) -> str:
    """Translates the order's deletion policy into mariadb-operator's `cleanupPolicy`."""
    return "Delete" if spec.effective_policy == DELETE else SKIP


def service_account(plane_namespace: str) -> Body:
    """Returns the ServiceAccount that all orders of the plane share. It therefore has no labels and no owner."""
    return {"kind": SERVICE_ACCOUNT, "metadata": {"name": ACCOUNT, "namespace": plane_namespace}}


def generator(order: DatabaseOrder) -> Body:
    """Returns the VaultDynamicSecret that tells External Secrets how to log in to OpenBao and which role to read."""
    provider: Body = {
        "server": order.bao.server,
        "version": "v2",
        "auth": {
            "kubernetes": {
                "mountPath": order.bao.mount,
                "role": "order-db",
                "serviceAccountRef": {"name": ACCOUNT},
            }
        },
        "caProvider": {"type": "Secret", "name": CLIENT, "key": "ca.crt"},
        "tls": {"certSecretRef": {"name": CLIENT}, "keySecretRef": {"name": CLIENT}},
    }
    if order.bao.namespace:
        provider["namespace"] = order.bao.namespace
    if order.bao.auth_namespace is not None:
        provider["auth"]["namespace"] = order.bao.auth_namespace
    spec = {"path": creds_path(order.role_name), "method": "GET", "provider": provider}
    return {"kind": VAULT_DYNAMIC_SECRET, "metadata": _metadata_in_plane_namespace(order), "spec": spec}


def external_secret(order: DatabaseOrder) -> Body:
    """Returns the ExternalSecret that fetches a credential daily. Its Secret gets labels, so the watcher sees it."""
    generator_ref = {
        "apiVersion": "generators.external-secrets.io/v1alpha1",
        "kind": VAULT_DYNAMIC_SECRET.kind,
        "name": credentials_name(order.ref),
    }
    spec = {
        "refreshInterval": f"{REFRESH_HOURS}h",
        "target": {
            "name": credentials_name(order.ref),
            "creationPolicy": "Owner",
            "template": {"metadata": {"labels": ownership_labels(order.ref)}},
        },
        "dataFrom": [{"sourceRef": {"generatorRef": generator_ref}}],
    }
    return {"kind": EXTERNAL_SECRET, "metadata": _metadata_in_plane_namespace(order), "spec": spec}


def credentials(order: DatabaseOrder) -> Body:
    """Identifies the Secret that External Secrets writes beside the plane. An order only reads it."""
    return {"kind": SECRET, "metadata": {"name": credentials_name(order.ref), "namespace": order.plane.namespace}}


def delivered_secret_manifest(order: DatabaseOrder) -> Body:
    return delivered_secret(order.ref, order.uid, order.namespace_uid, order.inherited)


def _metadata_in_plane_namespace(order: DatabaseOrder) -> Body:
    name = credentials_name(order.ref)
    return {"name": name, "namespace": order.plane.namespace, "labels": ownership_labels(order.ref)}
