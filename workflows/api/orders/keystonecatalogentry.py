"""KeystoneCatalogEntry: a tenant's service in the catalog, with its endpoints."""

from __future__ import annotations

from workflows.api.controlplane import ControlPlaneRef
from workflows.api.meta import Model
from workflows.api.orders.keystoneservice import Endpoint


class KeystoneCatalogEntrySpec(Model):
    """The order's spec. Without `serviceName`, the service has the order's name."""

    control_plane_ref: ControlPlaneRef
    service_type: str
    service_name: str = ""
    endpoints: tuple[Endpoint, ...] = ()
