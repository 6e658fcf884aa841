"""Finds the order's broker, and asks it. The login of its administrator never leaves this module."""

from __future__ import annotations

from collections.abc import Callable, Collection
from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass, field, replace

from activities.clients import rabbitmq
from activities.clients.errors import NotServed
from activities.clients.kube.cluster import Cluster
from activities.delivery.backup import read_value, text_of
from activities.kinds.rabbitmqvhost.certificate import Certificate, certificate_in
from activities.step.context import StepContext
from workflows.api.kinds import BROKER_USER, RABBITMQ_CLUSTER, SECRET
from workflows.rabbitmqvhost import cluster, reasons, topology
from workflows.rabbitmqvhost.bus import Access, Answers, Login
from workflows.rabbitmqvhost.cluster import MANAGEMENT_URL, Bus
from workflows.rabbitmqvhost.delivery import CA
from workflows.rabbitmqvhost.topology import Topology
from workflows.reconcile.concurrency import side_by_side
from workflows.reconcile.observed import Seen, child_of

_MOST_SKIPPED = 20
_ONLY_PASSWORD = "That is not supported, because an order delivers only a password."  # noqa: S105


@dataclass(frozen=True)
class Missing:
    """Why the broker cannot be asked. `gone` is True if its RabbitmqCluster does not exist."""

    message: str
    gone: bool = False
    reason: str = reasons.WAITING_FOR_ADMIN


@dataclass(frozen=True)
class Broker:
    """`lacks` is a sentence if the Secret with its CA is missing, as during a renewal; otherwise empty."""

    bus: Bus
    certificate: Certificate
    admin: tuple[str, str] = field(repr=False)
    lacks: str = ""

    def api(self) -> AbstractAsyncContextManager[rabbitmq.Management]:
        """A session of the administrator. The broker's own certificate is trusted, because its CA may be unknown."""
        known = f"{self.certificate.authority}\n{self.certificate.chain}".strip()
        is_annotated = self.bus.cluster.metadata.annotations.get(MANAGEMENT_URL)
        trust = rabbitmq.Trust(known, "" if is_annotated else self.bus.server_name)
        return rabbitmq.management(self.bus.management_url, *self.admin, trust)

    def unsupported(self, *, tls: bool) -> str:
        """Why the RabbitmqCluster admits no client with a password on this listener; or empty."""
        if tls and self.bus.demands_client_certificate:
            return self._demands_certificate()
        return ""

    async def look(self, made: Topology, seen: Seen, wanted: Callable[[Answers], int] | None = None) -> Answers:
        """The management API's answers. `wanted` gives the generation that is to be made, which may be taken."""
        try:
            async with self.api() as api:
                answers = await _vhost_and_users(api, made, seen)
                asked = set(made.children.generations(BROKER_USER, topology.USER, seen))
                while wanted and (number := wanted(answers)) not in asked:
                    if len(asked) > _MOST_SKIPPED + len(seen.children):
                        raise rabbitmq.NoAnswer(f"it has too many foreign users like {made.user_name(number)!r}")
                    asked.add(number)
                    if await api.get("users", made.user_name(number), columns="name") is not None:
                        answers = replace(answers, others=answers.others | {number})
                return answers
        except rabbitmq.Unverified as error:
            return Answers(silence=self._unverified(f"the management API of {self.bus}", error))
        except rabbitmq.DemandsCertificate:
            return Answers(
                silence=f"The management API of {self.bus} demands a client certificate, which is not supported. Set"
                " management.ssl.fail_if_no_peer_cert = false in its additionalConfig, or name another address in the"
                f" annotation {MANAGEMENT_URL}."
            )
        except rabbitmq.NoAnswer as error:
            return Answers(silence=f"The management API of {self.bus} does not answer: {error}.")

    async def logins(
        self, ctx: StepContext, made: Topology, numbers: Collection[int], *, tls: bool
    ) -> dict[int, Login]:
        """Logs in as these generations through the Service. `tls` is True if the delivered address has TLS."""
        found = await side_by_side(*(self._login(ctx, made, number, tls=tls) for number in numbers))
        return {number: login for number, login in zip(numbers, found, strict=True) if login is not None}

    async def _login(self, ctx: StepContext, made: Topology, number: int, *, tls: bool) -> Login | None:
        if not (password := await read_value(ctx, made.children, f"{topology.PASSWORD}{number}", "password")):
            return None
        if cause := self.unsupported(tls=tls):
            return Login(Access.UNSUPPORTED, cause)
        to = self.bus.plain_address
        trust = None
        if tls and self.bus.has_tls:  # otherwise a proxy at the published endpoint ends TLS
            # The delivery checks the delivered host against the certificate's names.
            to = self.bus.tls_address
            trust = rabbitmq.Trust(self.certificate.authority, self.bus.server_name)
        try:
            await rabbitmq.log_in(to, made.vhost_name, made.user_name(number), password, trust)
        except rabbitmq.Unverified as error:
            return Login(Access.UNKNOWN, self._unverified(str(self.bus), error))
        except rabbitmq.DemandsCertificate:
            return Login(Access.UNSUPPORTED, self._demands_certificate())
        except rabbitmq.TakesNoPassword:
            return Login(
                Access.UNSUPPORTED, f"{self.bus} accepts no password. {_ONLY_PASSWORD} Add PLAIN to auth_mechanisms."
            )
        except rabbitmq.NoAnswer as error:
            return Login(Access.UNKNOWN, f"{self.bus} does not answer a login at {to}: {error}")
        except rabbitmq.Refused as error:
            return Login(_access(error), str(error))
        return Login(Access.OPEN)

    def _demands_certificate(self) -> str:
        remedy = "Set ssl_options.fail_if_no_peer_cert = false in its additionalConfig"
        if not self.bus.tls_only:
            remedy += ", or publish the port without TLS"
        return f"{self.bus} demands a client certificate. {_ONLY_PASSWORD} {remedy}."

    def _unverified(self, server: str, error: rabbitmq.Unverified) -> str:
        if self.lacks:
            remedy = self.lacks
        elif self.bus.certificate_secret:
            secret = f"Secret {self.bus.cluster.metadata.namespace}/{self.bus.certificate_secret}"
            remedy = f"{CA} of {secret} has to hold its CA. After a renewal, the broker needs a moment to load it."
        else:
            remedy = f"Put its CA into {CA} of a Secret, and name that in spec.tls.caSecretName."
        return f"The certificate of {server} cannot be verified: {error}. {remedy}"


