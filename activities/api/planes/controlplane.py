"""The subset of a ControlPlane that orders read. A full upstream object parses too."""

from collections import Counter
from collections.abc import Iterable, Mapping
from datetime import datetime
from typing import Any

from pydantic import Field

from activities.api.children.naming import keystone_name_key
from activities.api.kubernetes.meta import Condition, Meta, Model, find_condition, is_condition_true
from activities.api.planes import plane_spec
from activities.api.planes.openbao import TENANT_STORE
from activities.api.planes.plane_spec import ControlPlaneSpec, Database, NamespaceAssignment, SecretKeyRef, is_empty
from activities.api.planes.prefixes import matching_entry_names

ADMIN_CREDENTIAL_READY = "AdminCredentialReady"
"""The plane's condition for which the Keystone kinds wait."""
DB_CREDENTIALS_READY = "DBCredentialsReady"
"""The plane's condition for which MariaDBDatabases wait."""

NOT_REPORTED = "NotReported"
"""The reason of `Ready` in the default status of our definition. No controller has written that condition."""

REFERENCE_FINALIZER = "c5c3.io/orc-teardown"
"""The finalizer of a plane that CobaltCore manages."""

DEFAULT_DOMAIN = "Default"
"""The domain of a plane that names none."""

MOST_NAMESPACES = 2000
"""The limit of `namespaceAssignments` and of `allowedNamespaces` in our definition. CobaltCore's has 32."""

BUILT_IN_SERVICES = ("glance", "placement", "barbican", "neutron", "cinder", "nova")
"""The services whose user and project `service-<name>` the plane creates itself, enabled or not."""

RESERVED_USERS = (*BUILT_IN_SERVICES, "neutron-nova", "hypervisor-operator")
"""The names of the users that a plane creates itself."""

PLANE_TYPES = frozenset({"identity", "compute", "image", "network", "placement", "block-storage", "key-manager"})
"""The service types that a plane registers itself, now or later."""


class ControlPlaneRef(Model):
    """An order's `spec.controlPlaneRef`. `namespace` defaults to the order's own."""

    name: str
    namespace: str = ""


class ControlPlaneStatus(Model):
    """The part of a ControlPlane's status that orders read."""

    conditions: tuple[Condition, ...] = ()


