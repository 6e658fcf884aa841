"""KeystoneCatalogEntry: a tenant's service in the catalog, with its endpoints."""

from collections.abc import Mapping
from typing import ClassVar

from activities.api.kubernetes import kinds
from activities.api.specs.keystoneservice import Endpoint
from activities.api.validation import rules
from activities.api.validation.order import FINAL_NAME, OrderSpec, Recorded
from activities.api.validation.rules import ENDPOINT_URL, PLACEHOLDER, Fields, Findings, Items, Refined, one_of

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
            "controlPlaneRef": rules.PLANE_REF,
            "serviceType": Refined(rules.DNS_LABEL, (_check_service_type,)),
            "serviceName": rules.KEYSTONE_NAME,
            "endpoints": Items(_ENDPOINT, most=3, key=lambda endpoint: endpoint["interface"]),
        },
        required={"controlPlaneRef": rules.NO_PLANE, "serviceType": PLACEHOLDER},
    )
    immutable: ClassVar[Mapping[str, Recorded]] = {
        "spec.serviceType": Recorded(kinds.KORC_SERVICE, "service", "resource.type"),
        "spec.serviceName": Recorded(kinds.KORC_SERVICE, "service", "resource.name", FINAL_NAME),
    }

    service_type: str
    service_name: str = ""
    endpoints: tuple[Endpoint, ...] = ()
