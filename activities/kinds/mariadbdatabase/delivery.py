"""Decides on the Secret beside a MariaDBDatabase."""

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import timedelta
from enum import Enum
from typing import Any
from urllib.parse import quote, urlencode

from activities.api.children.model import Child
from activities.api.kubernetes.address import Address
from activities.api.kubernetes.secret import URL
from activities.api.orders.requests import LiveCredential
from activities.api.orders.rotation import Lifetime
from activities.api.orders.verdict import REFRESH_SECONDS, WAIT_SECONDS, Verdict, not_ready
from activities.api.planes.controlplane import ControlPlane
from activities.api.planes.openbao import ONBOARDING
from activities.api.specs.mariadbdatabase import MariaDBDatabaseSpec, MariaDBDatabaseStatus
from activities.api.steps.decision import Decision, mention
from activities.api.text.times import parse_rfc3339
from activities.delivery.secret import DesiredSecret, decide_secret
from activities.kinds.mariadbdatabase import manifests, reasons
from activities.kinds.mariadbdatabase.manifests import DatabaseOrder
from activities.kinds.mariadbdatabase.sql import CHARACTER_SET, DEFAULT_TTL
from activities.mariadb.servers import Server, service

# -- unconfirmed servers -----------------------------------------------------------------------------------------------
# Describes the servers of a replicated MariaDB that have not confirmed a revocation.

MAY_STAY_OPEN = "Connections of the revoked logins may stay open"
"""Every remark on such connections begins with these words."""


class ServerFault(Enum):
    """The reason why a server has not confirmed. Each value continues a sentence that names the servers."""

    NOT_SET_UP = f"where OpenBao has no connection configured until the platform team reruns {ONBOARDING}"
    UNANSWERED = "where OpenBao's statements failed or timed out, so the credentials may still work there"
    REFUSED = "where OpenBao's user lacks permission to close connections"
    LAGS = "where the credentials still work until replication has caught up"

    @property
    def may_pass(self) -> bool:
        """True if the fault usually passes without an administrator, so that a deletion waits for it."""
        return self in (ServerFault.UNANSWERED, ServerFault.LAGS)


def describe_unconfirmed(faults: Mapping[Server, ServerFault]) -> str:
    """Returns the remark that names these servers. It is empty without faults."""
    places = []
    for fault in ServerFault:
        if pods := [server.pod for server in sorted(faults) if faults[server] is fault]:
            places.append(f"on {', '.join(pods)}, {fault.value}")
    if not places:
        return ""
    return (
        f"{MAY_STAY_OPEN} {', and '.join(places)}. Once that is fixed, repeat the `rotate --now` or `revoke` command"
        " to close the connections. Until then, only the database administrator can close them (SHOW PROCESSLIST,"
        " KILL)."
    )


# -- the Secret --------------------------------------------------------------------------------------------------------
# Decides on the Secret beside the order: the database's address and the Secret's content.
#
# Secrets are compared by fingerprints. Their values never reach a decision. The Secret has no backup, because
# OpenBao issues the credential itself.

CA = "ca.crt"
LOGIN_KEYS = ("username", "password")
KEYS = ("host", "port", "database", *LOGIN_KEYS)
URL_KEY = "url"
OPEN_CONNECTIONS = (
    f"{MAY_STAY_OPEN}, because OpenBao or MariaDB denied the request to close them. The"
    " worker's log has the cause. Ask the database administrator to close them (SHOW PROCESSLIST, KILL)."
)
_CLOSED_CONNECTIONS = "Their connections are closed."
_OBJECTS_STAY = "Views, triggers, routines and events created by the revoked users are kept and continue to work."


@dataclass(frozen=True)
class SecretContent:
    """Describes what is to be delivered.

    address       at which the order's cluster reaches the MariaDB
    data          the fingerprint of each value. A value that is missing or empty has an empty fingerprint
    refreshed_at  when External Secrets has fetched the credential
    """

    address: Address
    data: Mapping[str, str]
    refreshed_at: str = ""


def uses_service(order: DatabaseOrder) -> bool:
    """True if the order is on the MariaDB's cluster. Other clusters need the plane's published endpoint."""
    return order.ref.cluster == order.plane.keystone_cluster


def address(order: DatabaseOrder, server: Child | None = None) -> Address | None:
    """Returns the address to deliver. None if the order needs a published endpoint and the plane has no valid one."""
    if uses_service(order):
        return service(order.mariadb, order.plane.keystone_namespace, server.spec if server else {})
    return Address.parse(order.plane.published_database_endpoint)


def report_missing_address(order: DatabaseOrder) -> Decision:
    """Returns the refusal for an order for which `address` has returned None."""
    plane = order.plane
    if endpoint := plane.published_database_endpoint:
        return _report_rejected(
            reasons.DELIVERY_ERROR,
            f"spec.infrastructure.publishedDatabaseEndpoint of ControlPlane {plane.key} is {endpoint!r}, which is not"
            " HOST:PORT with a port from 1 to 65535 ([HOST]:PORT for IPv6).",
        )
    inside = service(order.mariadb, plane.keystone_namespace, {})
    where = f"cluster {order.ref.cluster!r}" if order.ref.cluster else "the management cluster"
    return _report_rejected(
        reasons.NOT_PUBLISHED,
        f"The order is on {where}, which cannot reach {inside.host}:{inside.port}. Set"
        f" spec.infrastructure.publishedDatabaseEndpoint of ControlPlane {plane.key} to a reachable address.",
    )


def ca_secret(plane: ControlPlane) -> str | None:
    """Returns the name of the Secret with the database's CA, or None if no CA is to be delivered.

    The name is empty if the plane's TLS mode needs a CA and the plane names none.
    """
    if plane.database is None or not plane.database.tls.enabled:
        return None
    tls = plane.database.tls
    if not tls.ca_bundle_secret_ref.name and not tls.mode.startswith("verify"):
        return None
    return tls.ca_bundle_secret_ref.name


