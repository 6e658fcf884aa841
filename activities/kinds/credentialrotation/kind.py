"""CredentialRotation: requests one rotation, and reports when it is done.

It names no plane, and has neither children nor a finalizer.
"""

from activities.api.declaration import OrderKind
from activities.api.kinds import CREDENTIAL_ROTATION, KEYSTONE_SERVICE
from activities.api.references import Reference
from activities.api.steps import ConditionType, Step
from activities.kinds.credentialrotation import reasons
from activities.kinds.credentialrotation.spec import CredentialRotationSpec

_READY = ConditionType(reasons.READY, metric="CredentialRotation", error=reasons.ERROR)
ROTATE = Step("rotate_credential", "rotate the credential that {order} names", _READY)

KIND = OrderKind(
    resource=CREDENTIAL_ROTATION,
    spec=CredentialRotationSpec,
    reasons=reasons,
    plane=None,
    # Reconcile as soon as the KeystoneService's status changes, because the next poll could be minutes away after an
    # outage.
    references=(
        Reference(CREDENTIAL_ROTATION, ("keystoneService",), KEYSTONE_SERVICE, blocked_reason="", noun="their service"),
    ),
    steps=(ROTATE,),
    removal=None,
)
