"""The layout and the messages that are shared by the kinds that deliver a Keystone login."""

from __future__ import annotations

from collections.abc import Mapping

from workflows.api.controlplane import ControlPlane
from workflows.delivery.backup import DELIVERY_READY, DELIVERY_REFUSED, SecretLayout
from workflows.logins.clouds import DOCUMENT
from workflows.logins.formats import describe_unreadable
from workflows.reconcile.order import OrderRef
from workflows.reconcile.verdict import REFRESH_SECONDS, Verdict, not_ready

NOT_PUBLISHED = "KeystoneNotPublished"


def describe_unreachable_keystone(plane_key: str, location: str) -> str:
    """Returns the message for a Keystone that the cluster `location` cannot reach."""
    return (
        f"The Keystone of ControlPlane {plane_key} has no address that {location} can reach: set the ControlPlane's"
        " spec.services.keystone.publicEndpoint or spec.services.keystone.gateway.hostname."
    )


def layout(keys: tuple[str, ...], leaf: str, waiting_reason: str) -> SecretLayout:
    """Describes the delivery of a login with a `clouds.yaml`. `leaf` is the last segment of its path in OpenBao."""
    path = "openstack/keystone/{namespace}/{order}/service-accounts/" + leaf
    return SecretLayout(keys=keys, digest_key=DOCUMENT, path=path, waiting_reason=waiting_reason)


def check_keystone_reachable(plane: ControlPlane, order: OrderRef) -> Verdict | None:
    """Refuses the delivery if the order's cluster does not reach Keystone."""
    if plane.auth_url_from(order.cluster):
        return None
    return not_ready(
        DELIVERY_READY, NOT_PUBLISHED, describe_unreachable_keystone(plane.key, order.location), REFRESH_SECONDS
    )


def check_values_readable(values: Mapping[str, str]) -> Verdict | None:
    """Returns the False condition for a Secret with a key that its clients would misread. None if it has none."""
    if message := describe_unreadable(values):
        return not_ready(DELIVERY_READY, DELIVERY_REFUSED, message, REFRESH_SECONDS)
    return None


def describe_missing_ca(plane: ControlPlane) -> str:
    """Returns the message for a missing Secret with Keystone's CA certificate."""
    field, ref = plane.keystone_bundle
    secret = f"Secret {plane.namespace}/{ref.name}"
    return f"{secret} is missing or has no {ref.key or 'ca.crt'}; {field} of ControlPlane {plane.key} refers to it."
