"""The subset of a ControlPlane's spec that orders read, and its parser."""

from collections.abc import Iterator, Mapping
from contextlib import suppress
from copy import deepcopy
from datetime import UTC, datetime, timedelta
from typing import Any, ClassVar, NamedTuple, Self

from pydantic import AwareDatetime, ConfigDict, Field, ValidationError, model_validator
from pydantic_core import ErrorDetails

from activities.api.kubernetes.meta import Model

# -- the spec ----------------------------------------------------------------------------------------------------------
# The subset of a ControlPlane's spec that orders read. `controlplane` applies the defaults.

NOTICE = timedelta(days=14)
"""How long before a namespace's end date its orders, `doctor` and an alert name that date."""
_MOST_KEYS_SHOWN = 5


def is_empty(value: object) -> bool:
    """True for the default of the value's type. It is then not serialized, because every step's input has the spec."""
    return value == type(value)()


class ClusterRef(Model):
    """Names a cluster: a registered target cluster, or in `clusterRef` a MariaDB or a RabbitmqCluster."""

    name: str = ""


class NamespaceRef(Model):
    """Names the namespace in which a service runs. An empty name means the plane's namespace."""

    name: str = ""


class Gateway(Model):
    """The host name under which a Gateway exposes Keystone outside its cluster."""

    hostname: str = ""


class SecretRef(Model):
    """Names a Secret. The caller chooses the key."""

    name: str = ""


class SecretKeyRef(SecretRef):
    """Names a key of a Secret."""

    key: str = ""


class DatabaseTls(Model):
    """TLS settings for connections to a database."""

    mode: str = ""
    ca_bundle_secret_ref: SecretRef = SecretRef()

    @property
    def enabled(self) -> bool:
        return self.mode not in ("", "disabled")


class Database(Model):
    """A MariaDB that the plane runs (`clusterRef`), or an external one (`host`)."""

    cluster_ref: ClusterRef = ClusterRef()
    host: str = ""
    database: str = ""
    credentials_mode: str = ""
    tls: DatabaseTls = DatabaseTls()


class Messaging(Model):
    """The plane's RabbitMQ. Without `clusterRef` it is an external broker, on which no vhost can be ordered."""

    cluster_ref: ClusterRef = ClusterRef()


class Infrastructure(Model):
    """Backing services that the plane's services share."""

    database: Database | None = None
    published_database_endpoint: str = ""
    messaging: Messaging | None = None
    published_messaging_endpoint: str = ""


class DedicatedServices(Model):
    """Backing services that only Keystone uses."""

    database: Database | None = None


class ExternalKeystone(Model):
    """The address of a Keystone that the plane does not run."""

    auth_url: str = Field("", alias="authURL")
    endpoint_type: str = "public"
    ca_bundle_secret_ref: SecretKeyRef = SecretKeyRef()


class KeystoneSpec(Model):
    """The plane's Keystone. `mode` is Managed or External."""

    mode: str = "Managed"
    external: ExternalKeystone = ExternalKeystone()
    namespace: NamespaceRef = NamespaceRef()
    target_cluster_ref: ClusterRef = ClusterRef()
    public_endpoint: str = ""
    gateway: Gateway = Gateway()
    ca_bundle_secret_ref: SecretKeyRef = SecretKeyRef()
    database_credentials_mode: str = ""
    dedicated_backing_services: DedicatedServices = DedicatedServices()


class Services(Model):
    """The plane's `spec.services`. Keystone is parsed in full, and of each other service only the namespace."""

    model_config = ConfigDict(extra="allow")

    keystone: KeystoneSpec = KeystoneSpec()

    @model_validator(mode="before")
    @classmethod
    def _only_namespaces(cls, raw: Any) -> Any:
        if not isinstance(raw, dict):
            return raw
        services = {}
        for service, spec in raw.items():
            match service, spec:
                case "keystone", _:
                    services[service] = spec
                case _, {"namespace": {"name": str(name)}} if name:
                    services[service] = {"namespace": {"name": name}}
        return services

    @property
    def namespaces(self) -> set[str]:
        """The namespaces that the plane names for its services."""
        others = (spec["namespace"]["name"] for spec in (self.model_extra or {}).values())
        return {self.keystone.namespace.name, *others} - {""}


class CloudCredentialsRef(Model):
    """Names the Secret with the admin's `clouds.yaml` for K-ORC, and the entry in that file."""

    secret_name: str = ""
    cloud_name: str = ""


