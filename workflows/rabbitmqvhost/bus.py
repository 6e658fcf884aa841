"""The plane's message bus: the gate, what the watcher follows, and the answers of the broker."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from enum import Enum

from workflows.api.controlplane import ControlPlane
from workflows.api.kinds import RABBITMQ_CLUSTER
from workflows.declaration.plane import Location, PlaneUse
from workflows.rabbitmqvhost import cluster, reasons
from workflows.reconcile.gates import Gate
from workflows.reconcile.verdict import REFRESH_SECONDS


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
    nested={RABBITMQ_CLUSTER: cluster.followed_secrets},
)


class Access(Enum):
    """What an AMQP login has shown. A vhost at its limit of connections counts as open."""

    OPEN = "the user opens the vhost"
    NO_USER = "the broker refuses user or password"
    NO_VHOST = "the broker has no such vhost"
    NO_PERMISSION = "the user has no permission in the vhost"
    UNSUPPORTED = "the broker asks for something other than a password"
    UNKNOWN = "the broker does not answer"


@dataclass(frozen=True)
class Login:
    """`words` are the broker's if it has refused the user, and otherwise whole sentences."""

    access: Access
    words: str = ""


@dataclass(frozen=True, kw_only=True)
class Answers:
    """What the broker has answered. Users are given by their generation.

    silence    why the management API has not answered. Only `logins` means anything then
    tags       of the vhost; None if the broker has no such vhost
    protected  an administrator has protected the vhost from deletion
    permitted  the users that have a permission in this vhost and in no other
    narrowed   those of them whose permission is less than the declared one
    others     the other users that exist, among those that were asked for
    connected  the replaced users that have a connection
    """

    silence: str = ""
    tags: frozenset[str] | None = None
    protected: bool = False
    permitted: frozenset[int] = frozenset()
    narrowed: frozenset[int] = frozenset()
    others: frozenset[int] = frozenset()
    connected: frozenset[int] = frozenset()
    logins: Mapping[int, Login] = field(default_factory=dict)

    @property
    def refused(self) -> bool:
        """True if the topology operator has to declare something again."""
        lost = (Access.NO_USER, Access.NO_VHOST, Access.NO_PERMISSION)
        return bool(self.narrowed) or any(each.access in lost for each in self.logins.values())