class ControlPlane(Model):
    """A parsed ControlPlane object. Its properties apply defaults to absent and to empty values alike.

    Read a stored object with `parse_plane`, which tolerates mistakes. These fields are not in the object:

    keystone_id    on a served plane, the id of the role `admin` in the Keystone that was probed
    invalid        describes the first invalid value outside the lists of namespaces
    for_new_order  the order has no children yet, so an entry with an unknown key does not allow it
    """

    metadata: Meta
    spec: ControlPlaneSpec = ControlPlaneSpec()
    status: ControlPlaneStatus = ControlPlaneStatus()
    keystone_id: str = ""
    invalid: str = Field("", exclude_if=is_empty)
    for_new_order: bool = Field(False, exclude_if=is_empty)

    @property
    def namespace(self) -> str:
        return self.metadata.namespace

    @property
    def key(self) -> str:
        return f"{self.metadata.namespace}/{self.metadata.name}"

    @property
    def external(self) -> bool:
        return self.spec.services.keystone.mode == "External"

    @property
    def auth_url(self) -> str:
        """The external Keystone's URL; empty on a Managed plane."""
        return self.spec.services.keystone.external.auth_url if self.external else ""

    @property
    def endpoint_type(self) -> str:
        return self.spec.services.keystone.external.endpoint_type or "public"

    @property
    def region(self) -> str:
        return self.spec.region or "RegionOne"

    @property
    def keystone_namespace(self) -> str:
        return self.spec.services.keystone.namespace.name or self.namespace

    @property
    def keystone_cluster(self) -> str:
        """The name of the target cluster that runs Keystone and its database, or "" for the management cluster."""
        return self.spec.services.keystone.target_cluster_ref.name

    @property
    def database(self) -> Database | None:
        """The settings of Keystone's database, dedicated or shared. None for an external Keystone."""
        if self.external:
            return None
        return self.spec.services.keystone.dedicated_backing_services.database or self.spec.infrastructure.database

    @property
    def issues_credentials(self) -> bool:
        """True if OpenBao issues the credentials of the shared database."""
        keystone = self.spec.services.keystone
        shared = self.spec.infrastructure.database
        if self.external or keystone.dedicated_backing_services.database or shared is None:
            return False
        mode = keystone.database_credentials_mode or shared.credentials_mode or "Dynamic"
        return bool(shared.cluster_ref.name) and mode != "Static"

    @property
    def published_database_endpoint(self) -> str:
        """The `host:port` at which other clusters reach the shared database, or "" if it is not published."""
        return self.spec.infrastructure.published_database_endpoint

    @property
    def db_credentials_ready(self) -> bool:
        return is_condition_true(self.status.conditions, DB_CREDENTIALS_READY)

    @property
    def service_auth_url(self) -> str:
        """Keystone's URL for clients on the management cluster."""
        return self.auth_url_from("")

    def auth_url_from(self, cluster: str) -> str:
        """Returns Keystone's URL for clients on this cluster, or "" if the spec provides no address."""
        keystone = self.spec.services.keystone
        if self.external:
            return self.auth_url
        if cluster == self.keystone_cluster:
            return f"http://{self.metadata.name}-keystone.{self.keystone_namespace}.svc:5000/v3"
        if keystone.public_endpoint:
            return keystone.public_endpoint
        return f"https://{keystone.gateway.hostname}/v3" if keystone.gateway.hostname else ""

    @property
    def keystone_bundle(self) -> tuple[str, SecretKeyRef]:
        """Returns the spec's field that names the Secret with Keystone's CA, as its dotted path and its value.

        The value is empty for a Keystone that the plane runs on the management cluster.
        """
        keystone = self.spec.services.keystone
        if self.external:
            return "spec.services.keystone.external.caBundleSecretRef", keystone.external.ca_bundle_secret_ref
        ref = keystone.ca_bundle_secret_ref if self.keystone_cluster else SecretKeyRef()
        return "spec.services.keystone.caBundleSecretRef", ref

    def interface_from(self, cluster: str) -> str:
        """Returns the catalog interface, such as `internal`, that clients on this cluster are to use."""
        if self.external:
            return self.endpoint_type
        return "internal" if cluster == self.keystone_cluster else "public"

    @property
    def store_ref(self) -> dict[str, str]:
        """Kind and name of the External Secrets store through which credentials are delivered.

        A SecretStore is in the consuming namespace. The plane creates one in each namespace that may register services.
        """
        ref = self.spec.secret_store_ref
        if not ref.name:
            return {"kind": "SecretStore", "name": TENANT_STORE}
        return {"kind": ref.kind or "ClusterSecretStore", "name": ref.name}

    @property
    def has_default_store(self) -> bool:
        """True if `store_ref` names the store that `openbao setup-eso-tenant` creates."""
        return self.store_ref == {"kind": "SecretStore", "name": TENANT_STORE}

    @property
    def admin_user(self) -> str:
        return self.spec.korc.admin_credential.user_name or "admin"

    def reserves_user(self, name: str) -> bool:
        """True for the admin and the plane's own users, in any spelling that Keystone treats as equal."""
        return keystone_name_key(name) in map(keystone_name_key, (self.admin_user, *RESERVED_USERS))

    @property
    def admin_domain(self) -> str:
        return self.spec.korc.admin_credential.domain_name or DEFAULT_DOMAIN

    @property
    def admin_project(self) -> str:
        return self.spec.korc.admin_credential.project_name or "admin"

    @property
    def cloud_name(self) -> str:
        return self.spec.korc.admin_credential.cloud_credentials_ref.cloud_name or "admin"

    @property
    def domain_handle(self) -> str:
        """The name of the K-ORC Domain that imports the plane's admin domain."""
        return f"{self.metadata.name}-domain-default"

    @property
    def cred_ref(self) -> dict[str, str]:
        """The `cloudCredentialsRef` of K-ORC objects that only read. It names the admin's application credential."""
        secret = self.spec.korc.admin_credential.cloud_credentials_ref.secret_name or "k-orc-clouds-yaml"
        return {"secretName": secret, "cloudName": self.cloud_name}

    @property
    def managed_cred_ref(self) -> dict[str, str]:
        """The `cloudCredentialsRef` of K-ORC objects that create a resource. It names the admin's password login.

        The application credential is revoked when the plane is deleted. A child that used it could then no longer
        delete its resource in Keystone.
        """
        return {"secretName": f"{self.metadata.name}-admin-password-cloud", "cloudName": self.cloud_name}

    @property
    def admin_credential_ready(self) -> bool:
        return is_condition_true(self.status.conditions, ADMIN_CREDENTIAL_READY)

    @property
    def admin_credential_ready_since(self) -> datetime | None:
        condition = find_condition(self.status.conditions, ADMIN_CREDENTIAL_READY)
        if condition is None or condition.status != "True":
            return None
        return condition.last_transition_time

    @property
    def paused(self) -> bool:
        return is_paused(self.metadata.annotations)

    def lean(self) -> ControlPlane:
        """Returns the plane without the fields that gates and decisions ignore, to keep histories small."""
        annotations = {key: value for key, value in self.metadata.annotations.items() if key in (PAUSED, ACCEPT)}
        meta = self.metadata.model_copy(
            update={
                "annotations": annotations,
                "labels": {},
                "finalizers": (),
                "owner_references": (),
                "managed_fields": (),
            }
        )
        conditions = tuple(condition.model_copy(update={"message": ""}) for condition in self.status.conditions)
        status = self.status.model_copy(update={"conditions": conditions})
        return self.model_copy(update={"metadata": meta, "status": status})

    def assignment(self, namespace: str, cluster: str) -> NamespaceAssignment | None:
        """Returns the entry of `spec.namespaceAssignments` that applies to this namespace on this cluster, or None."""
        for name in matching_entry_names(namespace, self.namespace):
            if entry := self.entry_named(name, cluster):
                return entry
        return None

    def entry_named(self, name: str, cluster: str) -> NamespaceAssignment | None:
        """Returns the first entry with exactly this namespace or prefix on this cluster. Later ones grant nothing."""
        return next((entry for entry in self.spec.namespace_assignments if entry.place == (name, cluster)), None)

    def mistaken_entry(self, namespace: str, cluster: str) -> NamespaceAssignment | None:
        """Returns the entry with a mistake that applies to this namespace on this cluster, or was meant to."""
        entries = self.spec.namespace_assignments
        for name in matching_entry_names(namespace, self.namespace):
            if entry := self.entry_named(name, cluster):
                return entry if entry.mistake else None
            if meant := next(
                (each for each in entries if each.namespace == name and cluster in each.meant_clusters), None
            ):
                return meant
        return None

    def as_for_new_order(self) -> ControlPlane:
        return self.model_copy(update={"for_new_order": True})

    def duplicate_assignments(self) -> list[tuple[str, str]]:
        """Returns namespace and cluster of each assignment that is listed more than once."""
        counts = Counter(entry.place for entry in self.spec.namespace_assignments)
        return [place for place, count in counts.items() if count > 1]

    def assigns(self, namespace: str, cluster: str) -> bool:
        return self.assignment(namespace, cluster) is not None

    def registers(self, namespace: str) -> bool:
        """True if a KeystoneService may be in this namespace: the plane's own, a service's, or an allowed one."""
        return self.is_own_namespace(namespace) or namespace in self.spec.korc.service_registrations.allowed_namespaces

    def is_own_namespace(self, namespace: str) -> bool:
        """True for the plane's namespace, and for those of its services."""
        return namespace == self.namespace or namespace in self.spec.services.namespaces


