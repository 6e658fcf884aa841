"""The fields of a RabbitmqCluster that decide on addresses, TLS and the administrator's login.

They are read as RabbitMQ's cluster operator and topology operator read them. The ports of the Service are fixed,
because `spec.override.service` can only add others.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from datetime import datetime
from ipaddress import ip_address
from typing import Any

from workflows.api.child import Child
from workflows.api.meta import find, is_true
from workflows.delivery.address import Address

MANAGEMENT_URL = "rabbitmq.com/operator-connection-uri"
PLAIN_PORT = 5672
TLS_PORT = 5671

Spec = Mapping[str, Any]


def tls_secrets(spec: Spec) -> tuple[str, str]:
    """The names of the Secret with the broker's certificate, and of the one with its clients' CA. They may be empty."""
    tls = spec.get("tls") or {}
    return tls.get("secretName") or "", tls.get("caSecretName") or ""


def followed_secrets(spec: Spec) -> Iterator[str]:
    """The Secrets whose renewal has to reach the delivered ones."""
    return (name for name in tls_secrets(spec) if name)


def admin_is_in_vault(spec: Spec) -> bool:
    return bool(_vault(spec).get("defaultUserPath"))


def admin_secret(status: Mapping[str, Any]) -> str:
    """With `secretBackend.externalSecret`, `defaultUser` names a Secret that is never made, so `binding` goes first."""
    reference = (status.get("defaultUser") or {}).get("secretReference") or {}
    return (status.get("binding") or {}).get("name") or reference.get("name") or ""


def service_of(cluster: Child, host: str, port: str) -> Address:
    """The address in the administrator's Secret, with the Service's in place of a part that cannot be used.

    An external Secret is written by hand, and no operator reads these two keys. The cluster operator's own example has
    a host without a dot, which no other namespace can resolve.
    """
    if not ("." in host or ":" in host or host == "localhost"):
        host = ""
    service = f"{cluster.metadata.name}.{cluster.metadata.namespace}.svc"
    named = Address.parse(f"[{host}]:{PLAIN_PORT}" if ":" in host else f"{host}:{PLAIN_PORT}")
    numbered = Address.parse(f"{service}:{port}")
    return Address(host=named.host if named else service, port=numbered.port if numbered else PLAIN_PORT)


def _vault(spec: Spec) -> Spec:
    return (spec.get("secretBackend") or {}).get("vault") or {}


@dataclass(frozen=True)
class Bus:
    """A RabbitmqCluster.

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
        from_vault = (_vault(self.cluster.spec).get("tls") or {}).get("pkiIssuerPath")
        return bool(self.certificate_secret or from_vault)

    @property
    def tls_only(self) -> bool:
        disabled = (self.cluster.spec.get("tls") or {}).get("disableNonTLSListeners")
        return self.has_tls and bool(disabled or self._setting("listeners.tcp") == "none")

    @property
    def certificate_secret(self) -> str:
        """Empty without TLS, and if Vault issues the certificate."""
        return tls_secrets(self.cluster.spec)[0]

    @property
    def demands_client_certificate(self) -> bool:
        """True if the settings have the demand. `caSecretName` and Vault turn `verify_peer` on.

        From Erlang 26 on, `verify_peer` alone demands a certificate too. Only a login shows that.
        """
        clients_secret = tls_secrets(self.cluster.spec)[1]
        by_default = "verify_peer" if clients_secret or not self.certificate_secret else "verify_none"
        verifies = (self._setting("ssl_options.verify") or by_default) == "verify_peer"
        return self.has_tls and verifies and self._setting("ssl_options.fail_if_no_peer_cert") == "true"

    @property
    def plain_address(self) -> Address:
        """With `secretName` the Secret names the TLS port, even if the plain one is open."""
        if self.certificate_secret or self.service.port == TLS_PORT:
            return Address(host=self.service.host, port=PLAIN_PORT)
        return self.service

    @property
    def tls_address(self) -> Address:
        """With a certificate from Vault the Secret names the plain port, even if that is closed."""
        port = TLS_PORT if self.service.port == PLAIN_PORT else self.service.port
        return Address(host=self._certified_host, port=port)

    @property
    def address(self) -> Address:
        """The address for the clients on the management cluster."""
        return self.tls_address if self.tls_only else self.plain_address

    @property
    def management_url(self) -> str:
        """The address that the topology operator uses. With TLS that is HTTPS, even if the plain port is open."""
        if named := self.cluster.metadata.annotations.get(MANAGEMENT_URL):
            return (named if named.startswith("http") else f"http://{named}").rstrip("/")
        if self.has_tls:
            root = f"https://{Address(host=self.service.host, port=15671)}"
        else:
            root = f"http://{Address(host=self.service.host, port=15672)}"
        return f"{root}/{self._setting('management.path_prefix').strip('/')}".rstrip("/")

    @property
    def server_name(self) -> str:
        """The name by which the worker verifies the Service. A certificate may have only the published host."""
        if self.is_valid_for(self._certified_host):
            return self._certified_host
        return self.names[0].replace("*", "any")

    def is_valid_for(self, host: str) -> bool:
        """False if a client that connects to this host refuses the certificate for its names."""
        if not self.names:
            return True
        try:
            return str(ip_address(host)) in self.names
        except ValueError:
            wildcard = f"*.{host.partition('.')[2]}"
        return any(name.lower() in (host.lower(), wildcard.lower()) for name in self.names)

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
    def _certified_host(self) -> str:
        """The cluster operator asks for a certificate with the cluster's domain, and leaves that out of the Secret."""
        host = self.service.host
        if self.is_valid_for(host) or not host.endswith(".svc"):
            return host
        return next((name for name in self.names if name.startswith(f"{host}.")), host)

    def _setting(self, key: str) -> str:
        """The key's last value in `additionalConfig`, without quotes and comment; or empty."""
        settings = (self.cluster.spec.get("rabbitmq") or {}).get("additionalConfig") or ""
        values: list[str] = re.findall(rf"^[ \t]*{re.escape(key)}[ \t]*=[ \t]*([^\s#]+)", settings, re.MULTILINE)
        return values[-1].strip("'\"") if values else ""
