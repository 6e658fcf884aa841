"""Declares what a RabbitMQVhost needs of its plane, and describes the broker's answers for the decisions."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from enum import Enum

from workflows.api.controlplane import ControlPlane
from workflows.api.kinds import RABBITMQ_CLUSTER
from workflows.declaration.plane import Location, PlaneRequirements
from workflows.rabbitmqvhost import cluster, reasons
from workflows.reconcile.gates import GateFailure
from workflows.reconcile.verdict import REFRESH_SECONDS


def cluster_name(plane: ControlPlane | None) -> str:
    """Returns the name of the plane's RabbitmqCluster. It is empty if the plane is gone or runs no broker."""
    messaging = plane.spec.infrastructure.messaging if plane else None
    return messaging.cluster_ref.name if messaging else ""


def require_managed_broker(plane: ControlPlane) -> GateFailure | None:
    """Requires a plane that runs its own broker, because creating a vhost needs the administrator's login."""
    if cluster_name(plane):
        return None
    if plane.spec.infrastructure.messaging is None:
        reason = reasons.NOT_DECLARED
        lack = "has no message bus"
    else:
        reason = reasons.NOT_MANAGED
        lack = "uses an external broker for which it has no admin credential"
    if plane.external:
        remedy = (
            "A ControlPlane with an external Keystone cannot offer vhosts. Ask the platform team which ControlPlane"
            " offers them."
        )
    else:
        remedy = "Vhosts require spec.infrastructure.messaging.clusterRef."
    message = f"ControlPlane {plane.key} {lack}. {remedy}"
    return GateFailure(reason=reason, message=message, requeue_after=REFRESH_SECONDS)


def _broker_location(plane: ControlPlane) -> Iterator[Location]:
    if name := cluster_name(plane):
        yield "", plane.namespace, name


PLANE_USE = PlaneRequirements(
    gates=(require_managed_broker,),
    ignored_fields=(
        "region",
        "korc",
        "services",
        "infrastructure.database",
        "infrastructure.published_database_endpoint",
    ),
    follows={RABBITMQ_CLUSTER: _broker_location},
    nested_secrets={RABBITMQ_CLUSTER: cluster.watched_tls_secrets},
)


class LoginState(Enum):
    """Classifies the result of logging in to the vhost over AMQP."""

    OPEN = "the user opens the vhost, or is refused only because the vhost has reached its limit of connections"
    NO_USER = "the broker refuses user or password"
    NO_VHOST = "the broker has no such vhost"
    NO_PERMISSION = "the user has no permission in the vhost"
    UNSUPPORTED = "the broker asks for something other than a password"
    UNKNOWN = "the broker does not answer"


@dataclass(frozen=True)
class LoginResult:
    """The result of one login. `message` quotes the broker's refusal, or else explains why the login has failed."""

    state: LoginState
    message: str = ""


@dataclass(frozen=True, kw_only=True)
class BrokerReport:
    """Holds what the broker has reported about the vhost and its users. A user is given by its generation.

    error            why the management API has not answered. If it is set, only `logins` means anything
    tags             the vhost's tags; None if the broker has no such vhost
    is_foreign       the vhost belongs to another order with the same hash
    is_withheld      the vhost may have been retained by an earlier namespace of the same name
    is_protected     an administrator has protected the vhost from deletion
    permitted_users  the users that have a permission in this vhost and in no other, which makes them the order's own.
                     In a foreign vhost, only those that have a User object of the order
    narrowed_users   those of them whose permission is less than the declared one
    foreign_users    foreign users that have the name of a generation, as far as they were looked up
    connected_users  the replaced users that have a connection
    logins           the results of the logins that were tried
    """

    error: str = ""
    tags: frozenset[str] | None = None
    is_foreign: bool = False
    is_withheld: bool = False
    is_protected: bool = False
    permitted_users: frozenset[int] = frozenset()
    narrowed_users: frozenset[int] = frozenset()
    foreign_users: frozenset[int] = frozenset()
    connected_users: frozenset[int] = frozenset()
    logins: Mapping[int, LoginResult] = field(default_factory=dict)

    @property
    def needs_repair(self) -> bool:
        """True if the broker has lost a vhost, user or permission, which the operator then has to declare again."""
        lost = (LoginState.NO_USER, LoginState.NO_VHOST, LoginState.NO_PERMISSION)
        return bool(self.narrowed_users) or any(login.state in lost for login in self.logins.values())
