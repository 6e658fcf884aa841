"""`new service`: the orders that an OpenStack service needs."""

import difflib
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import PurePosixPath

from os_service_types import ServiceTypes

from activities.api.kubernetes import kinds
from activities.api.kubernetes.secret import ENV, URL
from activities.clients.kube.cluster import Object
from worker.cli.manifests import printing

# -- service types -----------------------------------------------------------------------------------------------------
# What each type of OpenStack service needs besides the settings that all of them share.


@dataclass(frozen=True, kw_only=True)
class ServiceTypeSettings:
    """The settings of one type of service. A section is written as the prefix of its variables.

    port            the conventional port of its API
    http_probe      it answers `GET /` with 200, even without a token
    migrate         the lines of an idempotent `sh -e` script that creates or upgrades its schemas
    before_start    the lines of a script that runs before each pod starts, possibly in several pods at once
    databases       the variable for each database's URL, by the suffix of the order's name
    needs_database  it cannot run without a database
    needs_vhost     it cannot run without RabbitMQ
    needs_store     it stores data outside its database
    values          further variables
    base_url        the variable for its own URL, without the API version
    clients         the sections with which it calls other services, using its own account
    trustee         the section for its credential as a trustee, if it uses trusts
    ca_files        further variables that name Keystone's CA, which a client also needs to get a service token
    regions         the variables that name the region of the services that it calls
    """

    port: int | None = None
    http_probe: bool = False
    migrate: tuple[str, ...] = ()
    before_start: tuple[str, ...] = ()
    databases: Mapping[str, str] = field(default_factory=lambda: {"db": "OS_DATABASE__CONNECTION"})
    needs_database: bool = True
    needs_vhost: bool = False
    needs_store: bool = False
    values: Mapping[str, str] = field(default_factory=dict)
    base_url: str = ""
    clients: tuple[str, ...] = ()
    trustee: str = ""
    ca_files: tuple[str, ...] = ()
    regions: tuple[str, ...] = ()


# Mask URLs in error output, because nova-manage prints a URL with its password if it fails to store it.
_MASKED = """masked() { out=$("$@" 2>&1) || { echo "$out" | sed 's|://[^ ]*|://***|g' >&2; return 1; }; }"""
# Nova stores the URLs of each cell in its API database. For cell1 they are templates, which each process fills in from
# its own settings. cell0 has another database user, so its stored URL must be replaced after each rotation.
_NOVA_MIGRATE = (
    _MASKED,
    "nova-manage api_db sync",
    "nova-manage db sync --local_cell",
    'OS_DATABASE__CONNECTION="$CELL0_URL" nova-manage db sync --local_cell',
    "url='{scheme}://{username}:{password}@{hostname}:{port}/{path}?{query}'",
    # create_cell does not detect a duplicate with templated URLs, so first look for a cell with a RabbitMQ URL, which
    # only cell0 lacks.
    "cells=$(nova-manage cell_v2 list_cells)",
    'echo "$cells" | grep -q rabbit: ||'
    ' nova-manage cell_v2 create_cell --name cell1 --transport-url "$url" --database_connection "$url"',
    # Map cell0 last, because pods can start as soon as it is mapped, and they cache the list of cells.
    'masked nova-manage cell_v2 map_cell0 --database_connection "$CELL0_URL"',
)
_NOVA_BEFORE_START = (
    _MASKED,
    "masked nova-manage cell_v2 update_cell --cell_uuid 00000000-0000-0000-0000-000000000000"
    ' --transport-url none:/// --database_connection "$CELL0_URL"',
)
_SEND_SERVICE_TOKEN = {"OS_SERVICE_USER__SEND_SERVICE_USER_TOKEN": "true"}
_WRITABLE = "/tmp"  # noqa: S108
"""The only directory that the pod's user can write to in every image."""
_LOCK_PATH = {"OS_OSLO_CONCURRENCY__LOCK_PATH": _WRITABLE}
# Only Cinder's API needs this. Nova must not get it, because nova-compute keeps the disks of servers there.
_STATE_PATH = {"OS_DEFAULT__STATE_PATH": _WRITABLE}

