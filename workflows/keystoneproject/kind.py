"""KeystoneProject: a project in the plane's admin domain. The smallest declaration, with one pure step."""

from workflows.api.keystoneproject import KeystoneProjectSpec
from workflows.api.kinds import KEYSTONE_PROJECT, KORC_PROJECT
from workflows.declaration.kind import RELEASE_CLAIMS, Children, ConditionType, Delete, OrderKind, Step
from workflows.keystoneproject import manifests, reasons
from workflows.keystoneproject.decide import decide_step, reads

_READY = ConditionType(reasons.PROJECT_READY, metric="KeystoneProjectProvision", error=reasons.ERROR)
_CHILDREN = (Children(KORC_PROJECT),)

KIND = OrderKind(
    resource=KEYSTONE_PROJECT,
    spec=KeystoneProjectSpec,
    reasons=reasons,
    steps=(Step("provision_project", "provision project for {order}", _READY, reads=reads, decide=decide_step),),
    children=_CHILDREN,
    marks=lambda ref, _uid: manifests.marks(ref),
    ids=lambda status: {"Project": status.get("projectID") or ""},
    claim=lambda _ref, order, _plane: manifests.reported_claim(order),
    removal="remove_project",
    stages=(Delete(_CHILDREN), RELEASE_CLAIMS),
)
