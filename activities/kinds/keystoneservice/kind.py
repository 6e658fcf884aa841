"""KeystoneService: a catalog entry and a service account."""

from collections.abc import Mapping
from dataclasses import replace
from functools import partial
from typing import Any

from activities.api.kubernetes import kinds
from activities.api.orders.conditions import is_reported_true
from activities.api.orders.declaration import ConditionType, Identity, OrderKind, Removal, Rotation
from activities.api.orders.gates import AwaitedDependency
from activities.api.orders.references import Spec
from activities.api.orders.requests import LiveCredential
from activities.api.orders.rotation import CredentialStatus
from activities.api.specs.keystoneservice import AccountStatus, KeystoneServiceSpec
from activities.keystone.declared import (
    DISABLE_ENDPOINTS,
    DISABLE_PROJECT,
    DISABLE_USER,
    FOR_LOGINS,
    REVOKE_CREDENTIALS,
    WITHDRAW_ROLES,
    keystone_inspection,
)
from activities.keystone.logins import passwords
from activities.kinds.keystoneservice import gates, identity, manifests, password, reasons, sweep
from activities.kinds.keystoneservice.blocks import declares_credentials, outcome_if_undeclared

CATALOG_READY = ConditionType(
    reasons.CATALOG_READY,
    metric="KeystoneServiceCatalog",
    error=reasons.CATALOG_ERROR,
    collision=reasons.SERVICE_COLLISION,
    undeclared=partial(outcome_if_undeclared, "catalog"),
    affects_credential=False,
)
ACCOUNT_READY = ConditionType(
    reasons.ACCOUNT_READY,
    metric="KeystoneServiceAccount",
    error=reasons.ACCOUNT_ERROR,
    collision=reasons.ACCOUNT_COLLISION,
    undeclared=partial(outcome_if_undeclared, "account"),
)
ROTATION = Rotation("nudge_account", next_rotation=password.next_rotation_from_status)


def live_credential(spec: Spec, status: Mapping[str, Any]) -> LiveCredential:
    """Returns the password or application credential that the account delivers now, for the command `rotate`.

    The result has an id besides the generation, because generations begin again with a new account, or after a change
    of `credentialType`.
    """
    account = AccountStatus.model_validate(status.get("account") or {})
    if declares_credentials(spec):
        credential = account.application_credential or CredentialStatus()
        return replace(credential.live(), id=credential.id or "", series=f"credentials of {account.user_id}")

    generation = account.password_generation or 0
    # The status reports a new password before Keystone has it. So older credentials count as revoked only when the
    # account is ready and no application credential remains.
    is_applied = is_reported_true(status, reasons.ACCOUNT_READY)
    older_logins_ended = is_applied and account.application_credential is None
    revoked = generation - 1 if older_logins_ended else 0
    return LiveCredential(
        generation=generation,
        id=account.user_id,
        series=f"passwords of {account.user_id}",
        revoked_generation=revoked,
        caveat=passwords.SURVIVORS,
    )


KIND = OrderKind(
    resource=kinds.KEYSTONE_SERVICE,
    spec=KeystoneServiceSpec,
    reasons=reasons,
    plane=replace(
        FOR_LOGINS,
        check_assignment=gates.check_registration_allowed,
        retains_projects=True,
        awaits={
            AwaitedDependency.NAME: (reasons.SERVICE_COLLISION, reasons.ACCOUNT_COLLISION),
            AwaitedDependency.STORE: (reasons.STORE_NOT_READY,),
        },
    ),
    conditions=(CATALOG_READY, ACCOUNT_READY),
    children=sweep.ALL,
    identity=Identity(
        marks=manifests.marks,
        children_to_keep=lambda ref, order: sweep.expected_children_filter(
            ref, KeystoneServiceSpec.model_validate(order.spec)
        ),
        ids=identity.reported_ids,
        referenced_ids=identity.other_service_ids,
        names=identity.desired_names,
        fixed_children=((kinds.KORC_USER, "user"), (kinds.KORC_SERVICE, "service"), (kinds.KORC_PROJECT, "project")),
    ),
    inspection=keystone_inspection(
        ACCOUNT_READY, catalog=CATALOG_READY, is_supported=sweep.is_supported_child, claims=identity.declared_claims
    ),
    removal=Removal(
        "remove_registration",
        deletes="its user, its catalog entry, and a project that the order created, unless that is in use",
        when_frozen=True,
    ),
    rotation=ROTATION,
    credential=live_credential,
    lifetime=password.lifetime,
    cutoffs=(DISABLE_USER, REVOKE_CREDENTIALS, WITHDRAW_ROLES, DISABLE_ENDPOINTS, DISABLE_PROJECT),
)