_SETTINGS = {
    "placement": ServiceTypeSettings(
        port=8778,
        http_probe=True,
        migrate=("placement-manage db sync",),
        databases={"db": "OS_PLACEMENT_DATABASE__CONNECTION"},
    ),
    "image": ServiceTypeSettings(
        port=9292,
        migrate=("glance-manage db sync",),
        needs_store=True,
        # Select the Keystone pipeline, because Glance's default validates no tokens, so its policy denies every
        # request. The Cinder store and the image cache use lock files.
        values={"OS_PASTE_DEPLOY__FLAVOR": "keystone"} | _LOCK_PATH,
    ),
    "key-manager": ServiceTypeSettings(
        port=9311,
        migrate=("barbican-manage db upgrade",),
        # Without it, a `secret_ref` starts with http://localhost:9311, or since Barbican 23 with the request's host.
        base_url="OS_DEFAULT__HOST_HREF",
    ),
    "compute": ServiceTypeSettings(
        port=8774,
        http_probe=True,
        migrate=_NOVA_MIGRATE,
        before_start=_NOVA_BEFORE_START,
        databases={"db": "OS_DATABASE__CONNECTION", "api-db": "OS_API_DATABASE__CONNECTION", "cell0-db": "CELL0_URL"},
        needs_vhost=True,
        values=_SEND_SERVICE_TOKEN,
        clients=("OS_SERVICE_USER", "OS_PLACEMENT", "OS_NEUTRON", "OS_CINDER"),
        ca_files=("OS_GLANCE__CAFILE", "OS_KEYSTONE__CAFILE"),
        regions=(
            "OS_PLACEMENT__REGION_NAME",
            "OS_NEUTRON__REGION_NAME",
            "OS_GLANCE__REGION_NAME",
            "OS_CINDER__OS_REGION_NAME",
        ),
    ),
    "block-storage": ServiceTypeSettings(
        port=8776,
        migrate=("cinder-manage db sync",),
        needs_vhost=True,
        values=_SEND_SERVICE_TOKEN | _STATE_PATH | _LOCK_PATH,
        clients=("OS_SERVICE_USER", "OS_NOVA", "OS_GLANCE"),
        ca_files=("OS_DEFAULT__GLANCE_CA_CERTIFICATES_FILE",),
        regions=("OS_NOVA__REGION_NAME", "OS_GLANCE__REGION_NAME"),
    ),
    "network": ServiceTypeSettings(
        port=9696,
        http_probe=True,
        migrate=("neutron-db-manage upgrade heads",),
        needs_vhost=True,
        clients=("OS_NOVA", "OS_PLACEMENT"),
        regions=("OS_NOVA__REGION_NAME", "OS_PLACEMENT__REGION_NAME"),
    ),
    "orchestration": ServiceTypeSettings(
        port=8004, needs_vhost=True, trustee="OS_TRUSTEE", ca_files=("OS_CLIENTS_KEYSTONE__CA_FILE",)
    ),
}
_SIMILAR = 0.8
_UNKNOWN = ServiceTypeSettings(needs_database=False)


def settings_for(service_type: str) -> ServiceTypeSettings:
    """Returns the settings for an official type, such as `block-storage`, or for an alias, such as `volumev3`."""
    return _SETTINGS.get(ServiceTypes().get_all_types(service_type)[0], _UNKNOWN)


def type_of_project(name: str) -> str | None:
    """Returns the type of a supported service, given the name of its project, such as `compute` for `nova`."""
    types = ServiceTypes()
    return next((each for each in _SETTINGS if each != name and types.get_project_name(each) == name), None)


def similar_type(text: str) -> str | None:
    """Returns the official type or alias that an unknown type misspells, such as `placement` for `placment`."""
    types = ServiceTypes()
    known = [name for names in types.all_types_by_service_type.values() for name in names if name != "identity"]
    meanings = {str(types.get_project_name(each)): each for each in _SETTINGS} | {each: each for each in known}
    near = [] if types.is_known(text) else difflib.get_close_matches(text, meanings, 1, _SIMILAR)
    return meanings[near[0]] if near else None


# -- orders ------------------------------------------------------------------------------------------------------------


@dataclass(frozen=True, kw_only=True)
class Service:
    """An OpenStack service, as the options describe it.

    plane                 the namespace and name of the plane with the Keystone
    infrastructure_plane  those of the plane with the MariaDB and the broker
    mount_path            the container's folder for Secrets; it has one folder for each order
    """

    name: str
    namespace: str
    service_type: str
    url: str
    plane: tuple[str, str]
    infrastructure_plane: tuple[str, str]
    credential_type: str
    has_database: bool
    has_vhost: bool
    mount_path: PurePosixPath

    @property
    def has_password(self) -> bool:
        return self.credential_type == "Password"

    @property
    def settings(self) -> ServiceTypeSettings:
        return settings_for(self.service_type)

    @property
    def database_orders(self) -> dict[str, str]:
        """Maps the name of each database order to the variable for its URL."""
        if not self.has_database:
            return {}
        return {f"{self.name}-{suffix}": variable for suffix, variable in self.settings.databases.items()}

    @property
    def vhost_order(self) -> str:
        return f"{self.name}-bus"


def orders(service: Service) -> list[Object]:
    printed = [_keystone_service_order(service)]
    printed += [_database_order(service, name) for name in service.database_orders]
    if service.has_vhost:
        printed.append(_vhost_order(service))
    return printed


def _keystone_service_order(service: Service) -> Object:
    spec = {
        "catalog": {"serviceType": service.service_type, "endpoints": [{"interface": "public", "url": service.url}]},
        "account": {
            "project": {"name": f"service-{service.name}", "create": True},
            # Keystone lets this role validate the tokens of other users.
            "roles": ["service"],
            "credentialType": service.credential_type,
        },
        "secret": {"formats": [ENV], "caFile": str(service.mount_path / service.name / "cacert")},
    }
    return printing.order(kinds.KEYSTONE_SERVICE, service.namespace, service.name, service.plane, spec)


def _database_order(service: Service, name: str) -> Object:
    secret = {"formats": [URL], "caFile": str(service.mount_path / name / "ca.crt")}
    spec = {"deletionPolicy": "Retain", "secret": secret}
    return printing.order(kinds.MARIADB_DATABASE, service.namespace, name, service.infrastructure_plane, spec)


def _vhost_order(service: Service) -> Object:
    name = service.vhost_order
    spec = {"deletionPolicy": "Retain"}
    return printing.order(kinds.RABBITMQ_VHOST, service.namespace, name, service.infrastructure_plane, spec)
