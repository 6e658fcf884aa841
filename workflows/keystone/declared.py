"""Declares what the Keystone kinds share: the kinds of their children, and their use of the plane."""

from __future__ import annotations

from collections.abc import Iterator

from workflows.api import kinds
from workflows.api.controlplane import ControlPlane
from workflows.children.declared import ChildDeclaration
from workflows.declaration.plane import Location, PlaneRequirements
from workflows.keystone.teardown.removal import KORC, KORC_SECRETS
from workflows.reconcile.gates import check_admin_credential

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
"""The kinds of the imports that show that Keystone answers (`workflows.keystone.lookup`)."""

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
