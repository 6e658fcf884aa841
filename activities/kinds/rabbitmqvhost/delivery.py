"""Decides on the address and the values in the Secret beside a RabbitMQVhost."""

from urllib.parse import quote

from activities.api.kubernetes.address import Address
from activities.api.orders.identity import OrderRef
from activities.api.orders.verdict import REFRESH_SECONDS, Verdict, not_ready
from activities.api.planes.controlplane import ControlPlane
from activities.delivery import backup
from activities.kinds.rabbitmqvhost import reasons
from activities.kinds.rabbitmqvhost.bus import TLS_PORT, BrokerCluster

CA = "ca.crt"
LAYOUT = backup.SecretLayout(
    keys=("transport_url", "host", "port", "username", "password", "vhost"),
    digest_key="transport_url",
    path="openstack/rabbitmq/{namespace}/{order}/credentials",
    waiting_reason=reasons.WAITING_FOR_PASSWORD,
)


def address(order: OrderRef, plane: ControlPlane, broker: BrokerCluster) -> Address | None:
    """Returns the address to deliver. None if the order needs a published endpoint and the plane has no valid one."""
    if not order.cluster:
        return broker.address
    return Address.parse(plane.spec.infrastructure.published_messaging_endpoint)


def report_missing_address(order: OrderRef, plane: ControlPlane, broker: BrokerCluster) -> Verdict:
    """Returns the refusal for an order for which `address` has returned None."""
    field = f"spec.infrastructure.publishedMessagingEndpoint of ControlPlane {plane.key}"
    if endpoint := plane.spec.infrastructure.published_messaging_endpoint:
        message = f"{field} is {endpoint!r}, which is not HOST:PORT with a port from 1 to 65535 ([HOST]:PORT for IPv6)."
        return not_ready(backup.DELIVERY_READY, backup.DELIVERY_ERROR, message, REFRESH_SECONDS)
    message = f"The order is on {order.location}, which cannot reach {broker.address}. Set {field}."
    return not_ready(backup.DELIVERY_READY, reasons.NOT_PUBLISHED, message, REFRESH_SECONDS)


def has_tls(order: OrderRef, plane: ControlPlane, broker: BrokerCluster) -> bool:
    """True if the delivered address has TLS. The plane names no scheme, so a published endpoint's port decides."""
    if broker.tls_only:
        return True
    published = Address.parse(plane.spec.infrastructure.published_messaging_endpoint)
    if not order.cluster or published is None:
        return False
    return published.port == TLS_PORT or (broker.has_tls and published.port == broker.tls_address.port)


def check_certificate(
    verdict: Verdict, order: OrderRef, address: Address, broker: BrokerCluster, *, tls: bool
) -> Verdict:
    """Returns `DeliveryReady` for a written Secret: False if the broker's certificate does not cover its host.

    This check follows the write, so that a wrong certificate does not hold a new password back.
    """
    if tls and not broker.is_valid_for(address.host):
        message = (
            f"The certificate of {broker} is not valid for {address.host!r}, so clients will reject it. Add that name"
            f" to the certificate in Secret {broker.cluster.metadata.namespace}/{broker.certificate_secret}, which"
            f" currently covers {', '.join(broker.names)}."
        )
        return not_ready(backup.DELIVERY_READY, reasons.CERTIFICATE_MISMATCH, message, REFRESH_SECONDS)
    if not order.cluster:
        return verdict
    note = " The published endpoint was not tested, because it may be unreachable from the worker."
    if broker.has_tls and not tls:
        note += f" It is treated as a non-TLS endpoint, because its port is not {TLS_PORT}."
    return verdict.model_copy(update={"message": verdict.message + note})


def secret_values(address: Address, vhost: str, user: str, password: str, *, tls: bool) -> dict[str, str]:
    """Returns the data of the delivered Secret. It contains the password, so only activities call this function."""
    query = "?ssl=true" if tls else ""
    url = f"rabbit://{user}:{quote(password, safe='')}@{address}/{vhost}{query}"
    return dict(zip(LAYOUT.keys, (url, address.host, str(address.port), user, password, vhost), strict=True))
