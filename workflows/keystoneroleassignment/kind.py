"""KeystoneRoleAssignment: one role on a project. Its functions are in `activities/kinds/keystoneroleassignment.py`."""

from workflows.api import kinds
from workflows.api.keystoneroleassignment import KeystoneRoleAssignmentSpec
from workflows.declaration.kind import RELEASE_CLAIMS, Call, Children, ConditionType, Delete, OrderKind, Reference, Step
from workflows.keystone.membership import REFERENCED_BY_ASSIGNMENTS as HOLD
from workflows.keystone.membership import own_claim
from workflows.keystoneroleassignment import manifests, reasons

_RESOURCE = kinds.KEYSTONE_ROLE_ASSIGNMENT
_READY = ConditionType(reasons.ASSIGNMENT_READY, metric="KeystoneRoleAssignmentProvision", error=reasons.ERROR)
_CHILDREN = (Children(kinds.KORC_ROLE_ASSIGNMENT, optional=True), Children(kinds.KORC_ROLE))

KIND = OrderKind(
    resource=_RESOURCE,
    spec=KeystoneRoleAssignmentSpec,
    reasons=reasons,
    references=(
        Reference(_RESOURCE, ("userRef",), kinds.KEYSTONE_USER, HOLD, "user", "Assignments would go with the user."),
        Reference(_RESOURCE, ("projectRef",), kinds.KEYSTONE_PROJECT, HOLD, "project"),
        Reference(_RESOURCE, ("userRef", "projectRef"), _RESOURCE, "", "siblings"),
    ),
    steps=(Step("assign_role", "assign the role of {order}", _READY),),
    children=_CHILDREN,
    marks=manifests.marks,
    claim=lambda _ref, order, _plane: own_claim(order),
    removal="remove_assignment",
    stages=(Call("spare_shared_role"), Delete(_CHILDREN), RELEASE_CLAIMS),
)
