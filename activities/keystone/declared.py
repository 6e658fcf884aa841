"""The declarations that the Keystone kinds share."""

from collections.abc import Callable, Iterator

from activities.api.children.model import Child
from activities.api.children.removal import ChildDeclaration
from activities.api.kubernetes import kinds
from activities.api.kubernetes.kinds import KORC_ENDPOINT, KORC_SERVICE
from activities.api.orders.declaration import AccessCutoff, Claims, ConditionType, Inspection, Inspector
from activities.api.orders.gates import Location, PlaneRequirements, check_admin_credential
from activities.api.planes.controlplane import ControlPlane
from activities.keystone.deletion.policy import KORC, KORC_SECRETS
from activities.keystone.lookups import drift, findings
from activities.keystone.membership import KEEPS_PASSWORD
from activities.keystone.messages import describe_unstorable

# -- children and ControlPlane -----------------------------------------------------------------------------------------
# Declares what the Keystone kinds share: the kinds of their children, and their use of the plane.

CREDENTIALS = ChildDeclaration(kinds.KORC_APPLICATION_CREDENTIAL, controller=KORC)
ASSIGNMENTS = ChildDeclaration(kinds.KORC_ROLE_ASSIGNMENT, controller=KORC, optional=True)
"""Older versions of K-ORC lack this kind."""
ROLES = ChildDeclaration(kinds.KORC_ROLE, controller=KORC)
GROUPS = ChildDeclaration(kinds.KORC_KEYSTONE_GROUP, controller=KORC, optional=True)
"""A cluster whose orders name no group does not need this kind."""
ENDPOINTS = ChildDeclaration(kinds.KORC_ENDPOINT, controller=KORC)
SERVICES = ChildDeclaration(kinds.KORC_SERVICE, controller=KORC)
REGIONS = ChildDeclaration(kinds.KORC_REGION, controller=KORC, optional=True)
"""Older versions of K-ORC lack this kind."""
USERS = ChildDeclaration(kinds.KORC_USER, controller=KORC)
PROJECTS = ChildDeclaration(kinds.KORC_PROJECT, controller=KORC)
DOMAINS = ChildDeclaration(kinds.KORC_DOMAIN, controller=KORC)
SECRETS = ChildDeclaration(kinds.SECRET, controller=KORC_SECRETS)
PROOFS = (ROLES, DOMAINS)
"""The kinds of the imports that show that Keystone answers (`activities.keystone.lookups.existence`)."""

_DATABASE = (
    "infrastructure",
    "services.keystone.database_credentials_mode",
    "services.keystone.dedicated_backing_services",
)
_PUBLIC_ADDRESS = ("services.keystone.public_endpoint", "services.keystone.gateway")


def _ca_secrets(plane: ControlPlane) -> Iterator[Location]:
    """Yields cluster, namespace and name of each Secret that may have Keystone's CA certificate."""
    yield "", plane.namespace, plane.cred_ref["secretName"]
    _, bundle = plane.keystone_bundle
    if bundle.name:
        yield "", plane.namespace, bundle.name


FOR_RESOURCES = PlaneRequirements(
    gates=(check_admin_credential,), ignored_fields=(*_DATABASE, *_PUBLIC_ADDRESS, "secret_store_ref")
)
"""How a kind uses the plane if it creates resources in Keystone and delivers no Secret."""
FOR_LOGINS = PlaneRequirements(
    gates=(check_admin_credential,), ignored_fields=_DATABASE, remote_only_fields=_PUBLIC_ADDRESS, secrets=_ca_secrets
)
"""How a kind uses the plane if it delivers a Keystone login."""


# -- inspection --------------------------------------------------------------------------------------------------------
# Lets a kind declare that a resync of its orders asks Keystone about their resources.

KEYSTONE = Inspector(
    "ask_keystone",
    "ask Keystone",
    is_probe=drift.is_probe,
    has_finding=findings.has_finding,
    spec_hint=describe_unstorable,
    inspected_reasons=KEEPS_PASSWORD,
)


def keystone_inspection(
    condition: ConditionType,
    *,
    catalog: ConditionType | None = None,
    is_supported: Callable[[Child, str], bool] = lambda _child, _prefix: True,
    claims: Claims | None = None,
) -> Inspection:
    """Returns the `inspection` of a kind that reports manual changes in Keystone on `condition`.

    catalog       the condition that reports services and endpoints instead of `condition`
    is_supported  given a child and the order's prefix, returns False for a child that the kind never creates
    """

    def condition_of(child: Child, prefix: str) -> str:
        if not is_supported(child, prefix):
            return ""
        if catalog is not None and child.kind in (KORC_SERVICE, KORC_ENDPOINT):
            return catalog.type
        return condition.type

    return Inspection(KEYSTONE, condition_of, claims)


# -- cutoffs -----------------------------------------------------------------------------------------------------------
# Declares the cutoffs that the Keystone kinds share. A cutoff is one thing that a revoke request does to an order.
#
# Their functions are in `activities/revoke/cutoffs/keystone.py`.

DISABLE_USER = AccessCutoff("disable its user", kinds.KORC_USER, runs_first=True)
"""Runs first, because Keystone then rejects all of the user's credentials at once."""
REVOKE_CREDENTIALS = AccessCutoff(
    "delete its application credentials",
    kinds.KORC_APPLICATION_CREDENTIAL,
    trace_kinds=(kinds.KORC_PROJECT, kinds.SECRET),
)
WITHDRAW_ROLES = AccessCutoff("withdraw its roles", kinds.KORC_ROLE_ASSIGNMENT, trace_kinds=(kinds.KORC_ROLE,))
DISABLE_ENDPOINTS = AccessCutoff("disable its endpoints", kinds.KORC_ENDPOINT, for_orphans=False)
"""Other teams depend on an endpoint, so only the platform team decides to disable it."""
DISABLE_PROJECT = AccessCutoff(
    "disable its project if the order created it",
    kinds.KORC_PROJECT,
    applies=lambda revoke_request: revoke_request.covers_projects,
    for_orphans=False,
)
