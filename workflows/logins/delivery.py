"""What the kinds that deliver a Keystone login share."""

from __future__ import annotations

from workflows.api.controlplane import ControlPlane
from workflows.delivery.backup import DELIVERY_READY, Layout
from workflows.logins.clouds import DOCUMENT
from workflows.reconcile.order import OrderRef
from workflows.reconcile.verdict import REFRESH_SECONDS, Verdict, not_ready

NOT_PUBLISHED = "KeystoneNotPublished"


def not_published(plane_key: str, location: str) -> str:
    return (
        f"The Keystone of ControlPlane {plane_key} has no address that {location} reaches: set the plane's"
        " spec.services.keystone.publicEndpoint or spec.services.keystone.gateway.hostname."
    )


def layout(keys: tuple[str, ...], leaf: str, waiting: str) -> Layout:
    """The delivery of a login with a `clouds.yaml`. `leaf` is the last segment of its path in OpenBao."""
    path = "openstack/keystone/{namespace}/{order}/service-accounts/" + leaf
    return Layout(keys=keys, digest_key=DOCUMENT, path=path, waiting=waiting)


def unpublished(plane: ControlPlane, order: OrderRef) -> Verdict | None:
    """Refuses the delivery if the order's cluster does not reach Keystone."""
    if plane.auth_url_from(order.cluster):
        return None
    return not_ready(DELIVERY_READY, NOT_PUBLISHED, not_published(plane.key, order.location), REFRESH_SECONDS)


def no_authority(plane: ControlPlane) -> str:
    """The message for a missing CA bundle of Keystone."""
    field, ref = plane.keystone_bundle
    secret = f"Secret {plane.namespace}/{ref.name}"
    return f"{secret} is missing or has no {ref.key or 'ca.crt'}; {field} of ControlPlane {plane.key} names it."
