"""KeystoneUser: a user in the plane's admin domain. Its steps are functions in `activities/kinds/keystoneuser.py`."""

from workflows.api import kinds
from workflows.api.keystoneuser import KeystoneUserSpec
from workflows.declaration.kind import (
    AWAIT_CONSUMERS,
    RELEASE_CLAIMS,
    Beside,
    Children,
    ConditionType,
    Delete,
    OrderKind,
    Step,
)
from workflows.delivery import backup
from workflows.delivery.secret import delivered_name
from workflows.keystoneuser import manifests, reasons, schedule

_USER = ConditionType(reasons.USER_READY, metric="KeystoneUserProvision", error=reasons.ERROR)
_DELIVERY = ConditionType(backup.DELIVERY_READY, metric="KeystoneUserDelivery", error=backup.DELIVERY_ERROR)
_PROVISION = Step("provision_user", "provision the user of {order}", _USER)
_DELIVER = Step(
    "deliver_password", "deliver the password of {order}", _DELIVERY, after=_PROVISION, skipped=manifests.LAYOUT.skipped
)
_CHILDREN = (
    Children(kinds.PUSH_SECRET, optional=True),
    Children(kinds.KORC_USER),
    Children(kinds.SECRET),
    Children(kinds.SECRET, Beside.ORDER, name=delivered_name),
)

KIND = OrderKind(
    resource=kinds.KEYSTONE_USER,
    spec=KeystoneUserSpec,
    reasons=reasons,
    steps=(_PROVISION, _DELIVER),
    children=_CHILDREN,
    marks=manifests.marks,
    ids=lambda status: {"User": status.get("userID") or ""},
    claim=manifests.reported_claim,
    removal="remove_user",
    stages=(AWAIT_CONSUMERS, Delete(_CHILDREN), RELEASE_CLAIMS),
    rotation="request_password",
    next_rotation=schedule.announced,
)
