"""Finds an order's RabbitMQ broker, and queries its vhost and users."""

from collections.abc import Callable, Collection
from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass, field, replace

from cryptography import x509
from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.x509.oid import NameOID

from activities.api.kubernetes.kinds import BROKER_USER, BROKER_VHOST, RABBITMQ_CLUSTER, SECRET
from activities.api.kubernetes.secret import decode_value
from activities.api.steps.concurrency import run_concurrently
from activities.api.steps.decision import ObjectKey, Observed, parse_child
from activities.clients import rabbitmq
from activities.clients.errors import NotServed
from activities.clients.kube.cluster import ClusterReader, Object
from activities.clients.kube.other_planes import list_in_plane_namespaces
from activities.delivery.steps.secrets import read_value
from activities.engine.context import StepContext
from activities.kinds.rabbitmqvhost import bus, reasons
from activities.kinds.rabbitmqvhost.bus import MANAGEMENT_URL, BrokerCluster, BrokerReport, LoginResult, LoginState
from activities.kinds.rabbitmqvhost.delivery import CA
from activities.kinds.rabbitmqvhost.removal import belongs_to_another_order
from activities.kinds.rabbitmqvhost.topology import PASSWORD, RIGHTS, USER, Topology, owner_tags

# -- certificates ------------------------------------------------------------------------------------------------------
# Reads the broker's certificate, and finds its CA among the Secrets of `spec.tls`.
#
# `caSecretName` is the CA of the broker's clients. It often signs the broker's certificate too, and only then is it
# trusted and delivered. No private key leaves this module.


@dataclass(frozen=True)
class Certificate:
    """Describes the broker's certificate. A field is empty if it is unknown, as with a certificate from Vault.

    chain   the broker's certificate and its intermediates, as PEM
    ca_pem  its CA, as PEM
    names   the host names and addresses for which it is valid
    """

    chain: str = ""
    ca_pem: str = ""
    names: tuple[str, ...] = ()


def certificate_in(own_secret: Object | None, clients_secret: Object | None) -> Certificate:
    """Reads the certificate and its CA from the Secrets that `tls.secretName` and `tls.caSecretName` name."""
    own_ca = decode_value(own_secret, CA)
    clients_ca = decode_value(clients_secret, CA)
    pem = decode_value(own_secret, "tls.crt")
    chain = _parse_certificates(pem)
    if not chain:
        return Certificate(ca_pem=own_ca or clients_ca)

    ca_pem = own_ca
    if not _has_signed(own_ca, chain) and _has_signed(clients_ca, chain):
        # Also keep the CA from the broker's own Secret, because it may be the root that signed the clients' CA.
        ca_pem = "\n".join(filter(None, (own_ca, clients_ca)))
    return Certificate(chain=pem, ca_pem=ca_pem, names=_host_names(chain[0]))


def _parse_certificates(pem: str) -> list[x509.Certificate]:
    try:
        return x509.load_pem_x509_certificates(pem.encode())
    except ValueError, x509.InvalidVersion:
        return []


def _has_signed(bundle: str, chain: list[x509.Certificate]) -> bool:
    """True if a CA in the bundle has signed a part of the chain. A renewed CA has the same name, but another key."""
    for issuer in _parse_certificates(bundle):
        for certificate in chain:
            try:
                certificate.verify_directly_issued_by(issuer)
            except ValueError, TypeError, InvalidSignature, UnsupportedAlgorithm:
                continue
            return True
    return False


def _host_names(certificate: x509.Certificate) -> tuple[str, ...]:
    """Returns the hosts that the certificate covers. As in OpenSSL, the common name counts only without a DNS name."""
    try:
        alternatives = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    except x509.ExtensionNotFound:
        alternatives = x509.SubjectAlternativeName([])
    except ValueError, x509.DuplicateExtension:
        return ()
    hosts = alternatives.get_values_for_type(x509.DNSName)
    addresses = [str(address) for address in alternatives.get_values_for_type(x509.IPAddress)]
    if hosts:
        return (*hosts, *addresses)
    common = [str(name.value) for name in certificate.subject.get_attributes_for_oid(NameOID.COMMON_NAME)]
    return (*addresses, *common)


# -- queries -----------------------------------------------------------------------------------------------------------
# Finds an order's RabbitMQ broker, and queries its vhost and users. The admin credential never leaves this module.

_MOST_SKIPPED = 20
"""How many generations may be skipped because foreign users have their names."""
_ONLY_PASSWORD = "That is not supported, because an order delivers only a password."  # noqa: S105