PAUSED = "c5c3.io/paused"
"""Annotation of an order or a plane that stops all writes except the status."""


def is_paused(annotations: Mapping[str, str] | None) -> bool:
    """True if these annotations pause their order or plane. Only the exact value `true` does."""
    return annotations is not None and annotations.get(PAUSED) == "true"


ACCEPT = "c5c3.io/accept-keystone"
"""Annotation of a served plane: the id of another Keystone that it may move to, although it has children."""


def with_namespace_lists(
    plane: ControlPlane, entries: Iterable[NamespaceAssignment], allowed_namespaces: Iterable[str]
) -> ControlPlane:
    """Returns the plane with only these `namespaceAssignments` and `allowedNamespaces`."""
    registrations = plane.spec.korc.service_registrations.model_copy(
        update={"allowed_namespaces": tuple(allowed_namespaces)}
    )
    korc = plane.spec.korc.model_copy(update={"service_registrations": registrations})
    spec = plane.spec.model_copy(update={"korc": korc, "namespace_assignments": tuple(entries)})
    return plane.model_copy(update={"spec": spec})


def parse_plane(raw: Mapping[str, Any]) -> ControlPlane:
    """Parses a stored plane. Its mistakes are recorded and not raised, as `plane_spec` describes."""
    return _parse_with_entries(raw, stored_entries(raw))