class AdminCredential(Model):
    """The admin user with which the plane and K-ORC log in to Keystone."""

    cloud_credentials_ref: CloudCredentialsRef = CloudCredentialsRef()
    password_secret_ref: SecretKeyRef = SecretKeyRef()
    user_name: str = ""
    project_name: str = ""
    domain_name: str = ""


def describe_unknown_keys(keys: tuple[str, ...]) -> str:
    """Names the first few keys, as in `the unknown key 'clusterRef'`. Empty if there are none."""
    if not keys:
        return ""
    return f"the unknown key{'s' if len(keys) > 1 else ''} {', '.join(map(repr, keys[:_MOST_KEYS_SHOWN]))}"


class ServiceRegistrations(Model):
    """Lists the namespaces, besides the plane's own, in which KeystoneServices are served.

    `unknown_keys` is not in the object. The parser below sets it.
    """

    allowed_namespaces: tuple[str, ...] = ()
    unknown_keys: tuple[str, ...] = Field((), exclude_if=is_empty)


class Korc(Model):
    """The plane's `spec.korc`: K-ORC's admin login, and who may register services."""

    admin_credential: AdminCredential = AdminCredential()
    service_registrations: ServiceRegistrations = ServiceRegistrations()


class SecretStoreRef(Model):
    """The External Secrets store that Secrets are delivered through."""

    kind: str = ""
    name: str = ""


class Subject(Model):
    """Names an existing group or person in Keystone. An empty `domain_name` is the plane's domain."""

    noun: ClassVar[str]
    """The field of a KeystoneRoleAssignment that names it, which is also Keystone's term."""

    name: str
    domain_name: str = ""

    def __str__(self) -> str:
        return f"{self.noun} {self.name!r} of domain {self.domain_name!r}"

    def with_default(self, domain_name: str) -> Self:
        """Returns the subject with this domain filled in, unless it already names one."""
        return type(self)(name=self.name, domain_name=self.domain_name or domain_name)


class Group(Subject):
    noun = "group"


class Person(Subject):
    """A user that no order has created."""

    noun = "user"


class AllowedProject(Model):
    """An existing project in Keystone. Orders name it by name and domain, and get the project with this id."""

    name: str = ""
    domain_name: str = ""
    id: str = ""
    adopt_roles: bool = Field(False, exclude_if=is_empty)

    def __str__(self) -> str:
        return f"project {self.name!r} of domain {self.domain_name!r}"


QuotaValues = dict[str, dict[str, int]]
"""Limits by service and key, such as `{"compute": {"cores": 100}}`."""


def describe_quotas(values: QuotaValues) -> str:
    """Lists the limits in the form that `plane assign --quota` takes, such as `compute.cores=100`."""
    return ", ".join(
        f"{service}.{key}={value}" for service, limits in values.items() for key, value in sorted(limits.items())
    )


class Quotas(Model):
    """The limits of a project, by the keys of Nova, Cinder and Neutron. -1 is unlimited."""

    compute: dict[str, int] = Field(default_factory=dict)
    volume: dict[str, int] = Field(default_factory=dict)
    network: dict[str, int] = Field(default_factory=dict)

    @property
    def by_service(self) -> QuotaValues:
        """The limits of the services that have any."""
        return {service: limits for service, limits in self if limits}

    def overridden_by(self, other: Quotas) -> Quotas:
        """Returns these limits with those of `other`, key by key."""
        return Quotas(**{service: limits | getattr(other, service) for service, limits in self})


SERVICE_NAMES = {"compute": "Nova", "volume": "Cinder", "network": "Neutron"}


class QuotaUsage(NamedTuple):
    """One quota as a service reports it. `used` includes what is reserved."""

    limit: int
    used: int


type ServiceQuotas = Mapping[str, Mapping[str, QuotaUsage] | str]
"""For each service, a project's quotas by key, or the error with which reading them has failed."""


class QuotaEndpoints(Model):
    """The URLs of the services in `Quotas`. They receive the admin's token, so they never come from the catalog."""

    compute: str = ""
    volume: str = ""
    network: str = ""

    @property
    def by_service(self) -> dict[str, str]:
        """The URLs that are set."""
        return {service: url for service, url in self if url}