class BrokerLookupError(Exception):
    """Raised if the broker cannot be queried. The error's text is used as a condition message.

    gone  the RabbitmqCluster does not exist
    """

    def __init__(self, message: str, *, gone: bool = False, reason: str = reasons.WAITING_FOR_ADMIN) -> None:
        super().__init__(message)
        self.gone = gone
        self.reason = reason


@dataclass(frozen=True)
class Broker:
    """Asks one broker about an order's vhost and users.

    admin           the administrator's name and password
    missing_secret  a sentence if the Secret with the broker's CA is missing, as during a renewal; otherwise empty
    """

    cluster: BrokerCluster
    certificate: Certificate
    admin: tuple[str, str] = field(repr=False)
    missing_secret: str = ""

    def api(self) -> AbstractAsyncContextManager[rabbitmq.ManagementClient]:
        """Opens a session of the administrator with the management API."""
        # The broker's own certificate is trusted too, because its CA may be unknown.
        trusted = f"{self.certificate.ca_pem}\n{self.certificate.chain}".strip()
        has_own_url = self.cluster.cluster.metadata.annotations.get(MANAGEMENT_URL)
        trust = rabbitmq.TlsVerification(trusted, "" if has_own_url else self.cluster.server_name)
        return rabbitmq.management(self.cluster.management_url, *self.admin, trust)

    def describe_unsupported(self, *, tls: bool) -> str:
        """Returns a message if connecting needs a client certificate, which orders do not deliver. Otherwise empty.

        `tls` is True if the connection uses TLS.
        """
        if tls and self.cluster.demands_client_certificate:
            return self._describe_certificate_requirement()
        return ""

    async def fetch_report(
        self,
        ctx: StepContext,
        topology: Topology,
        observed: Observed,
        desired_generation: Callable[[BrokerReport], int] | None = None,
    ) -> BrokerReport:
        """Asks the management API about the vhost and its users. A failure is returned in `BrokerReport.error`.

        desired_generation  returns the generation that is to be made. Its user name is looked up too, because it may be
                            taken
        """
        try:
            async with self.api() as api:
                report = await _vhost_and_users(ctx.management, api, topology, observed)
                if desired_generation is None:
                    return report
                return await _with_foreign_users(api, topology, observed, report, desired_generation)
        except rabbitmq.CertificateNotVerified as error:
            return BrokerReport(
                error=self._describe_unverified_certificate(f"the management API of {self.cluster}", error)
            )
        except rabbitmq.ClientCertificateRequired:
            return BrokerReport(
                error=f"The management API of {self.cluster} requires a client certificate, which is not supported. Set"
                " management.ssl.fail_if_no_peer_cert = false in its additionalConfig, or set a different address"
                f" in the annotation {MANAGEMENT_URL}."
            )
        except rabbitmq.BrokerUnreachable as error:
            return BrokerReport(error=f"Cannot query the management API of {self.cluster}: {error}.")

    async def test_logins(
        self, ctx: StepContext, topology: Topology, generations: Collection[int], *, tls: bool
    ) -> dict[int, LoginResult]:
        """Tests the credentials of the generations in `generations` by connecting through the broker's Service.

        `tls` is True if the delivered address uses TLS.
        """
        results = await run_concurrently(
            *(self._test_credential(ctx, topology, generation, tls=tls) for generation in generations)
        )
        return {generation: login for generation, login in zip(generations, results, strict=True) if login is not None}

    async def _test_credential(
        self, ctx: StepContext, topology: Topology, generation: int, *, tls: bool
    ) -> LoginResult | None:
        password = await read_value(ctx, topology.children, f"{PASSWORD}{generation}", "password")
        if not password:
            return None
        if cause := self.describe_unsupported(tls=tls):
            return LoginResult(LoginState.UNSUPPORTED, cause)
        address = self.cluster.plain_address
        trust = None
        # If clients use TLS but the broker has none, a proxy terminates TLS, so the test uses the plain port.
        if tls and self.cluster.has_tls:
            # Only the broker's own name is verified here. The delivery step checks that the
            # certificate covers the delivered host.
            address = self.cluster.tls_address
            trust = rabbitmq.TlsVerification(self.certificate.ca_pem, self.cluster.server_name)
        try:
            await rabbitmq.log_in(address, topology.vhost_name, topology.user_name(generation), password, trust)
        except rabbitmq.CertificateNotVerified as error:
            return LoginResult(LoginState.UNKNOWN, self._describe_unverified_certificate(str(self.cluster), error))
        except rabbitmq.ClientCertificateRequired:
            return LoginResult(LoginState.UNSUPPORTED, self._describe_certificate_requirement())
        except rabbitmq.PasswordLoginUnsupported:
            return LoginResult(
                LoginState.UNSUPPORTED,
                f"{self.cluster} does not accept password authentication. {_ONLY_PASSWORD} Add PLAIN to"
                " auth_mechanisms.",
            )
        except rabbitmq.BrokerUnreachable as error:
            return LoginResult(
                LoginState.UNKNOWN, f"{self.cluster} did not respond to an authentication attempt at {address}: {error}"
            )
        except rabbitmq.BrokerLoginRejected as error:
            return LoginResult(_classify_rejection(error), str(error))
        return LoginResult(LoginState.OPEN)

    def _describe_certificate_requirement(self) -> str:
        remedy = "Set ssl_options.fail_if_no_peer_cert = false in its additionalConfig"
        if not self.cluster.tls_only:
            remedy += ", or publish the non-TLS port"
        return f"{self.cluster} requires a client certificate. {_ONLY_PASSWORD} {remedy}."

    def _describe_unverified_certificate(self, server: str, error: rabbitmq.CertificateNotVerified) -> str:
        if self.missing_secret:
            remedy = self.missing_secret
        elif self.cluster.certificate_secret:
            secret = f"Secret {self.cluster.cluster.metadata.namespace}/{self.cluster.certificate_secret}"
            remedy = (
                f"{CA} of {secret} must contain the issuing CA. After a renewal, the broker needs a moment to load the"
                " new certificate."
            )
        else:
            remedy = f"Store the issuing CA as {CA} in a Secret, and reference it in spec.tls.caSecretName."
        return f"The certificate of {server} cannot be verified: {error}. {remedy}"


