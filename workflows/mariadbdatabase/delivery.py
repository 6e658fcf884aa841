"""Decides on the Secret beside the order: the database's address and the Secret's content.

Secrets are compared by fingerprints. Their values never reach a decision.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import Any
from urllib.parse import quote, urlencode

from pydantic import Field

from workflows.api.child import Child
from workflows.api.controlplane import ControlPlane
from workflows.api.meta import Model
from workflows.api.orders.mariadbdatabase import MariaDBDatabaseSpec, MariaDBDatabaseStatus
from workflows.api.requests import LiveCredential
from workflows.api.secret import URL
from workflows.children.state import as_declared
from workflows.delivery.address import Address
from workflows.delivery.secret import applied_keys, describe_foreign, describe_immutable
from workflows.mariadbdatabase import manifests, reasons
from workflows.mariadbdatabase.manifests import DatabaseOrder
from workflows.mariadbdatabase.schema import CHARACTER_SET
from workflows.reconcile.decision import Act, Decision, write
from workflows.reconcile.inherited import outdated
from workflows.reconcile.observed import Body, mention
from workflows.reconcile.ownership import includes
from workflows.reconcile.times import parsed
from workflows.reconcile.verdict import REFRESH_SECONDS, WAIT_SECONDS, Verdict, not_ready

PORT = 3306
CA = "ca.crt"
KEYS = ("host", "port", "database", "username", "password")
URL_KEY = "url"
OPEN_SESSIONS = "MariaDB keeps the sessions that are open already. Its administrator ends them with KILL USER."


class Ca(Model):
    """The CA certificate of a database with TLS.

    where  describes the Secret that should hold it
    value  its fingerprint; empty while it is missing
    """

    where: str
    value: str = ""


class DeliveryState(Model):
    """The observed state of a delivery. Secrets carry fingerprints instead of values.

    credential  the Secret that External Secrets wrote
    refreshed   the refresh time that External Secrets reports
    ca          None without TLS
    live        the Secret beside the order
    wanted      the fingerprint of each value that `live` should hold
    """

    credential: Child | None = None
    refreshed: str = ""
    ca: Ca | None = None
    live: Child | None = None
    wanted: dict[str, str] = Field(default_factory=dict)


def service(name: str, namespace: str, spec: Mapping[str, Any]) -> Address:
    """The MariaDB's Service that accepts writes.

    With several servers this is mariadb-operator's Service for the primary, because the plain Service also reaches
    read-only replicas.
    """
    several = any((spec.get(field) or {}).get("enabled") for field in ("replication", "galera"))
    return Address(host=f"{name}{'-primary' if several else ''}.{namespace}.svc", port=spec.get("port") or PORT)


def address(order: DatabaseOrder, server: Child | None = None) -> Address | Decision:
    """The server's Service on Keystone's cluster, elsewhere the published endpoint, or a refusal."""
    plane, ref = order.plane, order.ref
    inside = service(order.mariadb, plane.keystone_namespace, server.spec if server else {})
    if ref.cluster == plane.keystone_cluster:
        return inside
    endpoint = plane.published_database_endpoint
    where = f"cluster {ref.cluster!r}" if ref.cluster else "the management cluster"
    if not endpoint:
        return _refuse(
            reasons.NOT_PUBLISHED,
            f"The order is on {where}, where {inside.host}:{inside.port} is not reached: set spec.infrastructure"
            f".publishedDatabaseEndpoint of ControlPlane {plane.key} to an address that is.",
        )
    found = Address.parse(endpoint)
    if found is None:
        return _refuse(
            reasons.DELIVERY_ERROR,
            f"spec.infrastructure.publishedDatabaseEndpoint of ControlPlane {plane.key} is {endpoint!r}, which is not"
            " HOST:PORT with a port from 1 to 65535 ([HOST]:PORT for IPv6).",
        )
    return found


def ca_secret(plane: ControlPlane) -> str | None:
    """The name of the CA's Secret; None without TLS, empty if TLS is on but no Secret is named."""
    tls = plane.database.tls if plane.database else None
    return tls.ca_bundle_secret_ref.name if tls is not None and tls.enabled else None


def keys(state: DeliveryState) -> tuple[str, ...]:
    optional = [key for key in (CA, URL_KEY) if key in state.wanted]
    return (*KEYS, *optional)


