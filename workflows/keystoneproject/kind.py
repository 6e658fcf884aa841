"""KeystoneProject: a project in the plane's admin domain. Its step is in `activities/kinds/keystoneproject.py`."""

from dataclasses import replace

from workflows.access.cutoffs import DISABLE_PROJECT
from workflows.api.kinds import KEYSTONE_PROJECT, KORC_PROJECT
from workflows.api.orders.keystoneproject import KeystoneProjectSpec
from workflows.declaration.kind import Identity, OrderKind
from workflows.declaration.plane import Awaited
from workflows.declaration.steps import RELEASE_CLAIMS, ConditionType, Delete, Removal, Step
from workflows.keystone.declared import FOR_RESOURCES, PROJECTS, PROOFS
from workflows.keystone.resync.declared import in_keystone
from workflows.keystoneproject import manifests, reasons

_READY = ConditionType(reasons.PROJECT_READY, metric="KeystoneProjectProvision", error=reasons.ERROR)
PROVISION = Step("provision_project", "provision project for {order}", _READY)

KIND = OrderKind(
    resource=KEYSTONE_PROJECT,
    spec=KeystoneProjectSpec,
    reasons=reasons,
    plane=replace(FOR_RESOURCES, awaits={Awaited.NAME: (reasons.COLLISION,)}),
    steps=(PROVISION,),
    children=(PROJECTS, *PROOFS),
    identity=Identity(
        marks=manifests.marks,
        ids=lambda status: {KORC_PROJECT: status.get("projectID") or ""},
        claim=manifests.reported_claim,
    ),
    inspection=in_keystone(_READY),
    removal=Removal("remove_project", (Delete((PROJECTS, *PROOFS)), RELEASE_CLAIMS)),
    cutoffs=(DISABLE_PROJECT,),
)