class AssignmentFields(Model):
    """The keys that an entry of `namespaceAssignments` may have. They include all that CobaltCore defines."""

    namespace: str
    target_cluster_ref: ClusterRef = ClusterRef()
    allowed_roles: tuple[str, ...] = ()
    allowed_groups: tuple[Group, ...] = ()
    allowed_user_domains: tuple[str, ...] = Field((), exclude_if=is_empty)
    allowed_projects: tuple[AllowedProject, ...] = ()
    allow_catalog_entries: bool = False
    retain_projects: bool = Field(False, exclude_if=is_empty)
    project_tags: tuple[str, ...] = Field((), exclude_if=is_empty)
    expires_at: AwareDatetime | None = Field(None, gt=datetime.fromtimestamp(0, UTC), exclude_if=lambda at: at is None)
    quota_class: str = Field("", exclude_if=is_empty)
    quotas: Quotas = Field(Quotas(), exclude_if=is_empty)
    project_quotas: dict[str, Quotas] = Field(default_factory=dict, exclude_if=is_empty)


class NamespaceAssignment(AssignmentFields):
    """Allows orders on one cluster, from one namespace or from all that match a prefix such as `pr-*`.

    These fields are not in the object. The parser below sets them:

    unknown_keys    the path of each unknown key
    invalid         describes the first invalid value
    meant_clusters  the texts in those values that could name a cluster, as in `clusterRef: {name: edge}`
    class_quotas    the limits of `quota_class`. None if that class does not exist, or the entry has none
    """

    unknown_keys: tuple[str, ...] = Field((), exclude_if=is_empty)
    invalid: str = Field("", exclude_if=is_empty)
    meant_clusters: tuple[str, ...] = Field((), exclude_if=is_empty)
    class_quotas: Quotas | None = Field(None, exclude_if=lambda quotas: quotas is None)

    @property
    def mistake(self) -> str:
        """Describes what is wrong with the entry, such as `the unknown key 'clusterRef'`. Empty if nothing is."""
        return f"an invalid value ({self.invalid})" if self.invalid else describe_unknown_keys(self.unknown_keys)

    @property
    def place(self) -> tuple[str, str]:
        """The assigned namespace and its cluster's name, which is "" for the management cluster."""
        return self.namespace, self.target_cluster_ref.name

    @property
    def lacks_class(self) -> bool:
        return bool(self.quota_class) and self.class_quotas is None

    @property
    def shared_quotas(self) -> Quotas:
        """The limits of each project without an override: those of the class, overridden by `quotas`."""
        return self.class_quotas.overridden_by(self.quotas) if self.class_quotas else self.quotas

    @property
    def quota_services(self) -> set[str]:
        """The services for which any project of the namespace has a quota."""
        maps = (self.shared_quotas, *self.project_quotas.values())
        return {service for quotas in maps for service in quotas.by_service}

    def has_expired(self, now: datetime) -> bool:
        return self.expires_at is not None and self.expires_at <= now

    def expires_soon(self, now: datetime) -> bool:
        """True during the `NOTICE` before the end date."""
        return self.expires_at is not None and timedelta() < self.expires_at - now <= NOTICE


class ControlPlaneSpec(Model):
    """The part of a ControlPlane's spec that orders read."""

    region: str = "RegionOne"
    infrastructure: Infrastructure = Infrastructure()
    secret_store_ref: SecretStoreRef = SecretStoreRef()
    services: Services = Services()
    korc: Korc = Korc()
    namespace_assignments: tuple[NamespaceAssignment, ...] = ()
    quota_endpoints: QuotaEndpoints = Field(QuotaEndpoints(), exclude_if=is_empty)


# -- mistakes ----------------------------------------------------------------------------------------------------------
# Parses the parts of a ControlPlane so that a mistake affects only the part that has it.
#
# The CRD keeps unknown keys, and a value can be older than the schema that would reject it. An admission policy rejects
# new unknown keys in the lists of namespaces, but stored ones remain. So nothing here raises an error for a mistake:
#
# - An entry with an unknown key applies to the orders that it has provisioned, and to no new one.
# - An entry with an invalid value grants nothing, but keeps its place and its end date, so that no prefix applies
# instead.
# - Any other invalid value is left out, so that `revoke` and teardowns can use the rest.
#
# `activities.api.orders.gates` turns the recorded mistakes into the orders' conditions.

_LONGEST_PATH = 120
_UNKNOWN_KEY = "extra_forbidden"
_KEYS_WITHOUT_CLUSTER = {field.alias for field in AssignmentFields.model_fields.values()} - {"targetClusterRef"}


def parse_valid_values[Parsed: Model](model: type[Parsed], raw: Mapping[str, Any]) -> tuple[Parsed, str]:
    """Parses `raw` without its invalid values. Also returns a description of the first of them, or ""."""
    problem = ""
    while True:
        try:
            return model.model_validate(raw), problem
        except ValidationError as error:
            first = error.errors()[0]
            if not problem:
                problem, raw = _describe(first), deepcopy(raw)
            if not _remove(raw, first["loc"]):
                raise


