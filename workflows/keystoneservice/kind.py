"""KeystoneService: a catalog entry and a service account. Its functions are in `activities/kinds/keystoneservice/`."""

from functools import partial

from workflows.api import kinds
from workflows.api.keystoneservice import KeystoneServiceSpec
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
from workflows.keystoneservice import delivery, gates, identity, manifests, reasons, rotation, sweep

_CATALOG = ConditionType(
    reasons.CATALOG_READY,
    metric="KeystoneServiceCatalog",
    error=reasons.CATALOG_ERROR,
    undeclared=partial(gates.left_out, "catalog"),
)
_ACCOUNT = ConditionType(
    reasons.ACCOUNT_READY,
    metric="KeystoneServiceAccount",
    error=reasons.ACCOUNT_ERROR,
    undeclared=partial(gates.left_out, "account"),
)
_PROVISION_ACCOUNT = Step("provision_account", "provision the account of {order}", _ACCOUNT)
_PROVISION_CREDENTIAL = Step(
    "provision_account_credential",
    "provision the application credential of {order}",
    _ACCOUNT,
    after=_PROVISION_ACCOUNT,
    when=rotation.has_credentials,
)

# Dependents first. K-ORC's finalizers would enforce this order too, but with a failed attempt for each child.
_CHILDREN = (
    Children(kinds.KORC_APPLICATION_CREDENTIAL, optional=True, possible=identity.may_have_credentials),
    Children(kinds.KORC_ROLE_ASSIGNMENT, optional=True),
    Children(kinds.KORC_ROLE),
    Children(kinds.KORC_ENDPOINT),
    Children(kinds.KORC_SERVICE),
    Children(kinds.KORC_USER),
    Children(kinds.KORC_PROJECT),
    Children(kinds.KORC_DOMAIN, possible=identity.may_have_domain),
    # By name, because the reference operator does not label these two.
    Children(kinds.PUSH_SECRET, Beside.ORDER, name=delivery.backup_name, optional=True),
    Children(kinds.EXTERNAL_SECRET, Beside.ORDER, name=delivery.consumer_name, optional=True),
    Children(kinds.SECRET, Beside.ORDER),
    Children(kinds.SECRET),
)

KIND = OrderKind(
    resource=kinds.KEYSTONE_SERVICE,
    spec=KeystoneServiceSpec,
    reasons=reasons,
    on_targets=False,
    consent=gates.consent,
    finalizer_first=True,
    steps=(
        Step("provision_catalog", "provision the catalog of {order}", _CATALOG),
        _PROVISION_ACCOUNT,
        _PROVISION_CREDENTIAL,
        Step("publish_account", "publish the account of {order}", _ACCOUNT, after=_PROVISION_CREDENTIAL),
    ),
    children=_CHILDREN,
    marks=manifests.marks,
    keeps=lambda inputs, _seen: sweep.keeps(inputs.ref, KeystoneServiceSpec.model_validate(inputs.order.spec)),
    ids=identity.reported_ids,
    removal="remove_registration",
    stages=(AWAIT_CONSUMERS, Delete(_CHILDREN), RELEASE_CLAIMS),
    rotation="nudge_account",
    next_rotation=rotation.announced,
)