def wants_url(spec: MariaDBDatabaseSpec) -> bool:
    return spec.secret is not None and URL in spec.secret.formats


def url(order: DatabaseOrder, to: Address, user: bytes, password: bytes, *, tls: bool) -> str:
    """The URL for SQLAlchemy and oslo.db. Only activities call this function."""
    query = {"charset": CHARACTER_SET}
    if tls and order.spec.secret is not None and order.spec.secret.ca_file:
        query["ssl_ca"] = order.spec.secret.ca_file
    login = f"{quote(user, safe='')}:{quote(password, safe='')}"
    return f"mysql+pymysql://{login}@{to}/{order.schema_name}?{urlencode(query, safe='/')}"


def decide_delivery(order: DatabaseOrder, to: Address, state: DeliveryState) -> Decision:
    """The delivery's condition, status and next write. The first failing check decides."""
    body = manifests.delivered(order)
    if state.ca is not None and not state.ca.value:
        message = f"The database speaks TLS, and {state.ca.where} has no {CA} to deliver."
        return _wait(reasons.WAITING_FOR_CA, message)
    if not _complete(state.credential):
        message = f"{mention(manifests.credentials(order))} has no user name and password to deliver."
        return _wait(reasons.WAITING_FOR_CREDENTIALS, message)
    live, owned = state.live, manifests.marks(order.ref, order.uid)
    if live is not None and not owned.delivered(live.metadata):
        return _refuse(reasons.REFUSED, describe_foreign(order.ref, live.metadata))
    if live is not None and live.immutable and not _has_content(live, state):
        return _refuse(reasons.REFUSED, describe_immutable(body))
    if live is None or not _as_wanted(live, state, body):
        decision = _wait(reasons.WAITING_FOR_CREDENTIALS, f"{mention(body)} does not hold the current credential yet.")
        return replace(decision, writes=(write(Act.APPLY, body),))
    delivered = keys(state)
    status = MariaDBDatabaseStatus(
        host=to.host,
        port=to.port,
        credentials_refreshed_at=state.refreshed,
        secret_name=live.metadata.name,
        secret_keys=delivered,
    )
    fields = {key: value for key, value in status.model_dump(mode="json", by_alias=True).items() if value}
    message = (
        f"{mention(body)} holds {', '.join(delivered)}; the database is reached at {to.host}:{to.port} from there."
    )
    verdict = Verdict(type=reasons.DELIVERY_READY, status=True, reason=reasons.DELIVERED, message=message)
    return Decision(verdict=verdict, fields=fields)


def skipped(provision: Verdict) -> Verdict:
    """The delivery's verdict while the database is not provisioned."""
    message = f"There is no credential to deliver while DatabaseReady reads {provision.reason}."
    return not_ready(reasons.DELIVERY_READY, reasons.WAITING_FOR_CREDENTIALS, message, provision.requeue_after)


def live_credential(_spec: Mapping[str, Any], status: Mapping[str, Any]) -> LiveCredential:
    """A credential's generation is the time at which it was issued, in seconds since 1970."""
    return LiveCredential(
        generation=_unix_time(status.get("credentialsRefreshedAt") or ""),
        revoked=_unix_time(status.get("credentialsRevokedUpTo") or ""),
        caveat=OPEN_SESSIONS,
    )


def _unix_time(text: str) -> int:
    time = parsed(text)
    return int(time.timestamp()) if time else 0


def _complete(credential: Child | None) -> bool:
    return credential is not None and all(credential.data.get(key) for key in ("username", "password"))


def _has_content(live: Child, state: DeliveryState) -> bool:
    """True if the Secret has all wanted content and no stale key of ours, such as an unused CA certificate."""
    return includes(live.data, state.wanted) and applied_keys(live.metadata) <= state.wanted.keys()


def _as_wanted(live: Child, state: DeliveryState, body: Body) -> bool:
    return _has_content(live, state) and not outdated(live.metadata, body) and as_declared(live, body)


def _refuse(reason: str, message: str) -> Decision:
    return Decision(verdict=not_ready(reasons.DELIVERY_READY, reason, message, REFRESH_SECONDS))


def _wait(reason: str, message: str) -> Decision:
    return Decision(verdict=not_ready(reasons.DELIVERY_READY, reason, message, WAIT_SECONDS))
