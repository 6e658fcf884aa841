"""The message bus of a ControlPlane, as the decisions of a RabbitMQVhost receive it."""

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from datetime import datetime
from enum import Enum
from ipaddress import ip_address
from typing import Any

from activities.api.children.model import Child
from activities.api.kubernetes.address import Address
from activities.api.kubernetes.kinds import RABBITMQ_CLUSTER
from activities.api.kubernetes.meta import find_condition, is_condition_true
from activities.api.orders.gates import GateFailure, Location, PlaneRequirements
from activities.api.orders.verdict import REFRESH_SECONDS
from activities.api.planes.controlplane import ControlPlane
from activities.kinds.rabbitmqvhost import reasons

# -- the RabbitmqCluster -----------------------------------------------------------------------------------------------
# The fields of a RabbitmqCluster that decide on addresses, TLS and the administrator's login.
#
# They are read as RabbitMQ's cluster operator and topology operator read them. The ports of the Service are fixed,
# because `spec.override.service` can only add others.

MANAGEMENT_URL = "rabbitmq.com/operator-connection-uri"
PLAIN_PORT = 5672
TLS_PORT = 5671

Spec = Mapping[str, Any]


def tls_secrets(spec: Spec) -> tuple[str, str]:
    """Returns the names of two Secrets: the broker's certificate, and its clients' CA. Either may be empty."""
    tls = spec.get("tls") or {}
    return tls.get("secretName") or "", tls.get("caSecretName") or ""


def watched_tls_secrets(spec: Spec) -> Iterator[str]:
    """Returns the TLS Secrets that the watcher follows, so that a renewed CA is delivered."""
    return (name for name in tls_secrets(spec) if name)


def admin_is_in_vault(spec: Spec) -> bool:
    return bool(_vault_backend(spec).get("defaultUserPath"))


def admin_secret(status: Mapping[str, Any]) -> str:
    """Returns the name of the Secret with the administrator's login, or an empty string if the status has none."""
    # Prefer `binding`, because with `secretBackend.externalSecret`, `defaultUser` names a Secret that is never created.
    binding = status.get("binding") or {}
    if binding.get("name"):
        return str(binding["name"])
    default_user = status.get("defaultUser") or {}
    return (default_user.get("secretReference") or {}).get("name") or ""


def broker_address(cluster: Child, host: str, port: str) -> Address:
    """Returns the broker's address from `host` and `port` of the administrator's Secret.

    An external Secret is written by hand, and no operator checks these keys. So the Service's host or port replaces a
    value that cannot be used.
    """
    if not _is_resolvable(host):
        host = f"{cluster.metadata.name}.{cluster.metadata.namespace}.svc"
    with_port = Address.parse(f"any:{port}")
    return Address(host=host, port=with_port.port if with_port else PLAIN_PORT)


def _is_resolvable(host: str) -> bool:
    """False for a malformed host, and for a short name, which no other namespace can resolve."""
    if not ("." in host or ":" in host or host == "localhost"):
        return False
    return Address.parse(str(Address(host=host, port=PLAIN_PORT))) == Address(host=host, port=PLAIN_PORT)


def _vault_backend(spec: Spec) -> Spec:
    return (spec.get("secretBackend") or {}).get("vault") or {}


