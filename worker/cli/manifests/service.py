"""`new service`: the orders that an OpenStack service needs."""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import PurePosixPath

from activities.clients.kube.cluster import Object
from worker.cli.manifests import printing
from worker.cli.manifests.service_types import ServiceTypeSettings, settings_for
from workflows.api import kinds
from workflows.api.secret import ENV, URL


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
