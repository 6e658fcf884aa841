"""KeystoneCatalogEntry: a tenant's service in the catalog, with its endpoints."""

from __future__ import annotations

from collections.abc import Mapping
from typing import ClassVar

from workflows.api import kinds
from workflows.api.orders.keystoneservice import Endpoint
from workflows.api.validation import common
from workflows.api.validation.order import OrderSpec
from workflows.api.validation.recorded import FINAL_NAME, Recorded
from workflows.api.validation.rules import PLACEHOLDER, Fields, Findings, Items, Refined, one_of
from workflows.api.validation.urls import ENDPOINT_URL

_ENDPOINT = Fields(
    {"interface": one_of("public", "internal", "admin"), "url": ENDPOINT_URL}, required={"interface": "", "url": ""}
)


def _check_service_type(service_type: str, _findings: Findings) -> str:
    return (
        "must not be 'identity', because that entry belongs to the ControlPlane" if service_type == "identity" else ""
    )


class KeystoneCatalogEntrySpec(OrderSpec):
    """The order's spec. Without `serviceName`, the service has the order's name."""

    rules: ClassVar[Fields] = Fields(
        {
            "controlPlaneRef": common.PLANE_REF,
            "serviceType": Refined(common.DNS_LABEL, (_check_service_type,)),
            "serviceName": common.KEYSTONE_NAME,
            "endpoints": Items(_ENDPOINT, most=3, key=lambda endpoint: endpoint["interface"]),
        },
        required={"controlPlaneRef": common.NO_PLANE, "serviceType": PLACEHOLDER},
    )
    immutable: ClassVar[Mapping[str, Recorded]] = {
        "spec.serviceType": Recorded(kinds.KORC_SERVICE, "service", "resource.type"),
        "spec.serviceName": Recorded(kinds.KORC_SERVICE, "service", "resource.name", FINAL_NAME),
    }

    service_type: str
    service_name: str = ""
    endpoints: tuple[Endpoint, ...] = ()