@dataclass(frozen=True)
class BrokerCluster:
    """Derives addresses, TLS settings and availability from a RabbitmqCluster.

    service  the address in its administrator's Secret
    names    the hosts for which its certificate is valid; empty if they are unknown
    """

    cluster: Child
    service: Address
    names: tuple[str, ...] = ()

    def __str__(self) -> str:
        return f"RabbitmqCluster {self.cluster.metadata.namespace}/{self.cluster.metadata.name}"

    @property
    def has_tls(self) -> bool:
        from_vault = (_vault_backend(self.cluster.spec).get("tls") or {}).get("pkiIssuerPath")
        return bool(self.certificate_secret or from_vault)

    @property
    def tls_only(self) -> bool:
        """True if the broker has closed its port without TLS."""
        if not self.has_tls:
            return False
        is_disabled = bool((self.cluster.spec.get("tls") or {}).get("disableNonTLSListeners"))
        return is_disabled or self._setting("listeners.tcp") == "none"

    @property
    def certificate_secret(self) -> str:
        """Returns the name of the certificate's Secret. It is empty without TLS, and if Vault is the issuer."""
        return tls_secrets(self.cluster.spec)[0]

    @property
    def demands_client_certificate(self) -> bool:
        """True if the broker's settings refuse a TLS client without a certificate.

        From Erlang 26 on, `verify_peer` alone demands a certificate too. Only a login shows that.
        """
        if not self.has_tls or self._setting("ssl_options.fail_if_no_peer_cert") != "true":
            return False
        if verify := self._setting("ssl_options.verify"):
            return verify == "verify_peer"
        # The cluster operator sets `verify_peer` if there is a CA for clients, or if Vault issues the certificate.
        own_secret, clients_secret = tls_secrets(self.cluster.spec)
        return bool(clients_secret) or not own_secret

    @property
    def plain_address(self) -> Address:
        """Returns the address of the listener without TLS."""
        # With `tls.secretName`, the administrator's Secret names the TLS port, even if the plain one is open.
        if self.certificate_secret or self.service.port == TLS_PORT:
            return Address(host=self.service.host, port=PLAIN_PORT)
        return self.service

    @property
    def tls_address(self) -> Address:
        """Returns the address of the listener with TLS."""
        # With a certificate from Vault, the administrator's Secret names the plain port, even if that is closed.
        port = TLS_PORT if self.service.port == PLAIN_PORT else self.service.port
        return Address(host=self._host_in_certificate, port=port)

    @property
    def address(self) -> Address:
        """Returns the address for the clients on the management cluster."""
        return self.tls_address if self.tls_only else self.plain_address

    @property
    def management_url(self) -> str:
        """Returns the URL of the management API that the topology operator uses. With TLS that is always HTTPS."""
        if annotated := self.cluster.metadata.annotations.get(MANAGEMENT_URL):
            url = annotated if annotated.startswith("http") else f"http://{annotated}"
            return url.rstrip("/")
        if self.has_tls:
            root = f"https://{Address(host=self.service.host, port=15671)}"
        else:
            root = f"http://{Address(host=self.service.host, port=15672)}"
        return f"{root}/{self._setting('management.path_prefix').strip('/')}".rstrip("/")

    @property
    def server_name(self) -> str:
        """Returns the host name against which the worker verifies the broker's certificate."""
        if self.is_valid_for(self._host_in_certificate):
            return self._host_in_certificate
        # The certificate may cover only the published host, so verify it against its first name.
        return self.names[0].replace("*", "any")

    def is_valid_for(self, host: str) -> bool:
        """True if the broker's certificate covers this host, or if its names are unknown."""
        if not self.names:
            return True
        try:
            return str(ip_address(host)) in self.names
        except ValueError:
            wildcard = f"*.{host.partition('.')[2]}"
        return any(name.lower() in (host.lower(), wildcard.lower()) for name in self.names)

    @property
    def unavailable(self) -> str:
        """Returns why nothing can be created or deleted in the broker now. It is empty if one replica is ready."""
        conditions = self.cluster.status.conditions
        if self.cluster.spec.get("replicas") == 0:
            return f"{self} is scaled to zero."
        if is_condition_true(conditions, "ClusterAvailable") or is_condition_true(conditions, "AllReplicasReady"):
            return ""
        return f"{self} is not available yet."

    @property
    def lacks_replica(self) -> bool:
        """True if the cluster operator reports that a replica is not ready."""
        ready = find_condition(self.cluster.status.conditions, "AllReplicasReady")
        return ready is not None and ready.status != "True"

    @property
    def all_ready_since(self) -> datetime | None:
        """Returns since when all replicas are ready, or None. Only then is a list of connections complete."""
        ready = find_condition(self.cluster.status.conditions, "AllReplicasReady")
        if ready is None or ready.status != "True":
            return None
        return ready.last_transition_time or self.cluster.metadata.creation_timestamp

    @property
    def _host_in_certificate(self) -> str:
        """Returns the Service's host as the certificate spells it, such as `mq.openstack.svc.cluster.local`."""
        host = self.service.host
        if self.is_valid_for(host) or not host.endswith(".svc"):
            return host
        return next((name for name in self.names if name.startswith(f"{host}.")), host)

    def _setting(self, key: str) -> str:
        """Returns the key's last value in `additionalConfig`, without quotes and comment, or an empty string."""
        settings = (self.cluster.spec.get("rabbitmq") or {}).get("additionalConfig") or ""
        values: list[str] = re.findall(rf"^[ \t]*{re.escape(key)}[ \t]*=[ \t]*([^\s#]+)", settings, re.MULTILINE)
        return values[-1].strip("'\"") if values else ""


# -- requirements and reports ------------------------------------------------------------------------------------------
# Declares what a RabbitMQVhost needs of its plane, and describes the broker's answers for the decisions.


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
    nested_secrets={RABBITMQ_CLUSTER: watched_tls_secrets},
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
