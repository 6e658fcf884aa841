"""Finds the order's broker, and asks it. The login of its administrator never leaves this module."""

from __future__ import annotations

from collections.abc import Callable, Collection
from dataclasses import dataclass, field, replace

from activities.clients import rabbitmq
from activities.clients.errors import NotServed
from activities.delivery.backup import read_value, text_of
from activities.step.context import StepContext
from workflows.api.kinds import BROKER_USER, RABBITMQ_CLUSTER, SECRET
from workflows.delivery.address import Address
from workflows.rabbitmqvhost import topology
from workflows.rabbitmqvhost.bus import Access, Answers, Bus, Login
from workflows.rabbitmqvhost.delivery import CA
from workflows.rabbitmqvhost.topology import Topology
from workflows.reconcile.concurrency import side_by_side
from workflows.reconcile.observed import Seen, child_of

_MOST_SKIPPED = 20


@dataclass(frozen=True)
class Missing:
    """Why the broker cannot be asked. `gone` is True if its RabbitmqCluster does not exist."""

    message: str
    gone: bool = False


@dataclass(frozen=True)
class Broker:
    """`authority` is the CA of its certificate, or empty."""

    bus: Bus
    authority: str
    admin: tuple[str, str] = field(repr=False)

    async def look(self, made: Topology, seen: Seen, wanted: Callable[[Answers], int] | None = None) -> Answers:
        """The management API's answers. `wanted` gives the generation that is to be made, which may be taken."""
        try:
            async with rabbitmq.management(self.bus.management_url, *self.admin, self.authority) as api:
                answers = await _vhost_and_users(api, made, seen)
                asked = set(made.children.generations(BROKER_USER, topology.USER, seen))
                while wanted and (number := wanted(answers)) not in asked:
                    if len(asked) > _MOST_SKIPPED + len(seen.children):
                        raise rabbitmq.NoAnswer(f"it has too many foreign users like {made.user_name(number)!r}")
                    asked.add(number)
                    if await api.get("users", made.user_name(number), columns="name") is not None:
                        answers = replace(answers, others=answers.others | {number})
                return answers
        except rabbitmq.NoAnswer as error:
            return Answers(silence=f"The management API of {self.bus} does not answer: {error}.")

    async def logins(self, ctx: StepContext, made: Topology, numbers: Collection[int]) -> dict[int, Login]:
        """Logs in as these generations, as a client on the management cluster would."""
        found = await side_by_side(*(self._login(ctx, made, number) for number in numbers))
        return {number: login for number, login in zip(numbers, found, strict=True) if login is not None}

    async def _login(self, ctx: StepContext, made: Topology, number: int) -> Login | None:
        if not (password := await read_value(ctx, made.children, f"{topology.PASSWORD}{number}", "password")):
            return None
        authority = self.authority if self.bus.tls_only else None
        try:
            await rabbitmq.log_in(self.bus.address, made.vhost_name, made.user_name(number), password, authority)
        except rabbitmq.NoAnswer as error:
            return Login(Access.UNKNOWN, str(error))
        except rabbitmq.Refused as error:
            return Login(_access(error), str(error))
        return Login(Access.OPEN)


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
        api.get("vhosts", name, "permissions", columns="user"),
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
    protected = vhost.get("protected_from_deletion") or (vhost.get("metadata") or {}).get("protected_from_deletion")
    return Answers(
        tags=frozenset(vhost.get("tags") or ()),
        protected=bool(protected),
        permitted=frozenset(permitted),
        others=frozenset(others),
        connected=frozenset(connected),
    )


async def find(ctx: StepContext, name: str) -> Broker | Missing:
    """The broker of the RabbitmqCluster with this name in the plane's namespace."""
    namespace = ctx.inputs.order.plane_namespace
    try:
        raw = await ctx.management.get(RABBITMQ_CLUSTER, namespace, name) if name else None
    except NotServed:
        raw = None
    named = f"RabbitmqCluster {namespace}/{name}"
    if raw is None:
        return Missing(f"{named} does not exist.", gone=True)
    reference = ((raw.get("status") or {}).get("defaultUser") or {}).get("secretReference") or {}
    if not reference.get("name"):
        return Missing(f"{named} names no Secret in status.defaultUser yet.")
    secret = await ctx.management.get(SECRET, namespace, reference["name"])
    user, password, host, port = (text_of(secret, key) for key in ("username", "password", "host", "port"))
    service = Address.parse(f"[{host}]:{port}" if ":" in host else f"{host}:{port}")
    if not (user and password and service):
        return Missing(
            f"Secret {namespace}/{reference['name']} of {named} is missing, or lacks username, password, host or port."
        )
    found = Bus(child_of(RABBITMQ_CLUSTER, raw), service)
    authority = await ctx.management.get(SECRET, namespace, found.authority_secret) if found.authority_secret else None
    return Broker(found, text_of(authority, CA), (user, password))
