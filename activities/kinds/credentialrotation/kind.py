"""CredentialRotation: requests one rotation, and reports when it is done.

It names no plane, and has neither children nor a finalizer.
"""

from activities.api.kubernetes.kinds import CREDENTIAL_ROTATION, KEYSTONE_SERVICE
from activities.api.orders.declaration import ConditionType, OrderKind
from activities.api.orders.references import Reference
from activities.api.specs.credentialrotation import CredentialRotationSpec
from activities.kinds.credentialrotation import reasons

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
