"""Declares what a MariaDBDatabase needs of its plane, and which changes there have the order reconciled."""

from __future__ import annotations

from collections.abc import Iterator

from workflows.api.controlplane import ControlPlane
from workflows.api.kinds import MARIADB
from workflows.declaration.plane import AwaitedDependency, Location, PlaneRequirements, Server
from workflows.mariadbdatabase import delivery, gates, reasons


def _mariadb_location(plane: ControlPlane) -> Location:
    name = plane.database.cluster_ref.name if plane.database else ""
    return plane.keystone_cluster, plane.keystone_namespace, name


def _ca_secrets(plane: ControlPlane) -> Iterator[Location]:
    if authority := delivery.ca_secret(plane):
        yield plane.keystone_cluster, plane.keystone_namespace, authority


PLANE_USE = PlaneRequirements(
    gates=(gates.require_dynamic_credentials,),
    ignored_fields=(
        "region",
        "korc",
        "services.keystone.public_endpoint",
        "services.keystone.gateway",
        "infrastructure.messaging",
        "infrastructure.published_messaging_endpoint",
    ),
    remote_only_fields=("infrastructure.published_database_endpoint",),
    secrets=_ca_secrets,
    awaits={
        AwaitedDependency.NAME: (reasons.COLLISION,),
        AwaitedDependency.CLIENT_CERTIFICATE: (reasons.WAITING_FOR_CERTIFICATE, reasons.OPENBAO_ERROR),
        AwaitedDependency.OPENBAO: (reasons.OPENBAO_ERROR,),
        Server(MARIADB, _mariadb_location): (reasons.CLUSTER_NOT_READY,),
    },
)