def wants_url(spec: MariaDBDatabaseSpec) -> bool:
    return spec.secret is not None and URL in spec.secret.formats


def url(order: DatabaseOrder, address: Address, user: bytes, password: bytes, *, tls: bool) -> str:
    """Returns the URL for SQLAlchemy and oslo.db. It contains the password, so only activities call this function."""
    query = {"charset": CHARACTER_SET}
    if tls and order.spec.secret is not None and order.spec.secret.ca_file:
        query["ssl_ca"] = order.spec.secret.ca_file
    login = f"{quote(user, safe='')}:{quote(password, safe='')}"
    return f"mysql+pymysql://{login}@{address}/{order.schema_name}?{urlencode(query, safe='/')}"


def decide_delivery(order: DatabaseOrder, content: SecretContent, live: Child | None) -> Decision:
    """Returns `DeliveryReady`, the status and the next write. `live` is the Secret beside the order."""
    if CA in content.data and not content.data[CA]:
        message = f"The database uses TLS, but {_describe_ca_secret(order.plane)} has no {CA} to deliver."
        return _report_waiting(reasons.WAITING_FOR_CA, message)
    if not all(content.data.get(key) for key in LOGIN_KEYS):
        message = f"{mention(manifests.credentials(order))} is missing the username or password."
        return _report_waiting(reasons.WAITING_FOR_CREDENTIALS, message)

    desired = DesiredSecret(
        order=order.ref,
        marks=manifests.marks(order.ref, order.uid),
        body=manifests.delivered_secret_manifest(order),
        data=content.data,
        credential_keys=KEYS,
    )
    undelivered = decide_secret(
        desired, live, waiting_reason=reasons.WAITING_FOR_CREDENTIALS, log="credential delivered"
    )
    return undelivered or _report_delivered(order, desired, content)


def _report_delivered(order: DatabaseOrder, desired: DesiredSecret, content: SecretContent) -> Decision:
    address = content.address
    keys = (*KEYS, *(key for key in (CA, URL_KEY) if key in content.data))
    status = MariaDBDatabaseStatus(
        host=address.host,
        port=address.port,
        credentials_refreshed_at=content.refreshed_at,
        secret_name=desired.body["metadata"]["name"],
        secret_keys=keys,
    )
    fields = {key: value for key, value in status.model_dump(mode="json", by_alias=True).items() if value}
    message = (
        f"{mention(desired.body)} contains {', '.join(keys)}. The database address for this cluster is"
        f" {address.host}:{address.port}."
    )
    if warning := _describe_unenforced_tls(order):
        message += f" {warning}"
    verdict = Verdict(type=reasons.DELIVERY_READY, status=True, reason=reasons.DELIVERED, message=message)
    return Decision(verdict=verdict, fields=fields)


def _describe_unenforced_tls(order: DatabaseOrder) -> str:
    """Returns a warning if the database uses TLS, and a client of the Secret may connect without it."""
    database = order.plane.database
    if database is None or not database.tls.enabled:
        return ""
    if ca_secret(order.plane) is None:
        return (
            f"The ControlPlane does not specify a CA for the database, so there is no {CA}, and a delivered {URL_KEY}"
            " does not enforce TLS. Enable TLS in your client."
        )
    if order.spec.secret is not None and wants_url(order.spec) and not order.spec.secret.ca_file:
        return f"The {URL_KEY} does not enforce TLS until spec.secret.caFile is set to the path where you mount {CA}."
    return ""


def _describe_ca_secret(plane: ControlPlane) -> str:
    if name := ca_secret(plane):
        return f"Secret {plane.keystone_namespace}/{name}"
    return f"ControlPlane {plane.key} (whose caBundleSecretRef is not set)"


def live_credential(_spec: Mapping[str, Any], status: Mapping[str, Any]) -> LiveCredential:
    """Describes the delivered credential for `rotate`. Its generation is the Unix time at which it was fetched."""
    connections = _CLOSED_CONNECTIONS
    for condition in status.get("conditions") or ():
        # The warning about open connections is always the last part of the message, so take everything from its start.
        _, beginning, rest = condition.get("message", "").partition(MAY_STAY_OPEN)
        if beginning:
            connections = beginning + rest
    reported = MariaDBDatabaseStatus.read(status)
    return LiveCredential(
        generation=_unix_time(reported.credentials_refreshed_at),
        revoked_generation=_unix_time(reported.credentials_revoked_up_to),
        caveat=f"{connections} {_OBJECTS_STAY}",
        revocation_unconfirmed=connections != _CLOSED_CONNECTIONS,
    )


def lifetime(_spec: Mapping[str, Any], status: Mapping[str, Any]) -> Lifetime | None:
    """Returns the lifetime of the delivered credential, which is that of its lease in OpenBao."""
    fetched_at = parse_rfc3339(MariaDBDatabaseStatus.read(status).credentials_refreshed_at)
    if fetched_at is None:
        return None
    return Lifetime(
        expires_at=fetched_at + timedelta(seconds=DEFAULT_TTL),
        replace_at=fetched_at + timedelta(hours=manifests.REFRESH_HOURS),
    )


def _unix_time(text: str) -> int:
    time = parse_rfc3339(text)
    return int(time.timestamp()) if time else 0


def _report_rejected(reason: str, message: str) -> Decision:
    return Decision(verdict=not_ready(reasons.DELIVERY_READY, reason, message, REFRESH_SECONDS))


def _report_waiting(reason: str, message: str) -> Decision:
    return Decision(verdict=not_ready(reasons.DELIVERY_READY, reason, message, WAIT_SECONDS))
