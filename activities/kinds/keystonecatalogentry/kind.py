"""KeystoneCatalogEntry: a service in the catalog."""

from dataclasses import replace

from activities.api.declaration import Identity, OrderKind
from activities.api.gates import AwaitedDependency
from activities.api.kinds import KEYSTONE_CATALOG_ENTRY, KORC_SERVICE
from activities.api.steps import RELEASE_CLAIMS, Compensation, ConditionType, Delete, Removal, Step
from activities.keystone.declared import DISABLE_ENDPOINTS, FOR_RESOURCES, keystone_inspection
from activities.kinds.keystonecatalogentry import decide, reasons
from activities.kinds.keystonecatalogentry.spec import KeystoneCatalogEntrySpec

_READY = ConditionType(
    reasons.CATALOG_READY, metric="KeystoneCatalogEntryProvision", error=reasons.ERROR, collision=reasons.COLLISION
)
PROVISION = Step("provision_catalog_entry", "register the service of {order}", _READY)
UNREGISTER = Compensation(
    "remove_catalog_entry", "delete endpoints and service", (Delete(decide.CHILDREN), RELEASE_CLAIMS)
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
    steps=(PROVISION,),
    children=decide.CHILDREN,
    identity=Identity(
        marks=decide.marks,
        children_to_keep=decide.expected_children_filter,
        ids=lambda status: {KORC_SERVICE: status.get("serviceID") or ""},
        claim=decide.reported_claim,
        names=lambda _ref, spec: {KORC_SERVICE: spec.service_type},
        fixed_children=((KORC_SERVICE, "service"),),
    ),
    inspection=keystone_inspection(_READY),
    removal=Removal(UNREGISTER.name, (UNREGISTER,), deletes="its service and endpoints"),
    cutoffs=(DISABLE_ENDPOINTS,),
)
