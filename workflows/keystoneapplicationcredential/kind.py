"""KeystoneApplicationCredential: a login that is rotated with an overlap.

Its steps are functions in `activities/kinds/keystoneapplicationcredential.py`.
"""

from workflows.api import kinds
from workflows.api.keystoneapplicationcredential import KeystoneApplicationCredentialSpec
from workflows.declaration.kind import (
    AWAIT_CONSUMERS,
    RELEASE_CLAIMS,
    Beside,
    Call,
    Children,
    ConditionType,
    Delete,
    OrderKind,
    Reference,
    Step,
)
from workflows.delivery import backup
from workflows.delivery.secret import delivered_name
from workflows.keystone.membership import REFERENCED_BY_CREDENTIALS as HOLD
from workflows.keystone.membership import is_last_role, own_claim
from workflows.keystoneapplicationcredential import decide, reasons

_RESOURCE = kinds.KEYSTONE_APPLICATION_CREDENTIAL
_CREDENTIAL = ConditionType(reasons.CREDENTIAL_READY, metric=f"{_RESOURCE.kind}Provision", error=reasons.ERROR)
_DELIVERY = ConditionType(backup.DELIVERY_READY, metric=f"{_RESOURCE.kind}Delivery", error=backup.DELIVERY_ERROR)
_PROVISION = Step("provision_credential", "provision the credential of {order}", _CREDENTIAL)
_DELIVER = Step(
    "deliver_credential",
    "deliver the credential of {order}",
    _DELIVERY,
    after=_PROVISION,
    skipped=decide.LAYOUT.skipped,
    despite=lambda inputs: bool(inputs.order.status.get("credentialID")),
)
_BESIDE_THE_PLANE = (
    Children(kinds.PUSH_SECRET, optional=True),
    Children(kinds.KORC_APPLICATION_CREDENTIAL),
    Children(kinds.KORC_PROJECT),
    Children(kinds.KORC_USER),
    Children(kinds.SECRET),
)
_DELIVERED = Children(kinds.SECRET, Beside.ORDER, name=delivered_name)

KIND = OrderKind(
    resource=_RESOURCE,
    spec=KeystoneApplicationCredentialSpec,
    reasons=reasons,
    references=(
        Reference(_RESOURCE, ("userRef",), kinds.KEYSTONE_USER, HOLD, "user", "Credentials would go with the user."),
        Reference(
            _RESOURCE,
            ("projectRef",),
            kinds.KEYSTONE_PROJECT,
            HOLD,
            "project",
            "The credentials are scoped to the project.",
        ),
        Reference(
            _RESOURCE,
            ("userRef", "projectRef"),
            kinds.KEYSTONE_ROLE_ASSIGNMENT,
            HOLD,
            "role",
            "Or order another role: credentials do not work without the user's last role on the project.",
            only=is_last_role,
        ),
    ),
    steps=(_PROVISION, _DELIVER),
    children=(*_BESIDE_THE_PLANE, _DELIVERED),
    marks=decide.marks,
    keeps=decide.keeps,
    claim=lambda _ref, order, _plane: own_claim(order),
    removal="remove_credential",
    stages=(AWAIT_CONSUMERS, Call("renew_login"), Delete(_BESIDE_THE_PLANE), Delete((_DELIVERED,)), RELEASE_CLAIMS),
    rotation="request_credential",
    next_rotation=decide.announced,
)
