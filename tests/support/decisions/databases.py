"""Builds a MariaDBDatabase and its ControlPlane."""

from typing import Any

from activities.api.orders.identity import OrderRef
from activities.api.planes.controlplane import ControlPlane
from activities.api.specs.mariadbdatabase import MariaDBDatabaseSpec
from activities.kinds.mariadbdatabase.manifests import DatabaseOrder

Object = dict[str, Any]


def order(name: str = "reports-db", namespace: str = "team-a", cluster: str = "") -> OrderRef:
    return OrderRef(kind="MariaDBDatabase", cluster=cluster, namespace=namespace, name=name)


def plane(**spec: Any) -> ControlPlane:
    body: Object = {
        "metadata": {"name": "cp", "namespace": "openstack"},
        "spec": {"infrastructure": {"database": {"clusterRef": {"name": "mariadb"}}}, **spec},
        "status": {"conditions": [{"type": "DBCredentialsReady", "status": "True"}]},
    }
    return ControlPlane.model_validate(body)


def ordered(ref: OrderRef | None = None, of: ControlPlane | None = None, **spec: Any) -> DatabaseOrder:
    declared = MariaDBDatabaseSpec.model_validate({"controlPlaneRef": {"name": "cp"}, **spec})
    return DatabaseOrder(ref=ref or order(), uid="u1", spec=declared, plane=of or plane())