def parse_quota_classes(spec: Mapping[str, Any]) -> dict[str, Quotas]:
    """Parses `quotaClasses` of a plane's unparsed spec. A class with an invalid value counts as missing."""
    stored = spec.get("quotaClasses")
    classes = {}
    for name, raw in stored.items() if isinstance(stored, dict) else ():
        with suppress(ValidationError):
            classes[name] = Quotas.model_validate(raw)
    return classes


def parse_entry(
    raw: Mapping[str, Any], classes: Mapping[str, Quotas] | None = None, *, accepts_any_key: bool = False
) -> NamespaceAssignment:
    """Parses an entry of `namespaceAssignments` that has a namespace, and records its mistakes and its class."""
    try:
        fields = AssignmentFields.model_validate(raw, extra="ignore" if accepts_any_key else "forbid")
        entry = NamespaceAssignment(**dict(fields))
    except ValidationError as error:
        entry = _entry_with_mistakes(raw, error.errors())
    if classes and entry.quota_class in classes:
        return entry.model_copy(update={"class_quotas": classes[entry.quota_class]})
    return entry


def _entry_with_mistakes(raw: Mapping[str, Any], errors: list[ErrorDetails]) -> NamespaceAssignment:
    unknown = [error for error in errors if error["type"] == _UNKNOWN_KEY]
    invalid = [error for error in errors if error["type"] != _UNKNOWN_KEY]
    # A key such as `clusterRef` shows which cluster the entry was meant for.
    suspects = {key for error in errors if (key := str(error["loc"][0])) not in _KEYS_WITHOUT_CLUSTER}
    mistakes: dict[str, Any] = {
        "unknown_keys": tuple(map(_path, unknown)),
        "meant_clusters": tuple(sorted({text for key in suspects for text in _strings(raw[key])})),
    }
    if not invalid:
        return NamespaceAssignment(**dict(_fields_as_they_were_read(raw)), **mistakes)
    fields, _ = parse_valid_values(AssignmentFields, raw)
    return NamespaceAssignment(
        namespace=fields.namespace,
        target_cluster_ref=fields.target_cluster_ref,
        # If in doubt, retain, because a deleted project cannot be restored.
        retain_projects=fields.retain_projects or any(error["loc"] == ("retainProjects",) for error in invalid),
        expires_at=fields.expires_at,
        invalid=_describe(invalid[0]),
        **mistakes,
    )


def _fields_as_they_were_read(raw: Mapping[str, Any]) -> AssignmentFields:
    """Parses an entry that has unknown keys, for the orders that it has provisioned.

    Releases up to 0.9.0 read `allowed_roles` as `allowedRoles`, and so on. Those orders may depend on such a key.
    """
    try:
        return AssignmentFields.model_validate(raw, by_name=True)
    except ValidationError:
        return AssignmentFields.model_validate(raw)


def parse_registrations(raw: Any, *, accepts_any_key: bool = False) -> ServiceRegistrations:
    """Parses `korc.serviceRegistrations`, and records its unknown keys. Only a name in the list allows a namespace."""
    if not isinstance(raw, dict):
        return ServiceRegistrations()
    listed = raw.get("allowedNamespaces")
    unknown = [] if accepts_any_key else [key[:_LONGEST_PATH] for key in raw if key != "allowedNamespaces"]
    return ServiceRegistrations(
        allowed_namespaces=tuple(name for name in listed if isinstance(name, str)) if isinstance(listed, list) else (),
        unknown_keys=tuple(unknown),
    )


def _strings(value: Any) -> Iterator[str]:
    if isinstance(value, str) and value:
        yield value[:_LONGEST_PATH]
    elif isinstance(value, dict | list):
        for part in value.values() if isinstance(value, dict) else value:
            yield from _strings(part)


def _path(error: ErrorDetails) -> str:
    steps = (f"[{step}]" if isinstance(step, int) else f".{step}" for step in error["loc"])
    return "".join(steps).removeprefix(".")[:_LONGEST_PATH]


def _describe(error: ErrorDetails) -> str:
    return f"{_path(error)}: {error['msg']}"


def _remove(container: Any, location: tuple[int | str, ...]) -> bool:
    """Removes the value at this location, or the object that lacks it. Returns False if there is neither."""
    if not location:
        return False
    step = location[0]
    try:
        value = container[step]
    except KeyError, IndexError, TypeError:
        return False
    if not (isinstance(value, dict | list) and _remove(value, location[1:])):
        del container[step]
    return True