def _classify_rejection(refusal: rabbitmq.BrokerLoginRejected) -> LoginState:
    if refusal.code == 403:
        return LoginState.NO_USER
    # All other rejections have the code 530, and differ only in their text.
    text = str(refusal)
    if "not found" in text:
        return LoginState.NO_VHOST
    if "connection limit" in text:
        # The vhost or the user has reached its connection limit, so the credential itself works.
        return LoginState.OPEN
    if "is down" in text:
        return LoginState.UNKNOWN
    return LoginState.NO_PERMISSION


async def _vhost_and_users(
    management: ClusterReader, api: rabbitmq.ManagementClient, topology: Topology, observed: Observed
) -> BrokerReport:
    vhost, permissions = await run_concurrently(
        api.get("vhosts", topology.vhost_name, columns="tags,metadata,protected_from_deletion"),
        api.get("vhosts", topology.vhost_name, "permissions", columns="user,configure,write,read"),
    )
    if vhost is None:
        return BrokerReport()
    tags = frozenset(vhost.get("tags") or ())
    foreign = await _is_another_orders_vhost(management, topology, tags, observed)

    by_generation = {topology.generation_of(permission["user"]): permission for permission in permissions or ()}
    # Ignore users whose names do not belong to this order. `generation_of` returns 0 for them.
    by_generation.pop(0, None)
    with_child = topology.children.generations(BROKER_USER, USER, observed)
    permitted: set[int] = set()
    others: set[int] = set()
    connected: set[int] = set()
    for generation in by_generation:
        user = topology.user_name(generation)
        # A broker user without a User object is either a leftover of this order or someone else's user of the same
        # name. Only the latter has permissions in other vhosts, or in a vhost of another order.
        if generation not in with_child and (foreign or await _uses_other_vhosts(api, user, topology.vhost_name)):
            others.add(generation)
            continue
        permitted.add(generation)
        # Query connections only for replaced users, because they only determine when such a user can be deleted.
        is_replaced = generation in with_child and generation < max(with_child)
        if is_replaced and await api.get("connections", "username", user, columns="name"):
            connected.add(generation)

    protected = vhost.get("protected_from_deletion") or (vhost.get("metadata") or {}).get("protected_from_deletion")
    return BrokerReport(
        tags=tags,
        is_foreign=foreign,
        is_protected=bool(protected),
        permitted_users=frozenset(permitted),
        narrowed_users=frozenset(
            generation for generation in permitted if not RIGHTS.items() <= by_generation[generation].items()
        ),
        foreign_users=frozenset(others),
        connected_users=frozenset(connected),
    )