def parse_plane_for_namespace(raw: Mapping[str, Any], namespace: str, cluster: str) -> ControlPlane:
    """Parses the plane for one namespace on one cluster, without the entries about other namespaces.

    Parsing all entries would cost more than the rest of an admission.
    """
    names = matching_entry_names(namespace, raw["metadata"].get("namespace", ""))
    plane = _parse_with_entries(raw, [entry for entry in stored_entries(raw) if entry["namespace"] in names])
    relevant = (plane.assignment(namespace, cluster), plane.mistaken_entry(namespace, cluster))
    entries = {entry.place: entry for entry in relevant if entry}
    allowed = {namespace}.intersection(plane.spec.korc.service_registrations.allowed_namespaces)
    return with_namespace_lists(plane.lean(), entries.values(), allowed)


def parse_plane_without_entries(raw: Mapping[str, Any]) -> ControlPlane:
    """Parses a stored plane without its `namespaceAssignments`."""
    return _parse_with_entries(raw, [])


def _parse_with_entries(raw: Mapping[str, Any], entries: Iterable[Mapping[str, Any]]) -> ControlPlane:
    spec = raw.get("spec") or {}
    plane, invalid = plane_spec.parse_valid_values(ControlPlane, {**raw, "spec": without_namespace_lists(spec)})
    # CobaltCore's CRD drops the keys that it does not define, so a key that we do not know is from a newer CobaltCore.
    accepts_any_key = REFERENCE_FINALIZER in plane.metadata.finalizers
    registrations = plane_spec.parse_registrations(_stored_registrations(spec), accepts_any_key=accepts_any_key)
    classes = plane_spec.parse_quota_classes(spec)
    lists = {
        "korc": plane.spec.korc.model_copy(update={"service_registrations": registrations}),
        "namespace_assignments": tuple(
            plane_spec.parse_entry(entry, classes, accepts_any_key=accepts_any_key) for entry in entries
        ),
    }
    return plane.model_copy(update={"spec": plane.spec.model_copy(update=lists), "invalid": invalid})


def stored_entries(raw: Mapping[str, Any]) -> list[dict[str, Any]]:
    """Returns a plane's unparsed `namespaceAssignments`. An item without a namespace applies to no order."""
    listed = (raw.get("spec") or {}).get("namespaceAssignments")
    if not isinstance(listed, list):
        return []
    return [entry for entry in listed if isinstance(entry, dict) and isinstance(entry.get("namespace"), str)]


def _stored_registrations(spec: Mapping[str, Any]) -> Any:
    korc = spec.get("korc")
    return korc.get("serviceRegistrations") if isinstance(korc, dict) else None


def allowed_namespaces(spec: Mapping[str, Any]) -> tuple[str, ...]:
    """Returns `korc.serviceRegistrations.allowedNamespaces` of a plane's unparsed spec."""
    return plane_spec.parse_registrations(_stored_registrations(spec)).allowed_namespaces


def without_namespace_lists(spec: Mapping[str, Any]) -> dict[str, Any]:
    """Returns a plane's unparsed spec without its two lists of namespaces, which grow with the tenants."""
    rest = {field: value for field, value in spec.items() if field != "namespaceAssignments"}
    if isinstance(korc := spec.get("korc"), dict):
        rest["korc"] = {field: value for field, value in korc.items() if field != "serviceRegistrations"}
    return rest
