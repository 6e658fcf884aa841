"""KeystoneCatalogEntry: a service in the catalog."""

from dataclasses import replace

from activities.api.kubernetes.kinds import KEYSTONE_CATALOG_ENTRY, KORC_SERVICE
from activities.api.orders.declaration import ConditionType, Identity, OrderKind, Removal
from activities.api.orders.gates import AwaitedDependency
from activities.api.specs.keystonecatalogentry import KeystoneCatalogEntrySpec
from activities.keystone.declared import DISABLE_ENDPOINTS, FOR_RESOURCES, keystone_inspection
from activities.kinds.keystonecatalogentry import decide, reasons

CATALOG_READY = ConditionType(
    reasons.CATALOG_READY, metric="KeystoneCatalogEntryProvision", error=reasons.ERROR, collision=reasons.COLLISION
)

KIND = OrderKind(
    resource=KEYSTONE_CATALOG_ENTRY,
    spec=KeystoneCatalogEntrySpec,
    reasons=reasons,
    plane=replace(
        FOR_RESOURCES,
        check_assignment=decide.check_catalog_allowed,
        awaits={AwaitedDependency.NAME: (reasons.COLLISION,)},
    ),
    conditions=(CATALOG_READY,),
    children=decide.CHILDREN,
    identity=Identity(
        marks=decide.marks,
        children_to_keep=decide.expected_children_filter,
        ids=lambda status: {KORC_SERVICE: status.get("serviceID") or ""},
        claim=decide.reported_claim,
        names=lambda _ref, spec: {KORC_SERVICE: spec.service_type},
        fixed_children=((KORC_SERVICE, "service"),),
    ),
    inspection=keystone_inspection(CATALOG_READY),
    removal=Removal("remove_catalog_entry", deletes="its service and endpoints"),
    cutoffs=(DISABLE_ENDPOINTS,),
)