def _access(refusal: rabbitmq.Refused) -> Access:
    if refusal.code == 403:
        return Access.NO_USER
    for words, access in (
        ("not found", Access.NO_VHOST),
        ("connection limit", Access.OPEN),
        ("is down", Access.UNKNOWN),
    ):
        if words in str(refusal):
            return access
    return Access.NO_PERMISSION


async def _vhost_and_users(api: rabbitmq.Management, made: Topology, seen: Seen) -> Answers:
    name = made.vhost_name
    vhost, permissions = await side_by_side(
        api.get("vhosts", name, columns="tags,metadata,protected_from_deletion"),
        api.get("vhosts", name, "permissions", columns="user,configure,write,read"),
    )
    if vhost is None:
        return Answers()
    users = made.children.generations(BROKER_USER, topology.USER, seen)
    permitted, others, connected = set[int](), set[int](), set[int]()
    for number in {made.generation_of(each["user"]) for each in permissions or ()} - {0}:
        user = made.user_name(number)
        rights = [] if number in users else await api.get("users", user, "permissions", columns="vhost") or []
        (others if any(each["vhost"] != name for each in rights) else permitted).add(number)
        if number in users and number < max(users) and await api.get("connections", "username", user, columns="name"):
            connected.add(number)
    narrowed = {
        made.generation_of(each["user"])
        for each in permissions or ()
        if any(each.get(right) != pattern for right, pattern in topology.RIGHTS.items())
    }
    protected = vhost.get("protected_from_deletion") or (vhost.get("metadata") or {}).get("protected_from_deletion")
    return Answers(
        tags=frozenset(vhost.get("tags") or ()),
        protected=bool(protected),
        permitted=frozenset(permitted),
        narrowed=frozenset(narrowed & permitted),
        others=frozenset(others),
        connected=frozenset(connected),
    )


async def find(management: Cluster, namespace: str, name: str) -> Broker | Missing:
    """The broker of the RabbitmqCluster with this name. `namespace` is the plane's."""
    try:
        raw = await management.get(RABBITMQ_CLUSTER, namespace, name) if name else None
    except NotServed:
        raw = None
    named = f"RabbitmqCluster {namespace}/{name}"
    if raw is None:
        return Missing(f"{named} does not exist.", gone=True)
    live = child_of(RABBITMQ_CLUSTER, raw)
    if cluster.admin_is_in_vault(live.spec):
        message = (
            f"{named} has its default user in Vault (spec.secretBackend.vault.defaultUserPath), which is not supported."
            " Copy the user into a Secret, and name that in spec.secretBackend.externalSecret instead."
        )
        return Missing(message, reason=reasons.NOT_SUPPORTED)
    admin_name = cluster.admin_secret(raw.get("status") or {})
    if not admin_name:
        return Missing(f"{named} names no Secret in status.binding yet.")

    own_name, clients_name = cluster.tls_secrets(live.spec)
    secrets = {
        each: await management.get(SECRET, namespace, each) for each in {admin_name, own_name, clients_name} - {""}
    }
    user, password, host, port = (text_of(secrets[admin_name], key) for key in ("username", "password", "host", "port"))
    if not (user and password):
        return Missing(f"Secret {namespace}/{admin_name} of {named} is missing, or lacks username or password.")
    certificate = certificate_in(secrets.get(own_name), secrets.get(clients_name))
    bus = Bus(live, cluster.service_of(live, host, port), certificate.names)
    absent = [each for each in (own_name, clients_name) if each and secrets[each] is None]
    if own_name in absent or (absent and not certificate.authority):
        return Broker(bus, certificate, (user, password), f"Secret {namespace}/{absent[0]} of {named} is missing.")
    return Broker(bus, certificate, (user, password))
