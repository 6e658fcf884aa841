"""CredentialRotation: requests one rotation, and reports when it is done.

It names no plane, and has neither children nor a finalizer.
"""

from activities.api.declaration import ConditionType, OrderKind
from activities.api.kinds import CREDENTIAL_ROTATION, KEYSTONE_SERVICE
from activities.api.references import Reference
from activities.kinds.credentialrotation import reasons
from activities.kinds.credentialrotation.spec import CredentialRotationSpec

READY = ConditionType(reasons.READY, metric="CredentialRotation", error=reasons.ERROR)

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
    conditions=(READY,),
    removal=None,
)