async def _is_another_orders_vhost(
    management: ClusterReader, topology: Topology, tags: frozenset[str], observed: Observed
) -> bool:
    """True if the owner tag names another order. Without that tag, the Vhost objects of this name decide."""
    if owners := owner_tags(tags):
        return owners != {topology.owner_tag}
    if topology.children.find_owned(BROKER_VHOST, "vhost", observed) is not None:
        return False
    # Search the namespaces of all ControlPlanes, because several of them can use one broker.
    key = ObjectKey.of(topology.vhost())
    try:
        found = await list_in_plane_namespaces(management, key.kind, key.namespace, name=key.name)
    except NotServed:
        return False
    return any(belongs_to_another_order(topology, parse_child(BROKER_VHOST, raw)) for raw in found)


async def _uses_other_vhosts(api: rabbitmq.ManagementClient, user: str, vhost: str) -> bool:
    """True if the user has a permission in another vhost, which no user of an order has."""
    permissions = await api.get("users", user, "permissions", columns="vhost")
    return any(permission["vhost"] != vhost for permission in permissions or ())


async def _with_foreign_users(
    api: rabbitmq.ManagementClient,
    topology: Topology,
    observed: Observed,
    report: BrokerReport,
    desired_generation: Callable[[BrokerReport], int],
) -> BrokerReport:
    """Looks up the user name of the wanted generation, and those after it, until one is free or has a child."""
    checked = set(topology.children.generations(BROKER_USER, USER, observed))
    while (generation := desired_generation(report)) not in checked:
        if len(checked) > _MOST_SKIPPED + len(observed.children):
            raise rabbitmq.BrokerUnreachable(
                f"too many user names, such as {topology.user_name(generation)!r}, are taken by users not owned by this"
                " order"
            )
        checked.add(generation)
        if await api.get("users", topology.user_name(generation), columns="name") is not None:
            report = replace(report, foreign_users=report.foreign_users | {generation})
    return report


async def find(management: ClusterReader, namespace: str, name: str) -> Broker:
    """Reads the RabbitmqCluster with this name in the ControlPlane's namespace, and its Secrets.

    Raises `BrokerLookupError`.
    """
    named = f"RabbitmqCluster {namespace}/{name}"
    raw = await _read_cluster(management, namespace, name)
    if raw is None:
        raise BrokerLookupError(f"{named} does not exist.", gone=True)
    live = parse_child(RABBITMQ_CLUSTER, raw)
    if bus.admin_is_in_vault(live.spec):
        message = (
            f"{named} has its default user in Vault (spec.secretBackend.vault.defaultUserPath), which is not"
            " supported. Copy the user into a Secret, and reference it in spec.secretBackend.externalSecret instead."
        )
        raise BrokerLookupError(message, reason=reasons.NOT_SUPPORTED)
    admin_name = bus.admin_secret(raw.get("status") or {})
    if not admin_name:
        raise BrokerLookupError(f"{named} does not report a Secret in status.binding yet.")

    own_name, clients_name = bus.tls_secrets(live.spec)
    secret_names = {admin_name, own_name, clients_name} - {""}
    secrets = {secret_name: await management.get(SECRET, namespace, secret_name) for secret_name in secret_names}
    admin = secrets[admin_name]
    login = (decode_value(admin, "username"), decode_value(admin, "password"))
    if not all(login):
        raise BrokerLookupError(
            f"Secret {namespace}/{admin_name} of {named} is missing, or lacks username or password."
        )

    certificate = certificate_in(secrets.get(own_name), secrets.get(clients_name))
    broker = BrokerCluster(
        live, bus.broker_address(live, decode_value(admin, "host"), decode_value(admin, "port")), certificate.names
    )
    # A missing TLS Secret does not raise, because connections without TLS still work. `missing_secret` reports it.
    needed = [own_name]
    if not certificate.ca_pem:
        # The broker's CA was not found, so it may be in the Secret that `tls.caSecretName` refers to.
        needed.append(clients_name)
    for secret_name in needed:
        if secret_name and secrets[secret_name] is None:
            return Broker(broker, certificate, login, f"Secret {namespace}/{secret_name} of {named} is missing.")
    return Broker(broker, certificate, login)


async def _read_cluster(management: ClusterReader, namespace: str, name: str) -> Object | None:
    if not name:
        return None
    try:
        return await management.get(RABBITMQ_CLUSTER, namespace, name)
    except NotServed:
        return None
