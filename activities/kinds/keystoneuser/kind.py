"""KeystoneUser: a user in the plane's admin domain."""

from collections.abc import Mapping
from dataclasses import replace
from functools import partial
from typing import Any

from activities.api.kubernetes import kinds
from activities.api.orders.declaration import ConditionType, Identity, OrderKind, Removal, Rotation, read_next_rotation
from activities.api.orders.gates import AwaitedDependency
from activities.api.orders.references import Spec
from activities.api.orders.requests import LiveCredential
from activities.api.specs.keystoneuser import KeystoneUserSpec, KeystoneUserStatus
from activities.delivery import backup
from activities.delivery.external_secrets import BACKUPS
from activities.delivery.secret import DELIVERED_SECRET
from activities.keystone.declared import DISABLE_USER, FOR_LOGINS, PROOFS, SECRETS, USERS, keystone_inspection
from activities.keystone.logins import passwords
from activities.kinds.keystoneuser import decide, manifests, reasons

USER_READY = ConditionType(
    reasons.USER_READY, metric="KeystoneUserProvision", error=reasons.ERROR, collision=reasons.COLLISION
)
DELIVERY_READY = ConditionType(
    backup.DELIVERY_READY, metric="KeystoneUserDelivery", error=backup.DELIVERY_ERROR, collision=reasons.COLLISION
)
ROTATION = Rotation(
    "request_password", next_rotation=partial(read_next_rotation, "passwordGeneration", "nextPasswordRotation")
)
_CHILDREN = (BACKUPS, USERS, *PROOFS, SECRETS, DELIVERED_SECRET)


def live_password(_spec: Spec, status: Mapping[str, Any]) -> LiveCredential:
    """Returns the password that Keystone holds now, for the command `rotate`.

    All earlier generations count as revoked, because Keystone holds only one password for a user.
    """
    generation = status.get("passwordGeneration") or 0
    return LiveCredential(generation=generation, revoked_generation=generation - 1, caveat=passwords.SURVIVORS)


KIND = OrderKind(
    resource=kinds.KEYSTONE_USER,
    spec=KeystoneUserSpec,
    reasons=reasons,
    plane=replace(
        FOR_LOGINS,
        awaits={AwaitedDependency.NAME: (reasons.COLLISION,), AwaitedDependency.STORE: (reasons.STORE_NOT_READY,)},
    ),
    references=decide.REFERENCES,
    conditions=(USER_READY, DELIVERY_READY),
    children=_CHILDREN,
    identity=Identity(
        marks=manifests.marks,
        ids=lambda status: {kinds.KORC_USER: KeystoneUserStatus.read(status).user_id or ""},
        claim=manifests.reported_claim,
        names=lambda ref, spec: {kinds.KORC_USER: spec.effective_name(ref.name)},
        fixed_children=((kinds.KORC_USER, "user"),),
    ),
    inspection=keystone_inspection(USER_READY),
    removal=Removal("remove_user", deletes="the user, with its roles and application credentials"),
    rotation=ROTATION,
    credential=live_password,
    lifetime=decide.lifetime,
    cutoffs=(DISABLE_USER,),
)
