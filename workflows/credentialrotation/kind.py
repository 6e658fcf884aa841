"""CredentialRotation: requests one rotation, and reports when it is done.

Its step is in `activities/kinds/credentialrotation.py`. It names no plane, and has neither children nor a finalizer.
"""

from workflows.api.kinds import CREDENTIAL_ROTATION, KEYSTONE_SERVICE
from workflows.api.orders.credentialrotation import CredentialRotationSpec
from workflows.credentialrotation import reasons
from workflows.declaration.kind import OrderKind
from workflows.declaration.references import Reference
from workflows.declaration.steps import ConditionType, Step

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
