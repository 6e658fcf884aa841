"""Names and manifests of a KeystoneUser's children."""

from functools import partial
from typing import Any

from activities.api.children.manifests import ChildManifests
from activities.api.children.naming import claim_name
from activities.api.kubernetes.kinds import KORC_USER
from activities.api.orders.identity import OrderRef
from activities.api.planes.controlplane import ControlPlane
from activities.api.specs.keystoneuser import KeystoneUserSpec
from activities.api.steps.payloads import ObservedOrder
from activities.delivery.secret import marks_with_delivered_secret
from activities.keystone.children.lifecycle import import_manifest, managed_manifest
from activities.keystone.logins import passwords
from activities.keystone.logins.clouds import DOCUMENT, layout
from activities.kinds.keystoneuser import reasons

LAYOUT = layout((DOCUMENT, "password"), "credentials", reasons.WAITING)

marks = partial(marks_with_delivered_secret, "user")


def probe(children: ChildManifests, name: str) -> dict[str, Any]:
    return import_manifest(children, KORC_USER, "user-probe", {"name": name, "domainRef": children.plane.domain_handle})


def user(children: ChildManifests, name: str, generation: int) -> dict[str, Any]:
    password = children.name(f"{passwords.STEM}{generation}")
    resource = {"name": name, "domainRef": children.plane.domain_handle, "passwordRef": password}
    return managed_manifest(children, KORC_USER, "user", resource, {passwords.GENERATION: str(generation)})


def claim(plane: ControlPlane, name: str) -> str:
    """Returns the name of the Lease that claims this user name. The account of a KeystoneService competes for it."""
    return claim_name(plane.key, "User", plane.admin_domain, name)


def reported_claim(ref: OrderRef, order: ObservedOrder, plane: ControlPlane | None) -> str:
    """Returns the name of the Lease that claims the order's user name. Empty without a ControlPlane."""
    if plane is None:
        return ""
    return claim(plane, KeystoneUserSpec.model_validate(order.spec).effective_name(ref.name))
