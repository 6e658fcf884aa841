"""The plane's message bus: the gate, the addresses of its RabbitmqCluster, and the answers of the broker."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from datetime import datetime
from enum import Enum

from workflows.api.child import Child
from workflows.api.controlplane import ControlPlane
from workflows.api.kinds import RABBITMQ_CLUSTER
from workflows.api.meta import find, is_true
from workflows.declaration.plane import Location, PlaneUse
from workflows.delivery.address import Address
from workflows.rabbitmqvhost import reasons
from workflows.reconcile.gates import Gate
from workflows.reconcile.verdict import REFRESH_SECONDS

_MANAGEMENT_URL = "rabbitmq.com/operator-connection-uri"
_PLAIN_PORT = 5672


def cluster_name(plane: ControlPlane | None) -> str:
    messaging = plane.spec.infrastructure.messaging if plane else None
    return messaging.cluster_ref.name if messaging else ""


def managed(plane: ControlPlane) -> Gate | None:
    if cluster_name(plane):
        return None
    reason, lack = reasons.NOT_MANAGED, "uses a foreign broker, whose administrator it does not know"
    if plane.spec.infrastructure.messaging is None:
        reason, lack = reasons.NOT_DECLARED, "has no message bus"
    message = f"ControlPlane {plane.key} {lack}. A vhost needs spec.infrastructure.messaging.clusterRef."
    return Gate(reason=reason, message=message, requeue_after=REFRESH_SECONDS)


def _cluster(plane: ControlPlane) -> Iterator[Location]:
    if name := cluster_name(plane):
        yield "", plane.namespace, name


PLANE_USE = PlaneUse(
    gates=(managed,),
    ignores=("region", "korc", "services", "infrastructure.database", "infrastructure.published_database_endpoint"),
    follows={RABBITMQ_CLUSTER: _cluster},
)


@dataclass(frozen=True)
class Bus:
    """A RabbitmqCluster. `service` is the address in its default user's Secret."""

    cluster: Child
    service: Address

    @property
    def name(self) -> str:
        return self.cluster.metadata.name

    def __str__(self) -> str:
        return f"RabbitmqCluster {self.cluster.metadata.namespace}/{self.name}"

    @property
    def tls_only(self) -> bool:
        return bool(self._tls.get("secretName") and self._tls.get("disableNonTLSListeners"))

    @property
    def authority_secret(self) -> str:
        """The Secret whose `ca.crt` has signed the broker's certificate; empty without TLS."""
        return self._tls.get("caSecretName") or self._tls.get("secretName") or ""

    @property
    def address(self) -> Address:
        """With TLS the Secret names the TLS port, even if the plain one is open."""
        has_both = self._tls.get("secretName") and not self.tls_only
        return Address(host=self.service.host, port=_PLAIN_PORT) if has_both else self.service

    @property
    def management_url(self) -> str:
        """The address that the topology operator uses, or else the Service."""
        if named := self.cluster.metadata.annotations.get(_MANAGEMENT_URL):
            return (named if named.startswith("http") else f"http://{named}").rstrip("/")
        settings = (self.cluster.spec.get("rabbitmq") or {}).get("additionalConfig") or ""
        prefix = re.search(r"^[ \t]*management\.path_prefix[ \t]*=[ \t]*(\S+)", settings, re.MULTILINE)
        scheme, port = ("https", 15671) if self.tls_only else ("http", 15672)
        return (
            f"{scheme}://{Address(host=self.service.host, port=port)}/{prefix[1].strip('/') if prefix else ''}".rstrip(
                "/"
            )
        )

    @property
    def unavailable(self) -> str:
        """Why nothing can be created or deleted now; empty if it can. One replica is enough."""
        conditions = self.cluster.status.conditions
        if self.cluster.spec.get("replicas") == 0:
            return f"{self} is scaled to zero."
        if is_true(conditions, "ClusterAvailable") or is_true(conditions, "AllReplicasReady"):
            return ""
        return f"{self} is not available yet."

    @property
    def whole_since(self) -> datetime | None:
        """Since when all replicas are ready. Only then does a list of connections have them all."""
        ready = find(self.cluster.status.conditions, "AllReplicasReady")
        if ready is None or ready.status != "True":
            return None
        return ready.last_transition_time or self.cluster.metadata.creation_timestamp

    @property
    def _tls(self) -> Mapping[str, str]:
        return self.cluster.spec.get("tls") or {}


class Access(Enum):
    """What an AMQP login has shown. A vhost at its limit of connections counts as open."""

    OPEN = "the user opens the vhost"
    NO_USER = "the broker refuses user or password"
    NO_VHOST = "the broker has no such vhost"
    NO_PERMISSION = "the user has no permission in the vhost"
    UNKNOWN = "the broker does not answer"


@dataclass(frozen=True)
class Login:
    """`words` are the broker's, or the network's."""

    access: Access
    words: str = ""


@dataclass(frozen=True, kw_only=True)
class Answers:
    """What the broker has answered. Users are given by their generation.

    silence    why the management API has not answered. Only `logins` means anything then
    tags       of the vhost; None if the broker has no such vhost
    protected  an administrator has protected the vhost from deletion
    permitted  the users that have a permission in this vhost and in no other
    others     the other users that exist, among those that were asked for
    connected  the replaced users that have a connection
    """

    silence: str = ""
    tags: frozenset[str] | None = None
    protected: bool = False
    permitted: frozenset[int] = frozenset()
    others: frozenset[int] = frozenset()
    connected: frozenset[int] = frozenset()
    logins: Mapping[int, Login] = field(default_factory=dict)

    @property
    def refused(self) -> bool:
        return any(each.access not in (Access.OPEN, Access.UNKNOWN) for each in self.logins.values())
